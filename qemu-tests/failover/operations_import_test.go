//go:build vm

package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/config/gen"
	"antler/api/constants"
	"antler/api/reasons"
	"antler/qemu-tests/lab"
)

func TestOperationsImportMooseFS3(t *testing.T) {
	m := beginMigration(t, "bookworm", "3", true, "MooseFS 3 is imported in place; stale or foreign metadata and a missing chunk are detected first")

	m.checkRefusals()
	// MooseFS 4 cannot replay this changelog.
	m.expectImportError(reasons.NotLoaded, "metadata", "import", m.running)

	plan := m.planImport(m.original)
	require.EqualValues(m, 1, plan.GetMissingChunks())
	require.Len(m, plan.GetLosses(), 1)
	m.expectImportError(reasons.ImportLoses, importArgs(plan, m.original)...)
	m.confirmImport(plan, m.original, "--accept-loss")
	m.checkImported()
}

func TestOperationsImportMooseFS4(t *testing.T) {
	m := beginMigration(t, "trixie", "4", false, "MooseFS 4 is imported in place despite a power cut, and can take its disks back later")

	plan := m.planImport(m.original)
	m.expectOutput("not from a cleanly stopped master", "metadata", "import", m.running)
	m.interruptImport(plan)
	m.confirmImport(plan, m.original)
	m.checkImported()
	m.checkWayBack()
}

// The native lab has no DRBD, so there the old cluster also has the raft engine.
func TestOperationsImportChangesEngine(t *testing.T) {
	parallelIfNative(t)

	s := beginAlone(t, lab.Options{}, fmt.Sprintf("a %s cluster becomes a new raft cluster with all its volumes", lab.Engine()))
	early, final := filepath.Join(t.TempDir(), "early"), filepath.Join(t.TempDir(), "final")

	s.expectOutput("", "metadata", "backup", early)
	s.expectAnswer(s.active, fmt.Sprintf("echo late >%s/late && cat %[1]s/late", s.volume), "late")
	s.stopWorkload()
	s.expectOutput("", "metadata", "backup", final)

	s.cutAllPower()
	s.cluster.Engine = config.ReplicationRaft
	s.must(s.cluster.Reinstall(s.ctx))
	s.powerOn(s.cluster.Machines...)
	s.expectStale(early)

	// A raft replica survives on the chunk disk, and may have changes that mfsmaster made by itself.
	source := final
	if newer := s.planImport(final).GetNewerSource(); newer != "" {
		source = "--source=" + newer
	}

	s.confirmImport(s.planImport(source), source)
	s.checkNoLoss()
	s.expectOutput("lab", "volume", "list")
	s.expectAnswer(s.active, "cat "+s.volume+"/late", "late")
	s.checkFailoverAfterImport()
}

// migration is a scenario whose cluster has the chunk disks of a stock installation.
type migration struct {
	*scenario

	stock *lab.Cluster
	// original is the data directory of the stopped master. running is an earlier copy, from while it ran, and stale is
	// that copy after `mfsmaster -a restore`.
	original, running, stale string
	// tree describes the directory "old".
	tree string
}

// fillScript writes several kinds of files, some of them with one copy, so that every disk is needed.
const fillScript = `mkdir -p ` + stockMount + `/old/single; cd ` + stockMount + `/old
echo chunk 1 >../first
mfssetsclass 1 single || { mfscreatesclass -M .. -K 1 one; mfssetsclass one single; }
for i in $(seq 30); do head -c ${i}001 /dev/urandom | tee single/$i >"file $i"; done
until [ -s /var/lib/mfs/changelog.0.mfs ]; do sleep 0.2; done
cp -a /var/lib/mfs /var/lib/running; cp -a /var/lib/running /var/lib/stale; stock restore /var/lib/stale
dd if=/dev/urandom of=sparse bs=1M seek=63 count=2
ln sparse link; ln -s sparse symlink; chown 1000 "file 1"; chmod 600 "file 2"; rm "file 3"
mfsmakesnapshot single snapshot; echo more >>snapshot/1
find . -type f -exec touch -t 202001010000 {} +`

func beginMigration(t *testing.T, release, major string, loseChunk bool, promise string) *migration {
	t.Helper()
	onlyNative(t)
	t.Parallel()

	s, kept := newScenario(t, promise), t.TempDir()
	m := &migration{scenario: s, stock: s.newStock(release), original: kept + "/mfs [old]", running: kept + "/running", stale: kept + "/stale"}
	master := m.stock.Machines[0]

	s.startStock(m.stock)
	require.Contains(s, s.script(master, "mfsmaster -v"), "version: "+major+".")
	s.script(master, fillScript)
	m.tree = s.describeTree(master, stockMount+"/old")
	require.Contains(s, m.tree, "  ./snapshot/30\n")

	if loseChunk {
		for _, node := range m.stock.Machines {
			s.script(node, "find /tmp/disk -name 'chunk_0000000000000001_*' -delete")
		}
	}

	s.stopStock(m.stock)

	_, err := master.OnDisk(s.ctx, "system", fmt.Sprintf("cp -a lib/mfs '%s'; cp -a lib/running lib/stale '%s'", m.original, kept))
	s.must(err)

	c, err := lab.New(s.ctx, lab.Options{
		Dir: suite.cluster.Dir + "-import" + major, Image: suite.cluster.Image, Seed: suite.seed, Progress: os.Stdout, DiskFaults: true,
		Edit: func(file *gen.ClusterFile) {
			file.Metadata.AwaitRestore = true
			for _, node := range file.Nodes {
				node.Chunks[0].Import = true
			}
		},
	})
	s.must(err)

	s.cluster = c
	s.swapChunkDisks(m.stock)
	s.powerOn(c.Machines...)

	return m
}

// planImport waits until the new cluster awaits an import, and returns the plan of a dry run.
func (s *scenario) planImport(source string) *antlerv1.ImportPlan {
	s.Helper()
	s.must(s.cluster.AwaitProblem(s.ctx, "NOT_SERVING", lab.AnyNode, "metadata.awaitRestore"))

	var plan antlerv1.ImportPlan

	s.runJSON(&plan, "metadata", "import", source)

	return &plan
}

func importArgs(plan *antlerv1.ImportPlan, source string) []string {
	return []string{"metadata", "import", source, "--confirm", plan.GetId(), "--reason", "a test"}
}

func (s *scenario) confirmImport(plan *antlerv1.ImportPlan, source string, flags ...string) {
	require.NotZero(s, plan.GetChunks())

	var done antlerv1.Progress

	s.runJSON(&done, append(importArgs(plan, source), flags...)...)
	require.True(s, done.GetDone())
	s.result.Figures["chunks"], s.result.Figures["import_ms"] = plan.GetChunks(), done.GetElapsed().AsDuration().Milliseconds()

	s.awaitHealthy()
	s.must(setProfile(s.ctx, s.cluster))
	s.marks, s.active = s.cluster.Marks(), s.awaitActive()
}

func (s *scenario) expectImportError(reason reasons.Reason, args ...string) {
	s.Helper()

	err := s.cli().RunJSON(s.ctx, new(any), args...)
	require.Equal(s, string(reason), lab.ErrorReason(err), "%v: %v", args, err)
}

// expectStale checks that the chunks show the metadata in dir to be stale, and that it is neither imported nor restored.
func (s *scenario) expectStale(dir string) *antlerv1.ImportPlan {
	plan := s.planImport(dir)
	require.True(s, slices.ContainsFunc(plan.GetStores(), func(store *antlerv1.ImportStore) bool { return store.GetNewer() > 0 }), plan)

	s.expectImportError(reasons.ImportLoses, importArgs(plan, dir)...)
	s.expectImportError(reasons.BadField, "metadata", "restore", plan.GetSource(), "--lose-after", fmt.Sprint(plan.GetVersion()), "--reason", "a test")

	return plan
}

func (m *migration) checkRefusals() {
	stale := m.expectStale(m.stale)
	fmt.Print(m.expectOutput("the metadata is stale", "metadata", "import", m.stale))
	m.expectImportError(reasons.OtherPlan, importArgs(stale, m.original)...)

	foreign := filepath.Join(m.TempDir(), "foreign")

	_, err := suite.cluster.CLI(root+"bin/antlerctl").Run(m.ctx, "metadata", "backup", foreign)
	m.must(err)
	m.expectImportError(reasons.ForeignMetadata, "metadata", "import", foreign, "-n", "n3")

	for _, node := range m.cluster.Machines {
		require.Contains(m, m.script(node, "grep "+constants.ChunksDir+" /proc/mounts"), " ro,")
		require.Empty(m, m.script(node, fmt.Sprintf("find %s/0 -user %d", constants.ChunksDir, constants.MFSUser)))
	}
}

// interruptImport cuts the power of the first active node as soon as it serves, and brings it back after the failover.
func (m *migration) interruptImport(plan *antlerv1.ImportPlan) {
	cmd := m.cli().Command(m.ctx, importArgs(plan, m.original)...)
	m.must(cmd.Start())

	m.active = m.awaitActive()
	m.powerCut(m.active)
	m.awaitSuccessor()
	m.powerOn(m.active)

	_ = cmd.Process.Signal(os.Interrupt) // it may already have lost its connection
	m.cluster.Logf("the first import command ended with: %v", cmd.Wait())
}

func (m *migration) checkImported() {
	const old = lab.MountPath + "/old"

	require.Equal(m, m.tree, m.describeTree(m.active, old))
	m.expectOutput("/backup-import-", "metadata", "sources")
	m.expectImportError(reasons.HasFileSystem, "metadata", "import", m.original)

	m.eventually(func() error {
		status := m.expectOutput("", "get", "moosefs", "-n", m.active.Name, "-o", "yaml")
		if strings.Contains(status, ":19422") || !strings.Contains(status, "defaultsSet: true") {
			return fmt.Errorf("the master has an old chunkserver, or lacks the storage defaults: %s", status)
		}

		return nil
	})

	// Change chunks that the old chunkservers wrote. A mount reports the time of a write a second later, so set it.
	m.script(m.active, "for file in "+old+`/file*; do echo more >>"$file"; touch -t 202101010000 "$file"; done`)

	var err error

	m.volume, err = m.cluster.CreateVolume(m.ctx, m.active, "lab", 1<<30)
	m.must(err)

	m.tree = m.describeTree(m.cluster.Machine(m.cluster.Others(m.active)[0]), old)
	m.checkFailoverAfterImport()
	m.powerOn(m.active)
	m.awaitHealthy()
	require.Equal(m, m.tree, m.describeTree(m.active, old))

	for _, node := range m.cluster.Machines {
		require.Contains(m, m.script(node, "grep "+constants.ChunksDir+" /proc/mounts"), " rw,sync,")
	}
}

func (s *scenario) checkFailoverAfterImport() {
	s.startWorkload(s.cluster.Machine(s.cluster.Others(s.active)[0]))
	s.awaitService(s.powerCut(s.active), gapPowerCut)
	s.awaitSuccessor()
	s.checkNoLoss()
}

// checkWayBack gives a backup and the disks to the stock installation, which must then have the old and the new files.
func (m *migration) checkWayBack() {
	backup, master := filepath.Join(m.TempDir(), "back"), m.stock.Machines[0]
	written := m.describeTree(m.active, m.volume)

	m.expectOutput("", "metadata", "backup", backup)
	m.cutAllPower()
	m.swapChunkDisks(m.stock)

	_, err := master.OnDisk(m.ctx, "system", fmt.Sprintf("rm -r lib/mfs; cp -a '%s' lib/mfs", backup))
	m.must(err)

	m.startStock(m.stock)
	require.Equal(m, m.tree, m.describeTree(master, stockMount+"/old"))
	require.Equal(m, written, m.describeTree(master, stockMount+strings.TrimPrefix(m.volume, lab.MountPath)))
}
