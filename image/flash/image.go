package flash

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/diskfs/go-diskfs/backend/file"
	"github.com/diskfs/go-diskfs/filesystem/fat32"
	"github.com/diskfs/go-diskfs/partition/gpt"
	"github.com/ulikunitz/xz"

	"antler/image/layout"
)

// tableSize is the size of the area at the start of the image that holds the partition table.
const tableSize = 1 << 20

// image is an open image file, raw or compressed.
type image struct {
	closer io.Closer
	rest   io.Reader // the data after table
	table  []byte
	// The uncompressed size of the image and the positions of its boot and root partitions, in bytes.
	size, bootStart, bootSize, rootStart int64
}

// openImage opens an image and reads only its partition table.
func openImage(path string) (*image, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open the image: %w", err)
	}

	opened, err := readImage(f)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s is not a complete Antler image: %w", path, err), f.Close())
	}

	opened.closer = f

	return opened, nil
}

func readImage(f io.Reader) (*image, error) {
	buffered := bufio.NewReaderSize(f, 1<<20)

	var plain io.Reader = buffered

	// https://tukaani.org/xz/xz-file-format.txt, section 2.1.1.1
	magic, err := buffered.Peek(6)
	if err == nil && bytes.Equal(magic, []byte("\xFD7zXZ\x00")) {
		plain, err = xz.NewReader(buffered)
	}

	if err != nil {
		return nil, err
	}

	img := &image{rest: plain, table: make([]byte, tableSize)}

	_, err = io.ReadFull(plain, img.table)
	if err != nil {
		return nil, err
	}

	return img, img.readTable()
}

// readTable locates the boot and root partitions and the end of the image, whose last sector belongs to the backup
// table.
func (img *image) readTable() error {
	table, err := gpt.Read(memoryFile{bytes.NewReader(img.table)}, layout.Sector, layout.Sector)
	if err != nil {
		return err
	}

	found := map[string]bool{}

	for _, p := range table.Partitions {
		found[p.Name] = true

		switch p.Name {
		case layout.Boot:
			img.bootStart, img.bootSize = int64(p.Start)*layout.Sector, int64(p.Size)
		case layout.Root(layout.SlotA):
			img.rootStart = int64(p.Start) * layout.Sector
		}
	}

	for _, label := range layout.Labels() {
		if !found[label] {
			return fmt.Errorf("partition %s is missing", label)
		}
	}

	if img.rootStart < img.bootStart+img.bootSize {
		return fmt.Errorf("partition %s begins before the end of %s", layout.Root(layout.SlotA), layout.Boot)
	}

	if img.bootStart < tableSize {
		return fmt.Errorf("partition %s begins inside the partition table", layout.Boot)
	}

	img.size = int64(table.TotalSize())

	return nil
}

func (img *image) close() error { return img.closer.Close() }

// reader returns the whole image, with config added to its boot partition unless config is nil. scratch must stay open
// until the reader is consumed.
func (img *image) reader(config []byte, scratch *os.File) (io.Reader, error) {
	parts := []io.Reader{bytes.NewReader(img.table)}

	if config != nil {
		boot, err := img.withConfig(config, scratch)
		if err != nil {
			return nil, err
		}

		parts = append(parts, boot...)
	}

	return io.LimitReader(io.MultiReader(append(parts, img.rest)...), img.size), nil
}

// withConfig copies the image up to the end of the boot partition and adds the configuration to the copy.
func (img *image) withConfig(config []byte, scratch *os.File) ([]io.Reader, error) {
	between := make([]byte, img.bootStart-tableSize)

	_, err := io.ReadFull(img.rest, between)
	if err != nil {
		return nil, fmt.Errorf("read the image: %w", err)
	}

	_, err = io.CopyN(scratch, img.rest, img.bootSize)
	if err != nil {
		return nil, fmt.Errorf("read the image's boot partition: %w", err)
	}

	err = putFile(scratch, img.bootSize, layout.ConfigFile, config)
	if err != nil {
		return nil, fmt.Errorf("write %s to the boot partition: %w", layout.ConfigFile, err)
	}

	return []io.Reader{bytes.NewReader(between), io.NewSectionReader(scratch, 0, img.bootSize)}, nil
}

func putFile(fat *os.File, size int64, name string, content []byte) error {
	system, err := fat32.Read(file.New(fat, false), size, 0, layout.Sector)
	if err != nil {
		return err
	}

	f, err := system.OpenFile("/"+name, os.O_CREATE|os.O_RDWR|os.O_TRUNC)
	if err != nil {
		return err
	}

	_, err = f.Write(content)

	return errors.Join(err, f.Close(), invalidateFreeCount(fat))
}

// invalidateFreeCount marks the FAT's free cluster count as unknown. The library does not update it, so an operating
// system would offer to repair the card. See "FSInfo" in Microsoft's FAT specification: offset 48 of the boot sector
// gives the FSInfo sector, which has the count at offset 488.
func invalidateFreeCount(fat *os.File) error {
	var number [2]byte

	_, err := fat.ReadAt(number[:], 48)
	if err != nil {
		return err
	}

	_, err = fat.WriteAt([]byte{0xff, 0xff, 0xff, 0xff}, int64(binary.LittleEndian.Uint16(number[:]))*layout.Sector+488)

	return err
}

// memoryFile adapts a bytes.Reader to the file interface that gpt.Read needs.
type memoryFile struct{ *bytes.Reader }

func (memoryFile) Close() error                 { return nil }
func (m memoryFile) Stat() (fs.FileInfo, error) { return m, nil }
func (memoryFile) Name() string                 { return "image" }
func (memoryFile) Mode() fs.FileMode            { return 0 }
func (memoryFile) ModTime() time.Time           { return time.Time{} }
func (memoryFile) IsDir() bool                  { return false }
func (memoryFile) Sys() any                     { return nil }
