package flash

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/diskfs/go-diskfs/backend/file"
	"github.com/diskfs/go-diskfs/filesystem/fat32"

	"antler/image/layout"
	"antler/image/slots"
	"antler/image/verity"
)

// System is the kernel, initrd and root of an image, for upgrading a node's inactive slot.
type System struct {
	// Arguments is the kernel command line.
	Arguments      string
	Kernel, Initrd []byte
	// Root is the kernel argument that identifies the root.
	Root string
	// RootSize is the size in bytes of the root, with which Data begins.
	RootSize int64

	img  *image
	data io.Reader
}

// OpenSystem opens the system in an image. The caller must close it.
func OpenSystem(path string) (*System, error) {
	img, err := openImage(path)
	if err != nil {
		return nil, err
	}

	system, err := img.system()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), img.close())
	}

	return system, nil
}

// Close closes the image.
func (s *System) Close() error { return s.img.close() }

// Data returns the root, kernel and initrd concatenated. It can be read only once.
func (s *System) Data() io.Reader {
	return io.MultiReader(io.LimitReader(s.data, s.RootSize), bytes.NewReader(s.Kernel), bytes.NewReader(s.Initrd))
}

// KernelSHA256 returns the kernel's checksum, for verifying the written copy.
func (s *System) KernelSHA256() []byte { return sum(s.Kernel) }

// InitrdSHA256 returns the initrd's checksum, for verifying the written copy.
func (s *System) InitrdSHA256() []byte { return sum(s.Initrd) }

func sum(data []byte) []byte {
	sum := sha256.Sum256(data)

	return sum[:]
}

// system reads the boot partition and advances to the start of the root.
func (img *image) system() (*System, error) {
	scratch, remove, err := newScratch()
	if err != nil {
		return nil, err
	}
	defer remove()

	_, err = io.CopyN(io.Discard, img.rest, img.bootStart-tableSize)
	if err == nil {
		_, err = io.CopyN(scratch, img.rest, img.bootSize)
	}

	if err == nil {
		_, err = io.CopyN(io.Discard, img.rest, img.rootStart-img.bootStart-img.bootSize)
	}

	if err != nil {
		return nil, fmt.Errorf("read the image: %w", err)
	}

	fat, err := fat32.Read(file.New(scratch, true), img.bootSize, 0, layout.Sector)
	if err != nil {
		return nil, fmt.Errorf("read the image's boot partition: %w", err)
	}

	system := &System{img: img, data: img.rest}

	return system, system.read(fat)
}

// read loads the entry of slot A, which holds a new image's system.
func (s *System) read(fat *fat32.FileSystem) error {
	entry, err := readFile(fat, slots.EntryFile)
	if err != nil {
		return err
	}

	s.Arguments, err = slots.ParseEntry(entry)
	if err != nil {
		return err
	}

	root, err := verity.Parse(s.Arguments)
	if err != nil {
		return err
	}

	s.Root, s.RootSize = root.Argument(), root.Size()

	s.Kernel, err = readFile(fat, slots.Kernel)
	if err != nil {
		return err
	}

	s.Initrd, err = readFile(fat, slots.Initrd)

	return err
}

func readFile(fat *fat32.FileSystem, name string) ([]byte, error) {
	name = "/" + layout.SlotA + "/" + name

	f, err := fat.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return nil, fmt.Errorf("open %s on the boot partition: %w", name, err)
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("read %s from the boot partition: %w", name, err)
	}

	// The library's Read does not stop at the end of the file, so the buffer has the exact size.
	data := make([]byte, info.Size())

	_, err = io.ReadFull(f, data)
	if err != nil {
		return nil, fmt.Errorf("read %s from the boot partition: %w", name, err)
	}

	return data, nil
}
