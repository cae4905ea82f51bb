//go:build vm

package failover

import (
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/qemu-tests/lab"
)

// TestPlannedCommands runs common antlerctl commands against a real cluster. The tests of cmd/antlerctl cover their
// output in detail.
func TestPlannedCommands(t *testing.T) {
	s := begin(t, "antlerctl's commands work on a real cluster")
	serving, other := s.active.Name, s.otherReplica().Name

	for _, c := range []struct {
		want string
		args []string
	}{
		{serving, []string{"status"}},
		{"authority.granted", []string{"events"}},
		{"mfsmaster", []string{"services"}},
		{"UpToDate", []string{"get", "replica", "-n", other, "-o", "json"}},
		{"initialized", []string{"logs", "mfsmaster", "-n", serving}},
		{"commands", []string{"volume", "create", "commands", "--size", "64MiB"}},
		{"commands", []string{"volume", "get", "commands"}},
		{"commands", []string{"volume", "list"}},
	} {
		s.expectOutput(c.want, c.args...)
	}

	var expanded antlerv1.VolumeServiceExpandResponse

	s.runJSON(&expanded, "volume", "expand", "commands", "--size", "128MiB")

	if size := expanded.GetVolume().GetSizeBytes(); size != 128<<20 {
		s.Errorf("the expanded volume has %d bytes, want 128 MiB", size)
	}

	const file = "/var/lib/antler/mnt/volumes/commands/data/kept"

	s.run(s.clientNode, "echo 'what was written' > "+file+"; echo done")
	s.expectOutput("commands", "volume", "delete", "commands")
	s.run(s.clientNode, "timeout 10 sh -c 'while test -e "+file+"; do sleep 0.2; done' && echo gone") // a mount caches names for a second
	s.expectOutput("commands", "volume", "list", "--archived")
	s.expectOutput("commands", "volume", "undelete", "commands")

	if content := s.run(s.clientNode, "cat "+file); !strings.Contains(content, "what was written") {
		s.Errorf("the undeleted volume has different content: %q", content)
	}

	if output, err := s.antlerctl("failover", other, "--force", "--reason", "to see it refused"); err == nil {
		s.Errorf("a forced failover was not refused although %s is active: %s", serving, output)
	}

	s.expectOutput("", "switchover")
	s.awaitSuccessor()

	var status map[string]any
	if err := json.Unmarshal([]byte(s.expectOutput("", "status", "-o", "json")), &status); err != nil {
		s.Errorf("status -o json: %v", err)
	}

	if !lab.Native() {
		s.checkVsock(s.clientNode)
	}

	s.awaitHealthy()
	s.checkNoLoss()
}

// checkVsock queries a node's API over vsock. The host may not support vsock, so the node queries itself.
func (s *scenario) checkVsock(m *lab.Machine) {
	raw, err := os.ReadFile(filepath.Join(s.cluster.Dir, "config", "admin.yaml"))
	s.must(err)

	var client config.Client

	s.must(config.Decode(raw, &client))
	client.Endpoints = []config.Endpoint{{Node: m.Name, Address: "vsock:1"}}

	raw, err = yaml.Marshal(client)
	s.must(err)

	const file = "/run/vsock.yaml"

	_, err = m.Console().Run(s.ctx, "modprobe vsock_loopback && echo "+base64.StdEncoding.EncodeToString(raw)+" | base64 -d > "+file)
	s.must(err)

	answer := s.run(m, "antlerctl -c "+file+" status -o json | grep answered_by")
	if !strings.Contains(answer, m.Name) {
		s.Errorf("antlerctl over vsock: %s", answer)
	}
}

// expectOutput runs antlerctl, which must succeed and print want. It returns the output.
func (s *scenario) expectOutput(want string, args ...string) string {
	s.Helper()

	output, err := s.antlerctl(args...)
	if err != nil || !strings.Contains(output, want) {
		s.Errorf("antlerctl %s: %v, want %q in: %s", strings.Join(args, " "), err, want, output)
	}

	return output
}

// runJSON runs antlerctl with `-o json`, which must succeed, and decodes its result.
func (s *scenario) runJSON(result any, args ...string) {
	s.Helper()
	s.must(s.cli().RunJSON(s.ctx, result, args...))
}

// eventually retries check until it succeeds.
func (s *scenario) eventually(check func() error) {
	s.Helper()

	for err := check(); err != nil; err = check() {
		select {
		case <-s.ctx.Done():
			s.must(err)
		case <-time.After(scaled(time.Second)):
		}
	}
}

func (s *scenario) antlerctl(args ...string) (string, error) { return s.cli().Run(s.ctx, args...) }

func (s *scenario) cli() lab.CLI { return s.cluster.CLI(root + "bin/antlerctl") }
