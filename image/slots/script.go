package slots

import (
	_ "embed"
	"encoding/binary"
	"hash/crc32"
)

//go:embed boot.cmd
var script []byte

// U-Boot's "legacy uImage" script format, from include/image.h in its source.
const (
	imageMagic      = 0x27051956
	imageHeader     = 64
	osLinux         = 5
	archARM64       = 22
	kindScript      = 6
	nameOffset      = 32
	headerCRCOffset = 4
	sizeOffset      = 12
	dataCRCOffset   = 24
	kindOffset      = 28
)

// Script returns the boot script as a uImage without a timestamp.
func Script() []byte {
	content := make([]byte, 8, 8+len(script)) // a zero-terminated list with one length
	binary.BigEndian.PutUint32(content, uint32(len(script)))
	content = append(content, script...)

	header := make([]byte, imageHeader)
	binary.BigEndian.PutUint32(header, imageMagic)
	binary.BigEndian.PutUint32(header[sizeOffset:], uint32(len(content)))
	binary.BigEndian.PutUint32(header[dataCRCOffset:], crc32.ChecksumIEEE(content))
	copy(header[kindOffset:], []byte{osLinux, archARM64, kindScript, 0})
	copy(header[nameOffset:], "antler")
	// The header checksum is computed while its own field is zero.
	binary.BigEndian.PutUint32(header[headerCRCOffset:], crc32.ChecksumIEEE(header))

	return append(header, content...)
}
