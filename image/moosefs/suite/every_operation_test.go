//go:build packages

package suite

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"antler/image/moosefs/testcluster"
)

// fileStepRepeats is how often a round repeats each step that needs no tool.
const fileStepRepeats = 12

// everyOperation is a seeded random workload that causes every changelog operation that a client can cause.
type everyOperation struct {
	tb          testing.TB
	c           *testcluster.Cluster
	random      *rand.Rand
	chunkserver *testcluster.Process
	mount       testcluster.Mount

	names       int
	dirs, files []string
}

func newEveryOperation(tb testing.TB, c *testcluster.Cluster, seed uint64) *everyOperation {
	w := &everyOperation{tb: tb, c: c, random: rand.New(rand.NewPCG(seed, 0)), chunkserver: c.Chunkserver(testcluster.Options{})}
	c.AwaitChunkservers(1)
	w.mount = c.Mount(testcluster.Options{})
	w.dirs = []string{w.mount.Dir}
	w.create()
	return w
}

// round runs every step in random order.
func (w *everyOperation) round() {
	steps := slices.Concat(
		slices.Repeat([]func(){w.mkdir, w.create, w.create, w.write, w.link, w.rename, w.unlink, w.setAttributes, w.lock}, fileStepRepeats),
		[]func(){w.snapshot, w.configure, w.storageClasses, w.trash, w.sessions, w.abandonWrite},
	)
	w.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	for _, step := range steps {
		step()
	}
}

// finish runs the steps that cannot be repeated, and ends the clients. It writes to an archived file, and repairs one
// whose chunkserver is lost.
func (w *everyOperation) finish() {
	archived, lost := w.newFile(), w.newFile()
	w.c.Tool("mfssetsclass", "EC4+1", archived)
	w.c.Tool("mfssetarchive", archived)
	w.withSession(func(s *rawSession) { s.call(rawWriteChunk, w.inode(archived), uint32(0), uint8(0)) })

	w.chunkserver.Kill()
	testcluster.Await(w.tb, "the file to be repaired", func() bool {
		return strings.Contains(strings.Join(strings.Fields(w.c.Tool("mfsfilerepair", "-d", lost)), " "), "erased: 1")
	})
	w.mount.Kill()
}

func (w *everyOperation) must(err error) {
	w.tb.Helper()
	require.NoError(w.tb, err)
}

// newName returns an unused name. Some contain characters that a changelog has to escape.
func (w *everyOperation) newName() string {
	w.names++
	return fmt.Sprint(pick(w.random, []string{"plain", "a,b", "(%)", "new\nline", "ż ü", "@1.2.3"}), w.names)
}

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

func (w *everyOperation) newPath() string { return filepath.Join(pick(w.random, w.dirs), w.newName()) }
func (w *everyOperation) anyFile() string { return pick(w.random, w.files) }

// newFile creates a file with one chunk, which no other step touches.
func (w *everyOperation) newFile() string {
	path := w.newPath()
	w.must(os.WriteFile(path, make([]byte, 1+w.random.IntN(5000)), 0o644))
	return path
}

func (w *everyOperation) inode(path string) uint32 {
	var stat unix.Stat_t
	w.must(unix.Stat(path, &stat))
	return uint32(stat.Ino)
}

func (w *everyOperation) withSession(use func(*rawSession)) {
	s := newRawSession(w.tb, w.c, "workload", 0)
	defer s.conn.Close()
	use(s)
}

func (w *everyOperation) mkdir() {
	dir := w.newPath()
	w.must(os.Mkdir(dir, 0o755))
	w.must(os.Chtimes(dir, time.Unix(1, 0), time.Unix(2, 0)))
	_, err := os.ReadDir(dir)
	w.must(err)
	w.dirs = append(w.dirs, dir)
}

func (w *everyOperation) create() {
	w.files = append(w.files, w.newFile())
	w.must(unix.Mknod(w.newPath(), pick(w.random, []uint32{unix.S_IFIFO, unix.S_IFCHR, unix.S_IFSOCK})|0o600, 7))
}

func (w *everyOperation) write() {
	file, err := os.OpenFile(w.anyFile(), os.O_WRONLY, 0)
	w.must(err)
	_, err = file.WriteAt([]byte("data"), 10000+w.random.Int64N(10000))
	w.must(err)
	w.must(file.Sync())
	w.must(file.Truncate(1 + w.random.Int64N(10000)))
	w.must(file.Close())
}

func (w *everyOperation) link() {
	w.must(os.Link(w.anyFile(), w.newPath()))
	w.must(os.Symlink(w.newName(), w.newPath()))
}

func (w *everyOperation) rename() {
	i, to := w.random.IntN(len(w.files)), w.newPath()
	w.must(os.Rename(w.files[i], to))
	w.files[i] = to
}

func (w *everyOperation) unlink() {
	i := w.random.IntN(len(w.files))
	w.must(os.Remove(w.files[i]))
	w.files[i] = w.newFile()
}

func (w *everyOperation) setAttributes() {
	file := w.anyFile()
	w.must(os.Chmod(file, os.FileMode(w.random.IntN(0o1000))))
	w.must(os.Chown(file, w.random.IntN(5), w.random.IntN(5)))
	w.must(unix.Setxattr(file, "user."+w.newName(), make([]byte, w.random.IntN(20000)), 0))
}

func (w *everyOperation) lock() {
	file, err := os.OpenFile(w.anyFile(), os.O_RDWR, 0)
	w.must(err)
	w.must(unix.Flock(int(file.Fd()), pick(w.random, []int{unix.LOCK_SH, unix.LOCK_EX})))
	w.must(unix.FcntlFlock(file.Fd(), unix.F_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK, Start: w.random.Int64N(100), Len: 10}))
	w.must(file.Close())
}

func (w *everyOperation) snapshot() {
	copied := w.newPath()
	w.c.Tool("mfsmakesnapshot", w.newFile(), copied)
	w.c.Tool("mfsappendchunks", copied, w.newFile())
	w.files = append(w.files, copied)
}

func (w *everyOperation) configure() {
	dir := pick(w.random, w.dirs)
	w.c.Tool("mfssetquota", "-I", fmt.Sprint(100000+w.random.IntN(1000)), dir)
	w.c.Tool("mfssettrashretention", fmt.Sprint(25+w.random.IntN(100), "h"), w.newFile())
	w.c.Tool("mfsseteattr", "-f", "nodatacache", w.newFile())
	w.c.Tool("mfssetfacl", "-m", fmt.Sprint("u:", w.random.IntN(100), ":rw"), w.anyFile())
}

func (w *everyOperation) storageClasses() {
	admin := func(tool string, args ...string) { w.c.Tool(tool, append([]string{"-M", w.mount.Dir}, args...)...) }
	w.names++
	class := fmt.Sprint("class", w.names)
	admin("mfscreatesclass", "-K", "*", class)
	admin("mfsclonesclass", class, "clone")
	admin("mfsrenamesclass", "clone", "renamed")
	admin("mfsdeletesclass", "renamed")
	w.c.Tool("mfssetsclass", class, w.anyFile())
	admin("mfscreatepattern", "-n", "*"+fmt.Sprint(w.names%10), "-u", fmt.Sprint(w.names), "-c", class)
	admin("mfscreatepattern", "-n", "removed", "-c", class)
	admin("mfsdeletepattern", "-n", "removed")
}

func (w *everyOperation) trash() {
	trashed := func() uint32 {
		file := w.newFile()
		inode := w.inode(file)
		w.must(os.Remove(file))
		return inode
	}
	trash := newTrashSession(w.tb, w.c)
	defer trash.conn.Close()
	inode, name := trashed(), w.newName()
	trash.call(rawSetTrashPath, inode, uint32(len(name)), name)
	trash.call(rawUndelete, inode)
	trash.call(rawPurge, trashed())

	w.withSession(func(s *rawSession) {
		name := w.newName()
		s.call(rawTrashRecover, trashed(), rootInode, uint32(len(name)), name, uint16(0), uint32(0), uint32(1), uint32(0), uint8(0))
		s.call(rawTrashRemove, trashed(), uint32(0))
	})
}

// sessions takes a session through its whole life.
func (w *everyOperation) sessions() {
	const windowsAttributes = uint8(1)
	first, inode := newRawSession(w.tb, w.c, "first", 0), w.inode(w.newFile())
	first.send(rawOpenFiles, inode)
	first.send(rawSetTimes, inode, uint32(time.Now().Unix()+100), uint32(time.Now().Unix()+100))
	first.send(rawOpenFiles)
	first.call(rawSetAttributes, inode, uint32(0), windowsAttributes, uint8(w.random.IntN(4)))
	first.hangUp()

	newRawSession(w.tb, w.c, "second", first.id).hangUp()
	ended, err := w.c.Client().EndSession(w.tb.Context(), first.id)
	w.must(err)
	require.True(w.tb, ended)
}

// abandonWrite disconnects a client while the master waits for its new chunk.
func (w *everyOperation) abandonWrite() {
	s, inode := newRawSession(w.tb, w.c, "abandoning", 0), w.inode(w.newFile())
	w.chunkserver.Signal(syscall.SIGSTOP)
	s.send(rawWriteChunk, uint32(1), inode, uint32(1), uint8(0))
	s.hangUp()
	w.chunkserver.Signal(syscall.SIGCONT)
}
