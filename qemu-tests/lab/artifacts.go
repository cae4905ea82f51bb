package lab

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"antler/api/constants"
)

// artifacts are the files kept of each machine after a failure: its console output and its clients' records.
var artifacts = []string{"console.log", "records.jsonl"}

// logsTimeout is how long a machine may take to print its logs.
const logsTimeout = 20 * time.Second

// Logs returns the last log lines of the services on all powered-on machines. The logs do not survive a power cut.
func (c *Cluster) Logs(ctx context.Context) string {
	var b strings.Builder

	for _, m := range c.Machines {
		if !m.On() {
			continue
		}

		ctx, cancel := context.WithTimeout(ctx, logsTimeout)
		output, err := m.console.Run(ctx, "tail -n 30 "+constants.RunDir+"/log/*.log")
		fmt.Fprintf(&b, "--- logs of %s\n%s\n", m.Name, output)

		if err != nil {
			fmt.Fprintln(&b, "incomplete:", err)
		}

		cancel()
	}

	return b.String()
}

// SaveArtifacts copies the artifacts of all machines into dir, before the next cluster overwrites them.
func (c *Cluster) SaveArtifacts(dir string) error {
	err := os.MkdirAll(dir, 0o755)
	if err != nil {
		return fmt.Errorf("save artifacts: %w", err)
	}

	for _, m := range c.Machines {
		for _, name := range artifacts {
			err = copyFile(filepath.Join(m.Dir, name), filepath.Join(dir, m.Name+"-"+name))
			if err != nil {
				return fmt.Errorf("save artifacts: %w", err)
			}
		}
	}

	return nil
}

func copyFile(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()

	target, err := os.Create(to)
	if err != nil {
		return err
	}

	_, err = io.Copy(target, source)

	closeErr := target.Close()
	if err == nil {
		err = closeErr
	}

	return err
}
