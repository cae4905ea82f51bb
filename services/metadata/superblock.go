package metadata

import (
	"encoding/binary"
	"io"
)

// Offsets and values in the ext4 superblock, from the kernel's documentation. The superblock starts at byte 1024 of
// the device, and its fields are little-endian.
const (
	superOffset = 1024
	superMagic  = 0xEF53

	superMountTimeAt = 0x2C
	superMagicAt     = 0x38
	superStateAt     = 0x3A

	// stateClean is always set on a file system with a journal, mounted or not;
	// stateErrors is set when the kernel sees an inconsistency.
	stateClean  = 1
	stateErrors = 2
)

// superblock holds the fields of the ext4 superblock that Antler uses.
type superblock struct {
	// ext4 is false if the device holds anything else.
	ext4   bool
	faulty bool
	// used is set if the file system has ever been mounted.
	used bool
}

func readSuperblock(device io.ReaderAt) (superblock, error) {
	block := make([]byte, 64)

	_, err := device.ReadAt(block, superOffset)
	if err != nil {
		return superblock{}, err
	}

	if binary.LittleEndian.Uint16(block[superMagicAt:]) != superMagic {
		return superblock{}, nil
	}

	state := binary.LittleEndian.Uint16(block[superStateAt:])
	used := binary.LittleEndian.Uint32(block[superMountTimeAt:]) != 0

	return superblock{ext4: true, used: used, faulty: state&stateClean == 0 || state&stateErrors != 0}, nil
}
