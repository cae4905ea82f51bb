package csidriver

import (
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"antler/services/volume"
)

// fakeTools emulates the MooseFS tools on a plain directory. It knows the built-in storage classes and those created
// with EnsureClass.
type fakeTools struct {
	classes sync.Map
	// quotas is keyed by the directory's inode number.
	quotas sync.Map
}

func (f *fakeTools) EnsureClass(_ context.Context, _ *os.File, class string, _ int) error {
	f.classes.Store(class, true)

	return nil
}

func (f *fakeTools) SetClass(_ context.Context, _ *os.File, class string, _ bool) error {
	if _, exists := f.classes.Load(class); !exists && class != "2CP" && class != "3CP" {
		return volume.ErrInvalid
	}

	return nil
}

func (*fakeTools) SetTrashTime(context.Context, *os.File, time.Duration, bool) error { return nil }

// quotaKey returns the inode number, because a volume's directory is renamed when creation completes.
func quotaKey(dir *os.File) any {
	var st unix.Stat_t

	_ = unix.Fstat(int(dir.Fd()), &st)

	return st.Ino
}

func (f *fakeTools) SetQuota(_ context.Context, dir *os.File, bytes, inodes uint64) error {
	q := volume.Quota{Limit: bytes, InodeLimit: inodes}
	if have, set := f.quotas.Load(quotaKey(dir)); set && inodes == 0 {
		q.InodeLimit = have.(volume.Quota).InodeLimit
	}

	f.quotas.Store(quotaKey(dir), q)

	return nil
}

func (f *fakeTools) Quotas(_ context.Context, dirs []*os.File) ([]volume.Quota, error) {
	quotas := make([]volume.Quota, len(dirs))

	for i, d := range dirs {
		if limit, set := f.quotas.Load(quotaKey(d)); set {
			quotas[i], _ = limit.(volume.Quota)
		}

		entries, err := os.ReadDir(d.Name())
		if err != nil {
			return nil, err
		}

		quotas[i].UsedInodes = uint64(len(entries))

		for _, e := range entries {
			if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
				quotas[i].Used += uint64(info.Size())
			}
		}
	}

	return quotas, nil
}

func (*fakeTools) Snapshot(_ context.Context, from, to *os.File, name string) error {
	return os.CopyFS(filepath.Join(to.Name(), name), os.DirFS(filepath.Join(from.Name(), name)))
}

// RemoveSnapshot leaves the files to the caller's fallback.
func (*fakeTools) RemoveSnapshot(context.Context, *os.File, string) error { return nil }

// fakeMounter records bind mounts in a list. It creates and removes directories like the real Mounter.
type fakeMounter struct {
	root       string
	mu         sync.Mutex
	mounts     []Mount
	attributes map[string]uint64
	// fail is the error that Bind and Unmount return.
	fail error
}

func (f *fakeMounter) Bind(_ context.Context, source *os.File, target string, attributes uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.fail != nil {
		return f.fail
	}

	if err := os.Mkdir(target, 0o750); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}

	path, own := strings.CutPrefix(source.Name(), perVolumePrefix)
	f.mounts = append(f.mounts, Mount{Path: target, Root: strings.TrimPrefix(path, f.root), PerVolume: own, ReadOnly: attributes&unix.MOUNT_ATTR_RDONLY != 0})
	f.attributes[target] = attributes

	return nil
}

func (f *fakeMounter) Unmount(_ context.Context, target string) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.fail != nil {
		return f.fail
	}

	var left []Mount

	for _, m := range f.mounts {
		if m.Path != target {
			left = append(left, m)
		}
	}

	f.mounts = left

	return nil
}

func (*fakeMounter) Remove(_ context.Context, target string) error {
	if err := os.Remove(target); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}

	return nil
}

func (f *fakeMounter) List() ([]Mount, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	return append([]Mount(nil), f.mounts...), nil
}

// perVolumePrefix marks the name of a root directory that fakeVolumeMounts opened.
const perVolumePrefix = "own:"

// fakeVolumeMounts emulates per-volume mounts by opening the volume's directory.
type fakeVolumeMounts struct {
	root string
	mu   sync.Mutex
	// options holds the options of each mount, keyed by name:id.
	options map[string][]string
	// ensure, open and remove are the errors that the corresponding methods return.
	ensure, open, remove error
}

func (f *fakeVolumeMounts) Ensure(_ context.Context, name, id string, options []string) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.ensure == nil {
		f.options[name+":"+id] = options
	}

	return f.ensure
}

func (f *fakeVolumeMounts) Open(_ context.Context, name, id string) (*os.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.open != nil {
		return nil, f.open
	}

	if _, ok := f.options[name+":"+id]; !ok {
		return nil, volume.ErrUnavailable
	}

	path := filepath.Join(f.root, volume.PathOf(name))

	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}

	return os.NewFile(uintptr(fd), perVolumePrefix+path), nil
}

func (f *fakeVolumeMounts) Remove(_ context.Context, id string) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.remove == nil {
		maps.DeleteFunc(f.options, func(key string, _ []string) bool { return strings.HasSuffix(key, ":"+id) })
	}

	return f.remove
}

// fixture runs the driver on a plain directory in place of MooseFS, with an active node and a second member.
type fixture struct {
	store      *volume.Store
	controller *ControllerServer
	// n1 and n2 are the node services of two nodes.
	n1, n2  *NodeServer
	mounter *fakeMounter
	root    string
	// verifyErr is the result of the mount check, and leaseErr the result of the lease check.
	verifyErr, leaseErr error
	mu                  sync.Mutex
}

func newFixture(t *testing.T) *fixture {
	t.Helper()

	fx := &fixture{root: t.TempDir()}

	if err := unix.Setxattr(fx.root, "user.antler.test", []byte("x"), 0); errors.Is(err, unix.ENOTSUP) {
		t.Skip("the temporary directory's file system does not support user extended attributes")
	}

	fx.store = volume.New(volume.Options{
		Mount: fx.root, Cluster: "cluster-1", Tools: &fakeTools{}, Defaults: volume.Defaults{Copies: 2, TrashTime: time.Hour},
		Verify: func(*os.File) error { fx.mu.Lock(); defer fx.mu.Unlock(); return fx.verifyErr }, Now: time.Now, NewID: uuid.NewString,
	})
	require.NoError(t, fx.store.Prepare(t.Context()))

	fx.controller = &ControllerServer{
		Volumes: fx.store, Cluster: "cluster-1", Nodes: []string{"n1", "n2"}, DefaultCopies: 2,
		CheckLease: func() error { fx.mu.Lock(); defer fx.mu.Unlock(); return fx.leaseErr },
	}
	fx.n1, fx.mounter = fx.node(t, "n1")
	fx.n2, _ = fx.node(t, "n2")

	return fx
}

func (fx *fixture) node(t *testing.T, name string) (*NodeServer, *fakeMounter) {
	mounter := &fakeMounter{root: fx.root, attributes: map[string]uint64{}}

	return &NodeServer{
		Name: name, Cluster: "cluster-1", KubeletDir: t.TempDir(), Reader: fx.store, Mounter: mounter, Attacher: fx.controller,
		VolumeMounts: &fakeVolumeMounts{root: fx.root, options: map[string][]string{}},
	}, mounter
}

// serve starts the driver of n1 on a socket and returns its address.
func (fx *fixture) serve(t *testing.T) string {
	t.Helper()

	// Socket paths have a length limit.
	dir, err := os.MkdirTemp("", "csi")
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })

	listener, err := net.Listen("unix", filepath.Join(dir, "csi.sock"))
	require.NoError(t, err)

	server := grpc.NewServer()
	csi.RegisterIdentityServer(server, &IdentityServer{Version: "test"})
	csi.RegisterControllerServer(server, fx.controller)
	csi.RegisterGroupControllerServer(server, &GroupControllerServer{Server: fx.controller})
	csi.RegisterNodeServer(server, fx.n1)

	go func() { _ = server.Serve(listener) }()

	t.Cleanup(server.Stop)

	return "unix://" + listener.Addr().String()
}

func dial(t *testing.T, address string) *grpc.ClientConn {
	t.Helper()

	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })

	return conn
}

func capability(mode csi.VolumeCapability_AccessMode_Mode, flags ...string) *csi.VolumeCapability {
	return &csi.VolumeCapability{
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{MountFlags: flags}},
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: mode},
	}
}

const (
	rwx  = csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER
	rwo  = csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER
	rwop = csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER
	rox  = csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY
)

// create creates a 1 GiB volume and returns its handle.
func (fx *fixture) create(t *testing.T, name string, parameters map[string]string) string {
	t.Helper()

	created, err := fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
		Name: name, VolumeCapabilities: []*csi.VolumeCapability{capability(rwx)}, Parameters: parameters,
	})
	require.NoError(t, err)

	return created.GetVolume().GetVolumeId()
}
