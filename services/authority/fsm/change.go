package fsm

import (
	"encoding/binary"
	"hash/crc32"
)

// Op is the type of a Change.
type Op uint8

// Operations. They are stored in the Raft log, and must not be renumbered.
const (
	// OpSync changes nothing. A node that has applied it has every earlier entry.
	OpSync Op = iota + 1
	// OpOpen starts the run of an mfsmaster that has loaded the metadata up to Version.
	OpOpen
	// OpAppend adds the changelog lines in Data, of which the first has Version, and replaces the notes.
	OpAppend
	// OpRotate starts a new changelog file.
	OpRotate
	// OpInstallBegin starts a run that uploads a metadata image, for a new file system or a restore.
	OpInstallBegin
	// OpInstallData adds Data to that image.
	OpInstallData
	// OpInstallEnd replaces the metadata with that image, which has Version.
	OpInstallEnd
)

// Change is an entry of the Raft log that concerns the metadata. Only the raft engine proposes changes.
type Change struct {
	Op    Op
	Epoch uint64
	// Run is the proposer's random ID. Seq numbers its changes from 0, so that a retry is recognized.
	Run, Seq uint64
	Version  uint64
	Notes    Notes
	Data     []byte
}

// Notes describe the writes in flight, for the next mfsmaster. They are opaque here: see
// docs/design/interrupted-writes.md.
type Notes struct {
	Locks    []byte `json:"locks,omitempty"`
	Commands []byte `json:"commands,omitempty"`
}

// Format version 1 of a change, with little-endian integers:
//
//	format (1 byte)  CRC-32C of the rest (4)  op (1)  epoch, run, seq, version (8 each)
//	sizes of the locks and the commands (4 each)  locks  commands  data
//
// The first byte distinguishes a change from a Command, which begins with a hexadecimal digit.
const (
	changeFormat     = 1
	changeBodyAt     = 5
	changeHeaderSize = changeBodyAt + 1 + 4*8 + 2*4
)

// IsChange reports whether a log entry is a Change rather than a Command.
func IsChange(raw []byte) bool { return len(raw) > 0 && raw[0] == changeFormat }

// Encode encodes the change for the Raft log.
func (c Change) Encode() []byte {
	raw := make([]byte, changeBodyAt, changeHeaderSize+len(c.Notes.Locks)+len(c.Notes.Commands)+len(c.Data))
	raw[0] = changeFormat
	raw = append(raw, byte(c.Op))

	for _, n := range []uint64{c.Epoch, c.Run, c.Seq, c.Version} {
		raw = binary.LittleEndian.AppendUint64(raw, n)
	}

	raw = binary.LittleEndian.AppendUint32(raw, uint32(len(c.Notes.Locks)))
	raw = binary.LittleEndian.AppendUint32(raw, uint32(len(c.Notes.Commands)))
	raw = append(append(append(raw, c.Notes.Locks...), c.Notes.Commands...), c.Data...)

	binary.LittleEndian.PutUint32(raw[1:], changeChecksum(raw))

	return raw
}

func changeChecksum(raw []byte) uint32 {
	return crc32.Checksum(raw[changeBodyAt:], crc32.MakeTable(crc32.Castagnoli))
}

// DecodeChange decodes the output of Change.Encode. The result refers to raw. Its error is a Rejection.
func DecodeChange(raw []byte) (Change, error) {
	if !IsChange(raw) || len(raw) < changeHeaderSize {
		return Change{}, Reject(ErrMalformed, "decode change: the header is incomplete")
	}

	le := binary.LittleEndian
	if le.Uint32(raw[1:]) != changeChecksum(raw) {
		return Change{}, Reject(ErrMalformed, "decode change: checksum mismatch")
	}

	fields, body := raw[changeBodyAt+1:], raw[changeHeaderSize:]
	locks, commands := uint64(le.Uint32(fields[32:])), uint64(le.Uint32(fields[36:]))

	if locks+commands > uint64(len(body)) {
		return Change{}, Reject(ErrMalformed, "decode change: the notes exceed the entry")
	}

	return Change{
		Op: Op(raw[changeBodyAt]), Epoch: le.Uint64(fields), Run: le.Uint64(fields[8:]), Seq: le.Uint64(fields[16:]), Version: le.Uint64(fields[24:]),
		Notes: Notes{Locks: body[:locks], Commands: body[locks : locks+commands]}, Data: body[locks+commands:],
	}, nil
}
