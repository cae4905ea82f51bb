package protocol

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"net"
	"net/netip"
	"syscall"
	"time"
)

// Commands of MooseFS 4 for the trash. They need a session, but no export of the meta file system.
const (
	cmdTrashList    = 380
	cmdTrashRecover = 382
	cmdTrashRemove  = 384
	cmdTruncate     = 464
)

// TrashFile is a deleted file that MooseFS still keeps.
type TrashFile struct {
	Inode uint32
	// Path is the last 1024 bytes of the path that the file had, from the MooseFS root and without a leading slash.
	Path             string
	Size             uint64
	UID, GID         uint32
	Deleted, Expires time.Time
}

// TrashConn reads and changes the trash as root, in the session of a local mount. Like MooseFS's own tools, it goes
// through the mount's proxy (masterproxy.c), which closes a connection that is idle for 10 s. It is not safe for
// concurrent use.
type TrashConn struct{ conn net.Conn }

// DialTrash connects to the proxy of the mount whose .masterinfo file has the given content.
func DialTrash(ctx context.Context, masterInfo []byte) (*TrashConn, error) {
	d := decoder{rest: masterInfo}

	address := netip.AddrPortFrom(d.addr(), d.u16())
	if d.err != nil {
		return nil, fmt.Errorf("parse .masterinfo: %w", d.err)
	}

	conn, err := Client{Address: address.String()}.dial(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to the mount's proxy: %w", err)
	}

	return &TrashConn{conn}, nil
}

// Close closes the connection.
func (c *TrashConn) Close() error { return c.conn.Close() }

// List returns one of the 256 parts of the trash.
func (c *TrashConn) List(ctx context.Context, part uint8) ([]TrashFile, error) {
	// Format 1 includes attributes. The rest selects any user, time and path. The master cannot filter by path: it
	// truncates the path's length to 8 bits before it matches a pattern (glob_match).
	body := appendNumbers([]byte{part, 1}, math.MaxUint32, 0, math.MaxUint32)

	response, err := c.request(ctx, cmdTrashList, append(body, 1, '*'))
	if err != nil {
		return nil, err
	}

	return parseTrash(response)
}

// Recover links a file into the directory with the inode parent. The caller must check that the name is free: the
// master would choose another, from the tenth on at random, and could not replay that from its changelog
// (fsnodes_find_uniqname).
func (c *TrashConn) Recover(ctx context.Context, inode, parent uint32, name string) error {
	body := append(appendNumbers(nil, inode, parent, uint32(len(name))), name...)
	// No umask, user 0, the single group 0, and no inherited setgid bit.
	body = append(appendNumbers(append(body, 0, 0), 0, 1, 0), 0)

	_, err := c.request(ctx, cmdTrashRecover, body)

	return err
}

// Remove deletes a file from the trash permanently. It returns ENOENT if the file is not in the trash.
func (c *TrashConn) Remove(ctx context.Context, inode uint32) error {
	_, err := c.request(ctx, cmdTrashRemove, appendNumbers(nil, inode, 0))

	return err
}

// Truncate empties any file, even a removed one that clients hold open.
func (c *TrashConn) Truncate(ctx context.Context, inode uint32) error {
	// No flags, user 0, the single group 0, and a 64-bit length of 0.
	_, err := c.request(ctx, cmdTruncate, appendNumbers(append(appendNumbers(nil, inode), 0), 0, 1, 0, 0, 0))

	return err
}

// trashErrors maps MFS_ERROR_* codes.
var trashErrors = map[byte]error{0: nil, 1: syscall.EPERM, 3: syscall.ENOENT, 6: syscall.EINVAL, 34: syscall.EDQUOT}

// request adds and strips the message ID. A lost connection returns ENOTCONN, as the mount itself would.
func (c *TrashConn) request(ctx context.Context, command uint32, body []byte) ([]byte, error) {
	response, err := roundTrip(ctx, c.conn, command, append(appendNumbers(nil, 0), body...))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", syscall.ENOTCONN, err)
	}

	d := decoder{rest: response}
	if d.u32(); len(d.rest) != 1 {
		return d.rest, d.err
	}

	if err, known := trashErrors[d.rest[0]]; known {
		return nil, err
	}

	return nil, fmt.Errorf("the master rejected command %d with status %d", command, d.rest[0])
}

func appendNumbers(body []byte, numbers ...uint32) []byte {
	for _, number := range numbers {
		body = binary.BigEndian.AppendUint32(body, number)
	}

	return body
}

// parseTrash parses MATOCL_TRASH_LIST in format 1 (fsnodes_listtrash in filesystem.c).
func parseTrash(body []byte) ([]TrashFile, error) {
	d := decoder{rest: body}
	d.take(12) // three counters

	var files []TrashFile

	for len(d.rest) > 0 {
		f := TrashFile{Inode: d.u32()}

		d.take(3) // flags and mode
		f.UID, f.GID = d.u32(), d.u32()
		atime, mtime, ctime := d.u32(), d.u32(), d.u32()
		d.take(4) // link count
		f.Size = d.u64()
		d.take(1) // Windows attributes

		f.Deleted = time.Unix(int64(ctime), 0).UTC()
		f.Expires = time.Unix(int64(max(atime, mtime, ctime)), 0).UTC().Add(time.Duration(d.u16()) * time.Hour)
		f.Path = d.text()
		files = append(files, f)
	}

	if d.err != nil {
		return nil, fmt.Errorf("parse the trash list: %w", d.err)
	}

	return files, nil
}
