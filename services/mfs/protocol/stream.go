package protocol

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"time"
)

// Commands on the master's metalogger port, besides those of a supervisor.
const (
	cmdChange          = 51
	cmdRegistered      = 52
	cmdDownloadStart   = 60
	cmdDownloadRequest = 62
	cmdDownloadEnd     = 64
	cmdGetSetting      = 80
)

const (
	// registerFromVersion is the ANTOMA_REGISTER version with which a metalogger names the first change that it needs.
	registerFromVersion = 2
	// changeMark begins a MATOAN_METACHANGES_LOG that carries a change rather than a rotation.
	changeMark = 0xff
	// streamTimeout is the silence after which either side closes a stream. Both send a NOP every second.
	streamTimeout     = 10 * time.Second
	keepaliveInterval = time.Second
	// DownloadBlock is the most that one request downloads. The master reads it in its main loop, while clients wait.
	DownloadBlock = 256 << 10
)

// StreamVersion is the MooseFS version with which a Stream registers. It tells streams from real metaloggers in
// Client.Metaloggers: the master acknowledges registrations from this version on, and no public release has it.
const StreamVersion Version = 4 << 16

// File is a file of the master that a Stream can download.
type File uint8

// The files. Opening Image makes the master open all three, so that they belong together.
const (
	Image             File = 1  // metadata.mfs.back
	CurrentChangelog  File = 11 // changelog.0.mfs
	PreviousChangelog File = 12 // changelog.1.mfs
)

var (
	// ErrNoFile means that the master cannot open a file.
	ErrNoFile = errors.New("the master has no such file")
	// ErrChangesExpired means that the master no longer has the requested changes in memory.
	ErrChangesExpired = errors.New("the master no longer has these changes in memory")
)

// Stream is a connection to the master's metalogger port. It first downloads files, and then receives changes. The
// master never waits for it. It is not safe for concurrent use.
type Stream struct {
	conn   net.Conn
	reader *bufio.Reader
	close  context.CancelFunc
}

// DialStream connects to the master's metalogger port. The stream is closed when ctx is done.
func DialStream(ctx context.Context, address string) (*Stream, error) {
	dialer := net.Dialer{Timeout: requestTimeout}

	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { conn.Close() })

	s := &Stream{conn: conn, reader: bufio.NewReaderSize(timeoutReader{conn}, 64<<10), close: cancel}
	go s.keepAlive(ctx)

	return s, nil
}

// Close closes the stream.
func (s *Stream) Close() { s.close() }

func (s *Stream) keepAlive(ctx context.Context) {
	ticker := time.NewTicker(keepaliveInterval)
	defer ticker.Stop()

	for s.send(cmdNop, nil) == nil {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func (s *Stream) send(command uint32, body []byte) error {
	_, err := s.conn.Write(packet(command, body))

	return err
}

// receive returns the body of the next packet with the given command, skipping keepalives.
func (s *Stream) receive(want uint32) (*decoder, error) {
	for {
		got, body, err := readPacket(s.reader)

		switch {
		case err != nil:
			return nil, err
		case got == want:
			return &decoder{rest: body}, nil
		case got != cmdNop && got != cmdForceTimeout:
			return nil, fmt.Errorf("unexpected packet %d instead of %d", got, want)
		}
	}
}

// timeoutReader fails a read after streamTimeout.
type timeoutReader struct{ conn net.Conn }

// Read implements io.Reader.
func (r timeoutReader) Read(p []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(streamTimeout))

	return r.conn.Read(p)
}

func (s *Stream) request(command uint32, body []byte, response uint32) (*decoder, error) {
	err := s.send(command, body)
	if err != nil {
		return nil, err
	}

	return s.receive(response)
}

// Setting returns one of the master's settings, or "" if it has none of that name.
func (s *Stream) Setting(name string) (string, error) {
	// With a nonzero message ID, the response does not repeat the name.
	body := append(binary.BigEndian.AppendUint32(nil, 1), byte(len(name)))

	d, err := s.request(cmdGetSetting, append(body, name...), cmdGetSetting+1)
	if err != nil {
		return "", fmt.Errorf("query the setting %s: %w", name, err)
	}

	d.u32()
	value := d.take(int(d.u8()))

	return string(value), d.err
}

// Open returns a reader of the file as it is now. It is valid until the next Open. A missing changelog is empty.
func (s *Stream) Open(file File) (*io.SectionReader, error) {
	d, err := s.request(cmdDownloadStart, []byte{byte(file)}, cmdDownloadStart+1)
	if err != nil {
		return nil, fmt.Errorf("open the master's file %d: %w", file, err)
	}

	size := d.u64()
	if d.err != nil {
		return nil, fmt.Errorf("open the master's file %d: %w", file, ErrNoFile)
	}

	return io.NewSectionReader(download{s}, 0, int64(size)), nil
}

// download reads the file that is open on a stream.
type download struct{ *Stream }

// ReadAt implements io.ReaderAt.
func (f download) ReadAt(p []byte, offset int64) (int, error) {
	for done := 0; done < len(p); {
		n, err := f.readBlock(p[done:min(len(p), done+DownloadBlock)], offset+int64(done))
		if err != nil {
			return done, fmt.Errorf("download from the master: %w", err)
		}

		done += n
	}

	return len(p), nil
}

func (f download) readBlock(p []byte, offset int64) (int, error) {
	body := binary.BigEndian.AppendUint64(nil, uint64(offset))

	d, err := f.request(cmdDownloadRequest, binary.BigEndian.AppendUint32(body, uint32(len(p))), cmdDownloadRequest+1)
	if err != nil {
		return 0, err
	}

	at, _, checksum := d.u64(), d.u32(), d.u32()
	if at != uint64(offset) || len(d.rest) != len(p) || crc32.ChecksumIEEE(d.rest) != checksum {
		return 0, fmt.Errorf("the block at offset %d is damaged", offset)
	}

	return copy(p, d.rest), nil
}

// Subscribe asks for every change from the given version on. It ends the downloads, so that the master does not keep a
// deleted file's space in use.
func (s *Stream) Subscribe(version uint64) error {
	_ = s.send(cmdDownloadEnd, nil) // the next request fails too

	body := binary.BigEndian.AppendUint32([]byte{registerFromVersion}, uint32(StreamVersion))
	body = binary.BigEndian.AppendUint16(body, uint16(streamTimeout/time.Second))

	d, err := s.request(cmdRegister, binary.BigEndian.AppendUint64(body, version), cmdRegistered)
	if err == nil && d.u8() != 0 {
		err = ErrChangesExpired
	}

	if err != nil {
		return fmt.Errorf("subscribe to changes from version %d: %w", version, err)
	}

	return nil
}

// Next waits for the next change, and returns its version and the rest of its changelog line.
func (s *Stream) Next() (version uint64, change []byte, err error) {
	for {
		d, err := s.receive(cmdChange)
		if err != nil {
			return 0, nil, fmt.Errorf("receive a change: %w", err)
		}

		if d.u8() == changeMark {
			version = d.u64()

			return version, bytes.TrimSuffix(d.rest, []byte{0}), d.err
		}
	}
}
