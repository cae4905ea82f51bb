package protocol

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"
)

// CLTOMA_CSSERV_COMMAND with MFS_CSSERV_COMMAND_REMOVE, and CLTOCS_HDD_LIST.
const (
	cmdChunkserverCommand, removeChunkserver = 524, 0
	cmdDiskList                              = 600
)

// Disk is a line of a chunkserver's mfshdd.cfg: CSTOCL_HDD_LIST.
type Disk struct {
	// Path ends with a slash.
	Path string
	// A Damaged disk is no longer used. Used and Total are 0 while it is Scanning.
	Damaged, Scanning bool
	Used, Total       uint64
	Chunks            uint32
	// LastError is the time of the last I/O or checksum error, or the zero time.
	LastError time.Time
}

// CS_HDD_DAMAGED and CS_HDD_SCANNING.
const diskFlagDamaged, diskFlagScanning = 2, 4

// Disks returns the disks of the chunkserver at address.
func Disks(ctx context.Context, address string) ([]Disk, error) {
	body, err := Client{Address: address}.request(ctx, cmdDiskList, nil)
	if err != nil {
		return nil, fmt.Errorf("query the chunkserver at %s: %w", address, err)
	}

	return parseDisks(body)
}

func parseDisks(body []byte) ([]Disk, error) {
	var all []Disk

	for list := (decoder{rest: body}); len(list.rest) > 0; {
		d := decoder{rest: list.take(int(list.u16()))}
		disk := Disk{Path: string(d.take(int(d.u8())))}
		flags := d.u8()
		disk.Damaged, disk.Scanning = flags&diskFlagDamaged != 0, flags&diskFlagScanning != 0
		d.take(8) // the chunk of the last error

		if at := d.u32(); at != 0 {
			disk.LastError = time.Unix(int64(at), 0)
		}

		disk.Used, disk.Total, disk.Chunks = d.u64(), d.u64(), d.u32()
		if disk.Scanning {
			disk.Used = 0 // the field holds the scan's progress
		}

		if list.err != nil || d.err != nil {
			return nil, fmt.Errorf("parse the disk list: %w", errShort)
		}

		all = append(all, disk)
	}

	return all, nil
}

// Placement is the master's view of where the chunks are.
type Placement struct {
	Health

	Chunkservers []Chunkserver
	// Pending is the number of required copies that exist only on disks that are marked for removal.
	Pending uint64
	// MinGoal and MaxGoal are the fewest and the most copies that a chunk requires. They are 0 without chunks.
	MinGoal, MaxGoal int
}

// Connected returns the connected chunkserver with the address.
func (p Placement) Connected(address netip.Addr) (Chunkserver, bool) {
	for _, server := range p.Chunkservers {
		if server.Connected && server.Address.Addr() == address {
			return server, true
		}
	}

	return Chunkserver{}, false
}

// Placement returns the chunkservers and the chunk counts. The counts are read last, so if they are settled, they cover
// every chunkserver that is listed as connected.
func (c Client) Placement(ctx context.Context) (Placement, error) {
	servers, err := c.Chunkservers(ctx)
	if err != nil {
		return Placement{}, err
	}

	p, err := query(ctx, c, cmdChunksMatrix, nil, parsePlacement)
	p.Chunkservers = servers

	return p, err
}

// parsePlacement compares the first matrix with the second, which omits the copies that are marked for removal. The
// master's own verdict on a removal takes up to two passes over all chunks.
func parsePlacement(body []byte) (Placement, error) {
	health, err := parseHealth(body)
	if err != nil {
		return Placement{}, err
	}

	p, d := Placement{Health: health}, decoder{rest: body[1:]}

	var copies [2]uint64

	for matrix := range copies {
		for wanted := range matrixSide {
			for good := range matrixSide {
				count := uint64(d.u32())
				copies[matrix] += count * uint64(min(good, wanted))

				if count > 0 && wanted > p.MaxGoal {
					p.MinGoal, p.MaxGoal = cmp.Or(p.MinGoal, wanted), wanted
				}
			}
		}
	}

	if d.err != nil {
		return Placement{}, fmt.Errorf("parse the chunk matrix: %w", d.err)
	}

	p.Pending = copies[0] - copies[1]

	return p, nil
}

// ForgetChunkserver makes the master stop waiting for a disconnected chunkserver, which can still register again.
func (c Client) ForgetChunkserver(ctx context.Context, address netip.AddrPort) error {
	body := binary.BigEndian.AppendUint16(append([]byte{removeChunkserver}, address.Addr().AsSlice()...), address.Port())

	status, err := query(ctx, c, cmdChunkserverCommand, body, parseStatus)
	if err == nil && status != statusOK && status != statusNotFound {
		return fmt.Errorf("the master at %s refused to forget the chunkserver %s: status %d", c.Address, address, status)
	}

	return err
}
