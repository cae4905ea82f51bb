package lab

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// qmp sends one command to QEMU's monitor; arguments may be nil.
func (m *emulated) qmp(command string, arguments map[string]any) error {
	conn, err := net.Dial("unix", filepath.Join(m.Dir, "qmp.sock"))
	if err != nil {
		return fmt.Errorf("monitor of %s: %w", m.Name, err)
	}
	defer conn.Close()

	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))

	decoder, encoder := json.NewDecoder(conn), json.NewEncoder(conn)

	var greeting json.RawMessage
	if err = decoder.Decode(&greeting); err != nil {
		return fmt.Errorf("monitor of %s: %w", m.Name, err)
	}

	for _, request := range []request{{Execute: "qmp_capabilities"}, {command, arguments}} {
		if err = encoder.Encode(request); err != nil {
			return fmt.Errorf("monitor of %s: %w", m.Name, err)
		}

		if err = readResponse(decoder); err != nil {
			return fmt.Errorf("monitor of %s: %s: %w", m.Name, request.Execute, err)
		}
	}

	return nil
}

// request is a QMP command.
type request struct {
	Execute   string         `json:"execute"`
	Arguments map[string]any `json:"arguments,omitempty"`
}

// stallDisk sets a limit of one byte per second, so one more request completes, and its size delays the next.
func (m *emulated) stallDisk(serial string, stall bool) error {
	i := slices.IndexFunc(m.disks, func(d disk) bool { return d.serial == serial })
	if i < 0 {
		return fmt.Errorf("stall a disk of %s: no disk has the serial %s", m.Name, serial)
	}

	limit := 0
	if stall {
		limit = 1
	}

	// From QEMU's block-core.json: all limits are required, and 0 means unlimited.
	return m.qmp("block_set_io_throttle", map[string]any{
		"device": fmt.Sprintf("disk%d", i), "bps": limit, "bps_rd": 0, "bps_wr": 0, "iops": 0, "iops_rd": 0, "iops_wr": 0,
	})
}

func (m *emulated) breakDisk(serial, requests string) error {
	i := slices.IndexFunc(m.disks, func(d disk) bool { return d.serial == serial })
	if i < 0 {
		return fmt.Errorf("break a disk of %s: no disk has the serial %s", m.Name, serial)
	}

	// From QEMU's block-core.json: insert a blkdebug node, which injects the errors, between the disk's format node
	// and its file node.
	err := m.qmp("blockdev-add", map[string]any{
		"driver": "blkdebug", "node-name": serial + "-broken", "image": fileNode(serial),
		"inject-error": []map[string]any{{"event": requests + "_aio", "iotype": requests, "errno": int(unix.EIO)}},
	})
	if err != nil {
		return err
	}

	return m.qmp("blockdev-reopen", map[string]any{"options": []map[string]any{{
		"driver": "raw", "node-name": formatNode(serial), "file": serial + "-broken", "cache": map[string]any{"no-flush": !m.disks[i].cached},
	}}})
}

// lieAboutFlushes sends all writes to an overlay file that the next boot does not use.
func (m *emulated) lieAboutFlushes(serial string) error {
	lost := filepath.Join(m.Dir, serial+".lost")

	err := os.RemoveAll(lost)
	if err != nil {
		return err
	}

	return m.qmp("blockdev-snapshot-sync", map[string]any{
		"node-name": formatNode(serial), "snapshot-file": lost, "snapshot-node-name": serial + "-lost", "format": "qcow2",
	})
}

// dumpBlockedTasks makes the kernel print the stacks of all uninterruptible tasks on the console. It needs no shell,
// because it sends SysRq keys after a serial break: 8 raises the log level, and w dumps the tasks.
func (m *emulated) dumpBlockedTasks() error {
	for _, key := range "8w" {
		err := m.qmp("chardev-send-break", map[string]any{"id": "console"})
		if err != nil {
			return err
		}

		err = m.console.key(key)
		if err != nil {
			return fmt.Errorf("sysrq on %s: %w", m.Name, err)
		}

		// Give the kernel time to print.
		time.Sleep(time.Second)
	}

	return nil
}

// formatNode and fileNode return QEMU's node names for the two layers of a disk.
func formatNode(serial string) string { return serial + "-disk" }
func fileNode(serial string) string   { return serial + "-file" }

// readResponse reads the response to a command, and skips the asynchronous events before it.
func readResponse(decoder *json.Decoder) error {
	for {
		var message struct {
			Return *json.RawMessage `json:"return"`
			Error  *struct {
				Desc string `json:"desc"`
			} `json:"error"`
		}

		if err := decoder.Decode(&message); err != nil {
			return err
		}

		if message.Error != nil {
			return fmt.Errorf("refused: %s", message.Error.Desc)
		}

		if message.Return != nil {
			return nil
		}
	}
}
