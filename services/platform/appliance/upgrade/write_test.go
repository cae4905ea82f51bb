package upgrade

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/layout"
	"antler/image/slots"
	"antler/image/verity"
)

// release is a test image with recognizable content.
type release struct {
	root, kernel, initrd []byte
	hash                 verity.Root
}

func newRelease(t *testing.T, name byte, blocks int) release {
	t.Helper()

	data := bytes.Repeat([]byte{name}, blocks*verity.Block)
	hash, tree, err := verity.Tree(bytes.NewReader(data))
	require.NoError(t, err)

	return release{root: append(data, tree...), kernel: bytes.Repeat([]byte{name}, 5000), initrd: bytes.Repeat([]byte{name}, 700), hash: hash}
}

func (r release) image() Image {
	kernel, initrd := sha256.Sum256(r.kernel), sha256.Sum256(r.initrd)

	return Image{
		Arguments: "quiet " + r.hash.Argument(),
		RootSize:  int64(len(r.root)), KernelSize: int64(len(r.kernel)), InitrdSize: int64(len(r.initrd)),
		KernelSHA256: kernel[:], InitrdSHA256: initrd[:],
	}
}

func (r release) data() io.Reader {
	return io.MultiReader(bytes.NewReader(r.root), bytes.NewReader(r.kernel), bytes.NewReader(r.initrd))
}

// fakeDevice is a boot device backed by a directory and two files.
type fakeDevice struct {
	HostBootDevice
	dir string
}

// memoryDir returns a directory on tmpfs if possible, because every upgrade step syncs.
func memoryDir(t *testing.T) string {
	t.Helper()

	dir, err := os.MkdirTemp("/dev/shm", "antler-upgrade-")
	if err != nil {
		return t.TempDir()
	}

	t.Cleanup(func() { _ = os.RemoveAll(dir) })

	return dir
}

const slotSize = 4 << 20

func newFakeDevice(t *testing.T) fakeDevice {
	t.Helper()

	dir := memoryDir(t)
	boot := filepath.Join(dir, "boot")
	require.NoError(t, os.Mkdir(boot, 0o700))

	for _, slot := range []string{layout.SlotA, layout.SlotB} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "slot-"+slot), nil, 0o600))
		require.NoError(t, os.Truncate(filepath.Join(dir, "slot-"+slot), slotSize))
	}

	require.NoError(t, os.WriteFile(filepath.Join(boot, slots.StateFile), slots.State{Slot: layout.SlotA}.Bytes(), 0o600))

	return fakeDevice{dir: dir, HostBootDevice: HostBootDevice{
		WithBootPartition: func(_ bool, do func(string) error) error { return do(boot) },
		Device:            func(slot string) string { return filepath.Join(dir, "slot-"+slot) },
	}}
}

// install puts a release into a slot, as flashing does.
func (f fakeDevice) install(t *testing.T, slot string, r release) {
	t.Helper()

	require.NoError(t, os.MkdirAll(filepath.Join(f.dir, "boot", slot), 0o700))

	root, err := f.OpenRoot(slot)
	require.NoError(t, err)

	defer root.Close()

	_, err = root.WriteAt(r.root, 0)
	require.NoError(t, err)

	for name, content := range map[string][]byte{
		slots.Kernel: r.kernel, slots.Initrd: r.initrd, slots.EntryFile: slots.Entry(r.image().Arguments),
	} {
		require.NoError(t, f.Write(slot+"/"+name, bytes.NewReader(content)))
	}
}

// installed returns the name of the release in a slot, or "" if the slot is not bootable.
func (f fakeDevice) installed(slot string, releases map[string]release) string {
	get := func(name string) string {
		content, _ := os.ReadFile(filepath.Join(f.dir, "boot", slot, name))

		return string(content)
	}
	root, _ := os.ReadFile(f.Device(slot))

	for name, r := range releases {
		if get(slots.EntryFile) == string(slots.Entry(r.image().Arguments)) && get(slots.Kernel) == string(r.kernel) &&
			get(slots.Initrd) == string(r.initrd) && bytes.HasPrefix(root, r.root) {
			return name
		}
	}

	return ""
}

// hasEntry reports whether the boot loader would consider the slot.
func (f fakeDevice) hasEntry(slot string) bool {
	_, err := os.Stat(filepath.Join(f.dir, "boot", slot, slots.EntryFile))

	return err == nil
}

func (f fakeDevice) state(t *testing.T) slots.State {
	t.Helper()

	state, err := ReadState(f)
	require.NoError(t, err)

	return state
}

func noProgress(string, int64, int64) {}

// writeAndTry performs an upgrade without a restart check.
func writeAndTry(device BootDevice, boot slots.BootInfo, image Image, data io.Reader, progress Progress) (string, error) {
	slot, err := Write(context.Background(), device, boot, image, data, progress)
	if err != nil {
		return slot, err
	}

	return slot, ScheduleTrial(device, boot.Slot)
}

func TestWriteFillsInactiveSlot(t *testing.T) {
	device, old, next := newFakeDevice(t), newRelease(t, 'o', 20), newRelease(t, 'n', 300)
	device.install(t, layout.SlotA, old)

	steps := map[string]int64{}

	slot, err := writeAndTry(device, bootedFrom(layout.SlotA), next.image(), next.data(), func(step string, done, total int64) {
		require.GreaterOrEqual(t, done, steps[step])
		require.LessOrEqual(t, done, total)
		steps[step] = done
	})
	require.NoError(t, err)
	require.Equal(t, layout.SlotB, slot)
	require.Equal(t, slots.State{Slot: layout.SlotA, Try: layout.SlotB}, device.state(t))
	require.Equal(t, map[string]int64{Writing: next.image().total(), Verifying: int64(len(next.root))}, steps)

	releases := map[string]release{"old": old, "next": next}
	require.Equal(t, "old", device.installed(layout.SlotA, releases))
	require.Equal(t, "next", device.installed(layout.SlotB, releases))

	require.NoError(t, Commit(device, layout.SlotB))
	require.Equal(t, slots.State{Slot: layout.SlotB}, device.state(t))

	back, err := writeAndTry(device, bootedFrom(layout.SlotB), old.image(), old.data(), noProgress)
	require.NoError(t, err)
	require.Equal(t, layout.SlotA, back, "the slots must alternate")
}

// bootedFrom describes a normal boot from the slot.
func bootedFrom(slot string) slots.BootInfo { return slots.BootInfo{Slot: slot, Loader: true} }

func TestWriteReplacesUnbootableDefaultSlot(t *testing.T) {
	device, old, next := newFakeDevice(t), newRelease(t, 'o', 20), newRelease(t, 'n', 30)
	device.install(t, layout.SlotB, old)

	slot, err := writeAndTry(device, bootedFrom(layout.SlotB), next.image(), next.data(), noProgress)
	require.NoError(t, err)
	require.Equal(t, layout.SlotA, slot)
	require.Equal(t, slots.State{Slot: layout.SlotB, Try: layout.SlotA}, device.state(t), "the running slot must become the default")
}

func TestWriteRejectsInvalidRequestBeforeWriting(t *testing.T) {
	next := newRelease(t, 'n', 20)

	for name, tc := range map[string]struct {
		boot slots.BootInfo
		edit func(*Image)
		want string
	}{
		"during a trial boot":      {slots.BootInfo{Slot: layout.SlotB, Trial: true}, func(*Image) {}, "a trial boot is in progress"},
		"arguments without a hash": {bootedFrom(layout.SlotA), func(s *Image) { s.Arguments = "quiet" }, "antler.root= is missing"},
		"two lines of arguments":   {bootedFrom(layout.SlotA), func(s *Image) { s.Arguments += "\nslot=b" }, "expected a single line"},
		"truncated root":           {bootedFrom(layout.SlotA), func(s *Image) { s.RootSize -= verity.Block }, "its hash covers"},
		"another board":            {bootedFrom(layout.SlotA), func(s *Image) { s.Arguments += " antler.board=pi5" }, "is for board pi5 (antler-VERSION-arm64-pi5.img.xz), but this node runs the image for generic boards"},
		"no kernel":                {bootedFrom(layout.SlotA), func(s *Image) { s.KernelSize = 0 }, "empty or too large"},
		"oversized initrd":         {bootedFrom(layout.SlotA), func(s *Image) { s.InitrdSize = 1 << 40 }, "empty or too large"},
	} {
		t.Run(name, func(t *testing.T) {
			device, old := newFakeDevice(t), newRelease(t, 'o', 20)
			device.install(t, layout.SlotA, old)
			device.install(t, layout.SlotB, old)

			image := next.image()
			tc.edit(&image)

			_, err := Write(context.Background(), device, tc.boot, image, next.data(), noProgress)
			require.ErrorIs(t, err, ErrRefused)
			require.ErrorContains(t, err, tc.want)
			require.Equal(t, "old", device.installed(layout.SlotB, map[string]release{"old": old}))
		})
	}
}

func TestWriteDetectsCorruption(t *testing.T) {
	for name, corrupt := range map[string]func(*release){
		"root":      func(r *release) { r.root[5*verity.Block] ^= 1 },
		"tree":      func(r *release) { r.root[len(r.root)-1] ^= 1 },
		"kernel":    func(r *release) { r.kernel[7] ^= 1 },
		"initrd":    func(r *release) { r.initrd[7] ^= 1 },
		"truncated": func(r *release) { r.initrd = r.initrd[1:] },
	} {
		t.Run(name, func(t *testing.T) {
			device, old, next := newFakeDevice(t), newRelease(t, 'o', 20), newRelease(t, 'n', 30)
			device.install(t, layout.SlotA, old)

			image := next.image()
			corrupt(&next)

			_, err := Write(context.Background(), device, bootedFrom(layout.SlotA), image, next.data(), noProgress)
			require.ErrorContains(t, err, "slot b: write the")
			require.Equal(t, slots.State{Slot: layout.SlotA}, device.state(t), "no trial boot may be scheduled")
			require.False(t, device.hasEntry(layout.SlotB))
		})
	}
}

// powerCutDevice loses power in the middle of a step.
type powerCutDevice struct {
	fakeDevice
	left *int
}

var errCut = errors.New("power cut")

// cut reports whether the power fails during this step.
func (c powerCutDevice) cut() bool {
	*c.left--

	return *c.left < 0
}

// Write writes half of the file if the power fails.
func (c powerCutDevice) Write(name string, from io.Reader) error {
	if !c.cut() {
		return c.fakeDevice.Write(name, from)
	}

	content, err := io.ReadAll(from)
	if err != nil {
		return err
	}

	return errors.Join(c.fakeDevice.Write(name, bytes.NewReader(content[:len(content)/2])), errCut)
}

// Overwrite writes a single sector, so it is atomic.
func (c powerCutDevice) Overwrite(name string, content []byte) error {
	if len(content) != layout.Sector {
		return errors.New("not one sector")
	}

	if c.cut() {
		return errCut
	}

	return c.fakeDevice.Overwrite(name, content)
}

// Remove is atomic.
func (c powerCutDevice) Remove(name string) error {
	if c.cut() {
		return errCut
	}

	return c.fakeDevice.Remove(name)
}

// OpenRoot implements BootDevice.
func (c powerCutDevice) OpenRoot(slot string) (Root, error) {
	root, err := c.fakeDevice.OpenRoot(slot)

	return powerCutRoot{root, c}, err
}

type powerCutRoot struct {
	Root

	device powerCutDevice
}

// WriteAt writes half of the data if the power fails.
func (r powerCutRoot) WriteAt(p []byte, at int64) (int, error) {
	if !r.device.cut() {
		return r.Root.WriteAt(p, at)
	}

	n, err := r.Root.WriteAt(p[:len(p)/2], at)

	return n, errors.Join(err, errCut)
}

// Cuts the power at each write of an upgrade in turn, and checks what the boot loader finds on the following boots.
func TestPowerCutAtAnyStepLeavesNodeBootable(t *testing.T) {
	old, before, next := newRelease(t, 'o', 20), newRelease(t, 'b', 25), newRelease(t, 'n', 260)
	releases := map[string]release{"old": old, "before": before, "next": next}

	for _, state := range []slots.State{{Slot: layout.SlotA}, {Slot: layout.SlotA, Try: layout.SlotB}} {
		for steps, done := 0, false; !done; steps++ {
			device := newFakeDevice(t)
			device.install(t, layout.SlotA, old)
			device.install(t, layout.SlotB, before)
			require.NoError(t, device.Overwrite(slots.StateFile, state.Bytes()))

			left := steps
			_, err := writeAndTry(powerCutDevice{device, &left}, bootedFrom(layout.SlotA), next.image(), next.data(), noProgress)
			done = err == nil

			if !done {
				require.ErrorIs(t, err, errCut)
			}

			boots := requireBoots(t, device, releases, steps)
			require.Equal(t, "old", boots[1], "after %d steps: a trial boot must happen only once", steps)

			if done {
				require.Equal(t, "next", boots[0])
				require.Greater(t, steps, 6)
			}

			// A retry succeeds from any intermediate state.
			_, err = writeAndTry(device, bootedFrom(layout.SlotA), next.image(), next.data(), noProgress)
			require.NoError(t, err, "after %d steps", steps)
			require.Equal(t, "next", requireBoots(t, device, releases, steps)[0])
		}
	}
}

// requireBoots returns the releases that two consecutive boots without a commit would run.
func requireBoots(t *testing.T, device fakeDevice, releases map[string]release, steps int) []string {
	t.Helper()

	var found []string

	for range 2 {
		choice := slots.Choose(device.state(t))
		require.NoError(t, device.Overwrite(slots.StateFile, choice.Next.Bytes()))

		image := ""

		for _, slot := range choice.Order {
			if device.hasEntry(slot) {
				image = device.installed(slot, releases)
				require.NotEmpty(t, image, "after %d steps slot %s has an entry but is incomplete", steps, slot)

				break
			}
		}

		require.NotEmpty(t, image, "after %d steps no slot is bootable", steps)
		found = append(found, image)
	}

	return found
}

func TestInterruptedCommitKeepsState(t *testing.T) {
	device := newFakeDevice(t)
	left := 0
	require.ErrorIs(t, Commit(powerCutDevice{device, &left}, layout.SlotB), errCut)
	require.Equal(t, slots.State{Slot: layout.SlotA}, device.state(t))
}

func TestOverwriteRequiresExistingFileOfSameSize(t *testing.T) {
	device := newFakeDevice(t)
	require.ErrorContains(t, device.Overwrite("gone", []byte("x")), "reflash the boot device")
	require.ErrorContains(t, device.Overwrite(slots.StateFile, []byte("x")), "the file was edited")
	require.NoError(t, device.Remove("gone"))
	require.ErrorIs(t, device.Read("gone", nil), fs.ErrNotExist)
}
