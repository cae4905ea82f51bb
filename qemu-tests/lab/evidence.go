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

// evidence of a machine: what it has printed, and what its clients were told.
var evidence = []string{"console.log", "records.jsonl"}

// lastWords is how long a machine may take to tell its logs.
const lastWords = 20 * time.Second

// Logs is what the services have logged last on the machines that are on: it is gone with them.
func (c *Cluster) Logs(ctx context.Context) string {
	var b strings.Builder

	for _, m := range c.Machines {
		if !m.On() {
			continue
		}

		ctx, cancel := context.WithTimeout(ctx, lastWords)
		said, err := m.console.Run(ctx, "tail -n 30 "+constants.RunDir+"/log/*.log")
		fmt.Fprintf(&b, "--- logs of %s\n%s\n", m.Name, said)

		if err != nil {
			fmt.Fprintln(&b, "not all:", err)
		}

		cancel()
	}

	return b.String()
}

// KeepEvidence copies it of all machines into dir: the next cluster takes their place.
func (c *Cluster) KeepEvidence(dir string) error {
	err := os.MkdirAll(dir, 0o755)
	if err != nil {
		return fmt.Errorf("keep the evidence: %w", err)
	}

	for _, m := range c.Machines {
		for _, name := range evidence {
			err = copyFile(filepath.Join(m.Dir, name), filepath.Join(dir, m.Name+"-"+name))
			if err != nil {
				return fmt.Errorf("keep the evidence: %w", err)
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
