// Package verity builds and checks the dm-verity hash tree, against which the kernel verifies every block of the root:
// https://docs.kernel.org/admin-guide/device-mapper/verity.html
package verity

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Block is the size of a data block and of a hash block in bytes.
const Block = 4096

// Argument is the kernel argument with the root's number of data blocks and its root hash: antler.root=BLOCKS:HEX
const Argument = "antler.root="

// Root holds the dm-verity parameters of a root file system. There is no salt, so identical contents have the same
// hash.
type Root struct {
	Blocks int64
	// Hash is the root hash in hexadecimal.
	Hash string
}

// Argument returns the kernel argument for r. It is stored in the kernel's boot entry, which binds the kernel to the
// root that it trusts.
func (r Root) Argument() string { return fmt.Sprintf("%s%d:%s", Argument, r.Blocks, r.Hash) }

// Parse returns the root that a kernel command line specifies. The argument is required, because nothing else
// identifies the root.
func Parse(cmdline string) (Root, error) {
	for _, word := range strings.Fields(cmdline) {
		value, ok := strings.CutPrefix(word, Argument)
		if !ok {
			continue
		}

		count, hash, _ := strings.Cut(value, ":")
		blocks, err := strconv.ParseUint(count, 10, 40)

		raw, hashErr := hex.DecodeString(hash)
		if err != nil || hashErr != nil || blocks == 0 || len(raw) != sha256.Size {
			return Root{}, fmt.Errorf("kernel argument %s is not BLOCKS:HASH", word)
		}

		return Root{Blocks: int64(blocks), Hash: hash}, nil
	}

	return Root{}, errors.New("kernel argument " + Argument + " is missing: boot with the cmdline file of this image")
}

// Size returns the combined size of the data and the hash tree, in bytes.
func (r Root) Size() int64 {
	blocks, level := r.Blocks, r.Blocks

	for {
		level = (level + perBlock - 1) / perBlock
		blocks += level

		if level == 1 {
			return blocks * Block
		}
	}
}

const perBlock = Block / sha256.Size

// Tree hashes r, which must consist of whole blocks, and returns the hash tree to append to the data. The top level
// comes first, and the hashes of the data blocks last.
func Tree(r io.Reader) (Root, []byte, error) {
	level, blocks, err := hashBlocks(r)
	if err != nil {
		return Root{}, nil, err
	}

	var tree []byte

	for {
		tree = append(append([]byte{}, level...), tree...)
		if len(level) == Block {
			break
		}

		level = hashLevel(level)
	}

	root := sha256.Sum256(level)

	return Root{Blocks: blocks, Hash: hex.EncodeToString(root[:])}, tree, nil
}

// Check reads a root followed by its hash tree, and fails if either does not match want.
func Check(r io.Reader, want Root) error {
	got, tree, err := Tree(io.LimitReader(r, want.Blocks*Block))
	if err != nil {
		return err
	}

	if got != want {
		return fmt.Errorf("root hash is %s, expected %s", got.Hash, want.Hash)
	}

	stored := make([]byte, len(tree))

	_, err = io.ReadFull(r, stored)
	if err != nil {
		return fmt.Errorf("read the hash tree: %w", err)
	}

	if !bytes.Equal(stored, tree) {
		return errors.New("the hash tree is corrupt")
	}

	return nil
}

// hashBlocks returns the hashes of the data blocks, padded to a whole block.
func hashBlocks(r io.Reader) (level []byte, blocks int64, err error) {
	buffer := make([]byte, Block)

	for {
		_, err := io.ReadFull(r, buffer)
		if errors.Is(err, io.EOF) {
			break
		}

		if err != nil {
			return nil, 0, err // includes a partial block; mksquashfs pads its output
		}

		sum := sha256.Sum256(buffer)
		level = append(level, sum[:]...)
		blocks++
	}

	if blocks == 0 {
		return nil, 0, errors.New("the root is empty")
	}

	return padToBlock(level), blocks, nil
}

// hashLevel returns the hashes of a level's blocks.
func hashLevel(below []byte) []byte {
	var level []byte

	for ; len(below) > 0; below = below[Block:] {
		sum := sha256.Sum256(below[:Block])
		level = append(level, sum[:]...)
	}

	return padToBlock(level)
}

func padToBlock(level []byte) []byte {
	return append(level, make([]byte, -len(level)&(Block-1))...)
}
