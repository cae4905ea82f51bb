package protocol

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"time"
)

// Supervisor commands on the master's metalogger port.
const (
	cmdRegister      = 50
	cmdState         = 53
	cmdStoreMetadata = 65
)

const (
	// registerSupervisor is the ANTOMA_REGISTER version that registers the caller as a supervisor, as mfssupervisor
	// does.
	registerSupervisor = 4
	// supervisorTimeout is in seconds. The master requires at least 10.
	supervisorTimeout = 10
	// savePoll is the interval for polling whether the dump has finished. Each poll opens a connection, which on a
	// small node takes CPU time from the dumping child process and from clients.
	savePoll = 200 * time.Millisecond
)

// Save makes the master dump its metadata, and returns when the dump includes every change made before the call. A
// child process writes the dump, so the master keeps serving. control is the address of the master's metalogger port.
func (c Client) Save(ctx context.Context, control string) error {
	before, err := c.Info(ctx)
	if err != nil {
		return err
	}

	var dialer net.Dialer

	conn, err := dialer.DialContext(ctx, "tcp", control)
	if err != nil {
		return fmt.Errorf("request a metadata dump: %w", err)
	}
	defer conn.Close()

	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()

	err = requestStore(conn, before.Version)
	if err != nil {
		return fmt.Errorf("request a metadata dump: %w", err)
	}

	return c.awaitSaved(ctx, before.MetaVersion)
}

// requestStore registers as a supervisor with the master's own version and requests a metadata dump.
func requestStore(conn net.Conn, version Version) error {
	body := []byte{registerSupervisor}
	body = binary.BigEndian.AppendUint32(body, uint32(version))
	body = binary.BigEndian.AppendUint16(body, supervisorTimeout)

	_, err := conn.Write(packet(cmdRegister, body))
	if err != nil {
		return err
	}

	for range maxStray {
		got, _, err := readPacket(conn)
		if err != nil {
			return err
		}

		if got == cmdState {
			_, err = conn.Write(packet(cmdStoreMetadata, nil))

			return err
		}
	}

	return fmt.Errorf("no response within %d packets", maxStray)
}

// awaitSaved waits until the last dump has at least the given version.
func (c Client) awaitSaved(ctx context.Context, version uint64) error {
	ticker := time.NewTicker(savePoll)
	defer ticker.Stop()

	for {
		info, err := c.Info(ctx)
		if err != nil {
			return err
		}

		if info.LastStoreMetaVersion >= version {
			return nil
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the master to save version %d, last saved version is %d: %w", version, info.LastStoreMetaVersion, ctx.Err())
		case <-ticker.C:
		}
	}
}
