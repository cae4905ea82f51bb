//go:build vm

package failover

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"antler/api/config"
	"antler/api/config/gen"
	"antler/api/reasons"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/native"
)

// An outside client is an mfsmount on the third node, with an address that is not in the cluster's networks.
const (
	outsideAddress = "10.78.0.5"
	outsideDir     = "/run/outside/"
)

// outsider runs the commands of an export's user.
type outsider struct{ *scenario }

func beginOutside(t *testing.T, promise string) outsider {
	t.Helper()

	s := outsider{begin(t, promise)}

	for _, m := range s.cluster.Machines {
		s.run(m, fmt.Sprintf("ip route replace %s dev %s && echo routed", outsideAddress, m.Interface()))
	}

	s.run(s.third, fmt.Sprintf("mkdir -p %s && ip address replace %s/32 dev lo && echo added", outsideDir, outsideAddress))

	return s
}

// try runs a script in outsideDir, and checks that its output and "exit=STATUS" contain want.
func (s outsider) try(script, want string) error {
	got := s.run(s.third, fmt.Sprintf(`(cd %s; (%s) >out 2>&1; echo exit=$? >>out; tr '\n' ' ' <out; echo)`, outsideDir, script))
	if !strings.Contains(got, want) {
		return fmt.Errorf("%s printed %q, want %q", script, got, want)
	}

	return nil
}

func (s outsider) expect(script, want string) {
	s.Helper()

	if err := s.try(script, want); err != nil {
		s.Errorf("%v", err)
	}
}

func (s outsider) await(script, want string) {
	s.Helper()
	s.eventually(func() error { return s.try(script, want) })
}

// create creates an export, and returns the commands that antlerctl printed, with paths in outsideDir. The native lab
// has Debian's mfsmount for them.
func (s outsider) create(name string, flags ...string) string {
	s.Helper()

	output, err := s.antlerctl(append([]string{"export", "create", name}, flags...)...)
	s.must(err)

	program := "mfsmount"
	if lab.Native() {
		program = native.StockMountPath
	}

	_, commands, _ := strings.Cut(strings.TrimSpace(output), "\n\n")

	return strings.NewReplacer("\n", " &&", "/mnt/", outsideDir, "/etc/mfs", ".",
		"mfsmount", program+" -B "+outsideAddress+" -o mfswritecachesize=16").Replace(commands)
}

func (s outsider) expectRefused(reason reasons.Reason, args ...string) {
	s.Helper()

	if err := s.cli().RunJSON(s.ctx, &struct{}{}, args...); lab.ErrorReason(err) != string(reason) {
		s.Errorf("antlerctl %s: %v, want %s", args, err, reason)
	}
}

func TestOperationsExportFailover(t *testing.T) {
	s := beginOutside(t, "an outside client keeps its session and locks in a failover, and loses them when its export is deleted")
	data, peer := lab.MountPath+"/volumes/shared/data", s.otherReplica()

	// The mount's statistics count its connections to the master.
	const connects = "grep reconnects " + lab.MountPath + "/.stats"

	s.expectOutput("", "volume", "create", "shared", "--size", "1GiB")
	before := s.run(s.third, connects)

	writer := s.create("writer", "--volume", "shared", "--network", outsideAddress)
	s.must(s.try(writer+" && echo before >writer/first && sync writer/first", "exit=0"))
	s.expectAnswer(s.third, connects, before)

	s.must(peer.MountAgent(s.ctx))
	s.expect(lab.Agent+" lock writer/locked keep >lock.log 2>&1 & echo $! >lock.pid", "exit=0")
	s.await("cat lock.log", locksTaken)

	s.must(s.cluster.AwaitFollower(s.ctx))
	cut := s.powerCut(s.active)
	viewer := s.create("viewer", "--volume", "shared", "--read-only", "--network", "10.78.0.0/24")
	s.awaitService(cut, gapPowerCut)

	s.expect("echo after >writer/second && sync writer/second", "exit=0")
	s.expectAnswer(peer, lab.Agent+" lock "+data+"/locked", locksHeld)
	s.expect(viewer+" && cat viewer/first viewer/second", "before after exit=0")
	s.expect("touch viewer/new", "Read-only file system")

	before = s.run(s.third, connects)
	s.expectOutput(`writer" on `+outsideAddress, "export", "delete", "writer")
	s.expect("mkdir writer/dry-run", "exit=0")
	s.expectOutput("clients: 1", "export", "delete", "writer", "--yes")
	s.expect("mkdir writer/too-late", "Input/output error")
	s.await(lab.Agent+" lock "+data+"/locked", locksTaken)
	s.expectAnswer(s.third, connects, before)
	s.expect("kill $(cat lock.pid); umount -l writer", "exit=0")

	// The node that was away for both changes must apply them too.
	s.powerOn(s.active)
	s.awaitHealthy()
	s.run(s.active, fmt.Sprintf("ip route replace %s dev %s && echo routed", outsideAddress, s.active.Interface()))
	s.switchTo(s.active)
	s.expect(writer, "Permission denied")
	s.expect("ls viewer && umount -l viewer", "dry-run first locked second exit=0")

	s.expectOutput("", "export", "delete", "viewer", "--yes")
	s.checkNoLoss()
}

func TestOperationsExportScope(t *testing.T) {
	s := beginOutside(t, "an export opens only its directory, to its networks and password, and readers see no password")

	const odd = `/Bob's films, $HOME #1`

	s.expect(`cd `+lab.MountPath+` && d="Bob's films, "'$HOME #1' && mkdir "$d" && echo film >"$d/f"`, "exit=0")
	s.expectOutput("", "volume", "create", "scope", "--size", "1GiB")

	films := s.create("films", "--path", odd, "--network", outsideAddress)
	s.expect(films+" && cat films/f && umount -l films", "film exit=0")

	inside := s.create("inside", "--volume", "scope")
	s.expect(inside, "Permission denied")
	s.expect(strings.Replace(inside, "-B "+outsideAddress, "", 1)+" && umount -l inside", "exit=0")

	scope := s.create("scope", "--volume", "scope", "--network", outsideAddress)
	s.expect(strings.Replace(scope, "/volumes/scope/data", "/", 1), "Permission denied")
	s.expect(strings.Replace(scope, "echo ", "echo wrong", 1), "Permission denied")
	s.expect(scope+" && echo kept >scope/f", "exit=0")
	s.expect("mfssettrashretention 0 scope/f", "not permitted")

	s.expectRefused(reasons.ExportExists, "export", "create", "scope", "--volume", "scope", "--read-only")
	s.expectRefused(reasons.Invalid, "export", "create", "all", "--path", "/")
	s.expectRefused(reasons.ExportNotFound, "export", "delete", "absent", "--yes")
	s.checkReader()

	s.expectOutput("", "volume", "snapshot", "create", "scope", "scope-1")
	s.expectRefused(reasons.VolumeState, "volume", "restore", "scope", "--from-snapshot", "scope-1", "--yes")
	s.expectRefused(reasons.VolumeState, "volume", "delete", "scope")
	s.expectRefused(reasons.VolumeState, "volume", "adopt", "films", "--from", odd, "--size", "1GiB")

	// A node of the first release would move the volume away regardless. The export must not pass to another of its name.
	s.expect("cd "+lab.MountPath+" && mv volumes/scope scope-away", "exit=0")
	volumeCase(s).expireNames()
	s.expectOutput("", "volume", "create", "scope", "--size", "1GiB")
	s.expectOutput("(missing)", "export", "list")
	s.expect("mkdir scope/too-late", "Input/output error")
	s.expect("umount -l scope && "+scope, "Permission denied")
	s.expectOutput("", "volume", "delete", "scope")
	s.expect("cd "+lab.MountPath+" && mv scope-away volumes/scope", "exit=0")
	s.expect(scope+" && cat scope/f && umount -l scope", "kept exit=0")

	for _, name := range []string{"films", "inside", "scope"} {
		s.expectOutput("", "export", "delete", name, "--yes")
	}

	s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now(), minOps))
	s.checkNoLoss()
}

// checkReader checks that a reader sees the export "scope", but neither its password nor the digest, and cannot change it.
func (s outsider) checkReader() {
	password := s.run(s.third, "cat "+outsideDir+"scope.password")
	digest := s.run(s.third, "printf "+password+" | md5sum | cut -c 1-32")

	reader, err := config.LoadClient(s.cluster.ConfigFile("reader"))
	s.must(err)

	reader.Endpoints = s.cluster.Admin.Endpoints
	s.must(gen.WriteClient(s.cluster.ConfigFile("reader"), reader))

	asReader := func(line string) *exec.Cmd {
		cmd := s.cli().Command(s.ctx, strings.Fields(line+" -o json")...)
		cmd.Env = append(cmd.Env, "ANTLERCONFIG="+s.cluster.ConfigFile("reader"))

		return cmd
	}

	for line, want := range map[string]string{
		"export list": outsideDir + "scope", "events": "created export scope",
		"export delete scope --yes": string(reasons.Role), "export create own --volume scope": string(reasons.Role),
	} {
		raw, err := asReader(line).CombinedOutput()
		if got := string(raw); !strings.Contains(got, want) || strings.Contains(got, password) || strings.Contains(got, digest) {
			s.Errorf("antlerctl %s as a reader: %v, want %q and no password in: %s", line, err, want, got)
		}
	}
}
