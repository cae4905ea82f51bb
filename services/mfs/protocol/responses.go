package protocol

import (
	"fmt"
	"net/netip"
	"time"
)

// Layouts are from MFSCommunication.h of MooseFS 4.57.5.

// Version is the version of a MooseFS program in its wire encoding.
type Version uint32

// String returns the version in dotted form. The last number is doubled on the wire; odd values denoted MooseFS Pro.
func (v Version) String() string {
	if v == 0 {
		return ""
	}

	return fmt.Sprintf("%d.%d.%d", v>>16, v>>8&0xff, v&0xff>>1)
}

// Info is a master's status (MATOCL_INFO).
type Info struct {
	Version Version
	// Memory and the space fields are in bytes. Space is summed over all chunkservers.
	Memory                              uint64
	TotalSpace, AvailSpace, FreeSpace   uint64
	TrashSpace, SustainedSpace          uint64
	TrashFiles, SustainedFiles          uint32
	Objects, Directories, Files, Chunks uint32
	// LastStore is the time of the last metadata dump, or the zero time if there was none since the master started.
	// LastStoreStatus is its result, one of LASTSTORE_*.
	LastStore       time.Time
	LastStoreStatus uint8
	// MetaVersion increases by one with each metadata change. MetadataID is chosen at random when a file system is
	// created. Together they show which of two copies is newer, or that the copies are unrelated.
	MetaVersion, MetadataID uint64
	// ExportsChecksum must be the same on all masters, or sessions are lost.
	ExportsChecksum uint64
	// LastStoreMetaVersion is the version of the last metadata dump.
	LastStoreMetaVersion uint64
	// Now is the master's clock.
	Now time.Time
}

// infoSize is the size of MATOCL_INFO since 4.26.0. Later versions may send more.
const infoSize = 205

func parseInfo(body []byte) (Info, error) {
	if len(body) < infoSize {
		return Info{}, fmt.Errorf("master info has %d bytes, want %d: MooseFS 4.26 or newer is required", len(body), infoSize)
	}

	d := decoder{rest: body}

	var i Info

	i.Version, i.Memory = Version(d.u32()), d.u64()
	d.take(8 + 8) // CPU times
	i.TotalSpace, i.AvailSpace, i.FreeSpace = d.u64(), d.u64(), d.u64()
	i.TrashSpace, i.TrashFiles = d.u64(), d.u32()
	i.SustainedSpace, i.SustainedFiles = d.u64(), d.u32()
	i.Objects, i.Directories, i.Files, i.Chunks = d.u32(), d.u32(), d.u32(), d.u32()
	d.take(4 + 4 + 4) // chunks as copies, EC8, EC4

	if stored := d.u32(); stored != 0 {
		i.LastStore = time.Unix(int64(stored), 0)
	}

	d.take(4) // duration
	i.LastStoreStatus = d.u8()
	d.take(4 + 4 + 4) // state, leader: MooseFS Pro
	i.MetaVersion, i.ExportsChecksum, i.MetadataID = d.u64(), d.u64(), d.u64()
	i.LastStoreMetaVersion = d.u64()
	d.take(4 + 4*8) // checksum, copies
	i.Now = time.UnixMicro(int64(d.u64()))

	return i, d.err
}

// Chunkserver is a chunkserver as the master sees it: MATOCL_CSERV_LIST.
type Chunkserver struct {
	Address netip.AddrPort
	ID      uint16
	Version Version
	// Connected is true while the chunkserver is connected to the master. In Maintenance, its chunks are not
	// replicated elsewhere while it is down; that also applies for 30 min after a clean stop.
	Connected, Maintenance bool
	Used, Total            uint64
	Chunks                 uint32
	// The figures above omit the disks that are marked for removal.
	MarkedUsed, MarkedTotal uint64
	MarkedChunks            uint32
	// Errors counts its disk errors since they were last cleared.
	Errors uint32
}

// Bits of MATOCL_CSERV_LIST.flags.
const (
	csFlagDisconnected   = 1
	csFlagMaintenance    = 2
	csFlagTmpMaintenance = 4
)

func parseChunkservers(body []byte) ([]Chunkserver, error) {
	d := decoder{rest: body}

	var all []Chunkserver

	for len(d.rest) > 0 {
		var c Chunkserver

		flags := d.u8()
		c.Connected = flags&csFlagDisconnected == 0
		c.Maintenance = flags&(csFlagMaintenance|csFlagTmpMaintenance) != 0
		c.Version = Version(uint32(d.u8())<<16 | uint32(d.u16()))
		d.take(4) // the address before IP remapping
		c.Address = netip.AddrPortFrom(d.addr(), d.u16())
		c.ID = d.u16()
		c.Used, c.Total, c.Chunks = d.u64(), d.u64(), d.u32()
		c.MarkedUsed, c.MarkedTotal, c.MarkedChunks = d.u64(), d.u64(), d.u32()
		c.Errors = d.u32()
		d.take(4 + 4 + 4 + 1 + 4) // load, grace time, labels, removal, maintenance

		if d.err != nil {
			return nil, fmt.Errorf("parse the chunkserver list: %w", d.err)
		}

		all = append(all, c)
	}

	return all, nil
}

// Session is a client's session: MATOCL_SESSION_LIST, mode 255.
type Session struct {
	ID      uint32
	Address netip.Addr
	// Connected is true while the client is connected; otherwise the master waits for it to reconnect. Closed means
	// that the master has stopped waiting and is about to remove the session.
	Connected, Closed bool
	// Path is the client's mount point.
	Path string
}

// sessionConnected and sessionClosed are special values of a session's time until expiry.
const (
	sessionConnected = 0xffffffff
	sessionClosed    = 0
)

func parseSessions(body []byte) ([]Session, error) {
	d := decoder{rest: body}

	var all []Session

	for len(d.rest) > 0 {
		s := Session{ID: d.u32(), Address: d.addr()}
		expires := d.u32()
		s.Connected, s.Closed, s.Path = expires == sessionConnected, expires == sessionClosed, d.text()

		if d.err != nil {
			return nil, fmt.Errorf("parse the session list: %w", d.err)
		}

		all = append(all, s)
	}

	return all, nil
}

// Metalogger is a connected metalogger: MATOCL_MLOG_LIST.
type Metalogger struct {
	Address netip.Addr
	Version Version
}

func parseMetaloggers(body []byte) ([]Metalogger, error) {
	d := decoder{rest: body}

	var all []Metalogger

	for len(d.rest) > 0 {
		m := Metalogger{Version: Version(d.u32()), Address: d.addr()}
		if d.err != nil {
			return nil, fmt.Errorf("parse the metalogger list: %w", d.err)
		}

		all = append(all, m)
	}

	return all, nil
}

// Health counts chunks by their number of valid copies: MATOCL_CHUNKS_MATRIX.
type Health struct {
	Chunks uint64
	// Missing chunks have no copy, Endangered chunks have one of several, and Undergoal chunks have more than one but
	// fewer than their goal. Chunks with a goal of 0 are not counted.
	Missing, Endangered, Undergoal uint64
	// Settled is false while chunkservers are connecting or disconnecting, when the counts are in flux.
	Settled bool
}

// matrixSide is the dimension of the matrix of goal by valid copies. Index 10 means "10 or more".
const matrixSide = 11

func parseHealth(body []byte) (Health, error) {
	d := decoder{rest: body}
	h := Health{Settled: d.u8() == 0}

	// The first matrix covers all chunks in all formats.
	for wanted := range matrixSide {
		for good := range matrixSide {
			count := uint64(d.u32())
			h.Chunks += count

			switch {
			case wanted == 0 || good >= wanted:
			case good == 0:
				h.Missing += count
			case good == 1:
				h.Endangered += count
			default:
				h.Undergoal += count
			}
		}
	}

	if d.err != nil {
		return Health{}, fmt.Errorf("parse the chunk matrix: %w", d.err)
	}

	return h, nil
}
