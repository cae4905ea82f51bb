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

// TestPlannedCommands types what people type. What the commands print in each case is in
// the tests of cmd/antlerctl; here it is that a real cluster stands behind them.
func TestPlannedCommands(t *testing.T) {
	s := begin(t, "what antlerctl offers is there on a real cluster")
	serving, other := s.serving.Name, s.otherReplica().Name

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
		s.says(c.want, c.args...)
	}

	var expanded antlerv1.VolumeServiceExpandResponse

	s.runJSON(&expanded, "volume", "expand", "commands", "--size", "128MiB")

	if size := expanded.GetVolume().GetSizeBytes(); size != 128<<20 {
		s.Errorf("the expanded volume has %d bytes, want 128 MiB", size)
	}

	const file = "/var/lib/antler/mnt/volumes/commands/data/kept"

	s.run(s.on, "echo 'what was written' > "+file+"; echo done")
	s.says("commands", "volume", "delete", "commands")
	s.run(s.on, "timeout 10 sh -c 'while test -e "+file+"; do sleep 0.2; done' && echo gone") // a mount remembers a name for a second
	s.says("commands", "volume", "list", "--archived")
	s.says("commands", "volume", "undelete", "commands")

	if content := s.run(s.on, "cat "+file); !strings.Contains(content, "what was written") {
		s.Errorf("an undeleted volume has another content: %q", content)
	}

	if output, err := s.antlerctl("failover", other, "--force", "--reason", "to see it refused"); err == nil {
		s.Errorf("a failover by a person's word was not refused though %s serves: %s", serving, output)
	}

	s.says("", "switchover")
	s.servedBy(s.otherReplica())

	var status map[string]any
	if err := json.Unmarshal([]byte(s.says("", "status", "-o", "json")), &status); err != nil {
		s.Errorf("status -o json: %v", err)
	}

	s.pastTheNetwork(s.on)

	s.healthy()
	s.nothingLost()
}

// pastTheNetwork asks a node over its vsock. The host of these machines may have none,
// so the node itself asks.
func (s *scenario) pastTheNetwork(m *lab.Machine) {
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

// says runs antlerctl, which must end well and print what is wanted.
func (s *scenario) says(want string, args ...string) string {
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

// eventually retries check every second until it succeeds.
func (s *scenario) eventually(check func() error) {
	s.Helper()

	for err := check(); err != nil; err = check() {
		select {
		case <-s.ctx.Done():
			s.must(err)
		case <-time.After(time.Second):
		}
	}
}

func (s *scenario) antlerctl(args ...string) (string, error) { return s.cli().Run(s.ctx, args...) }

func (s *scenario) cli() lab.CLI { return s.cluster.CLI(root + "bin/antlerctl") }
