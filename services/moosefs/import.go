package moosefs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"antler/api/config"
	"antler/api/constants"
	"antler/services/host/command"
	"antler/services/mfs/chunks"
)

// importFlags are the mount flags of an imported device.
const importFlags = unix.MS_NOATIME | unix.MS_NODEV | unix.MS_NOSUID | unix.MS_NOEXEC

var errAwaitsImport = errors.New("it stays unchanged until its metadata is imported: run `antlerctl metadata import`")

// prepareImported prepares a store that another MooseFS installation has filled. It never formats or moves anything.
// Until this cluster has the metadata that the chunks belong to, the store is read-only and not ready.
func (h HostStores) prepareImported(ctx context.Context, index int, configured config.ChunkStore, durable bool) (store Store, err error) {
	store = Store{Index: index, Device: configured.Device}

	if store.Device != "" {
		if store.Point, err = h.mountReadOnly(ctx, index, store.Device); err != nil {
			return Store{}, err
		}
	}

	if store.Path, err = chunks.Find(store.Point + configured.Path); err != nil {
		return Store{}, errors.Join(fmt.Errorf("import chunk store %s: %w", configured.Location(), err), h.Release(store))
	}

	if err = h.adopt(ctx, store, durable); err != nil {
		return Store{}, fmt.Errorf("import chunk store %s: %w", configured.Location(), err)
	}

	return store, nil
}

// ImportedDir returns the directory with the chunks of an imported store, which need not be ready.
func (h HostStores) ImportedDir(configured config.ChunkStore) (string, error) {
	if configured.Device == "" {
		return chunks.Find(configured.Path)
	}

	point, mounted, err := h.mountPoint(0, configured.Device)
	if !mounted {
		return "", errors.Join(errors.New("it is not mounted"), err)
	}

	return chunks.Find(point)
}

// adopt makes the store usable by the chunkserver, if it belongs to this cluster. It can be repeated after a power cut.
func (h HostStores) adopt(ctx context.Context, store Store, durable bool) error {
	if !h.isAdopted(store.Path) {
		if err := h.checkServed(ctx, store.Path); err != nil {
			return err
		}

		// A synchronous mount would flush once for each file.
		if err := h.mountWritable(ctx, store, 0); err != nil {
			return err
		}

		if err := h.takeOwnership(ctx, store.Path); err != nil {
			return err
		}
	}

	switch {
	case !durable:
		return h.mountWritable(ctx, store, 0)
	case store.Device == "":
		return setSync(store.Path)
	default:
		return h.mountWritable(ctx, store, unix.MS_SYNCHRONOUS)
	}
}

// isAdopted reports whether takeOwnership has finished, and the store has not been given back since.
func (h HostStores) isAdopted(dir string) bool {
	var stat unix.Stat_t

	return h.checkOwner(dir, dir) == nil && unix.Stat(filepath.Join(dir, ownerFile), &stat) == nil && stat.Uid == constants.MFSUser
}

// checkNotImported rejects a device that is still mounted as an imported store. With chunks in its root, it has the
// owner file where a formatted store has it, and would pass for an empty one.
func checkNotImported(device, point string) error {
	id, err := chunks.MetadataID(point)
	if id != 0 {
		return fmt.Errorf("chunk store %s is refused: it holds imported chunks; set `import: true` again", device)
	}

	return err
}

// checkServed returns an error unless the chunks belong to the cluster's file system.
func (h HostStores) checkServed(ctx context.Context, dir string) error {
	id, err := chunks.MetadataID(dir)

	switch served := h.ServedID(ctx); {
	case err != nil:
		return err
	case served == 0:
		return errAwaitsImport
	case served != id:
		return fmt.Errorf("its chunks belong to another file system (%016X; this cluster has %016X): remove it from node.chunks", id, served)
	}

	return nil
}

// takeOwnership gives the chunkserver's files to the MooseFS user, and then records that. Other files keep their owner.
func (h HostStores) takeOwnership(ctx context.Context, dir string) error {
	subfolders, err := chunks.Subfolders(dir)
	if err != nil {
		return err
	}

	for _, subfolder := range subfolders {
		if err := errors.Join(ctx.Err(), chownEntries(subfolder)); err != nil {
			return err
		}
	}

	marker := filepath.Join(dir, ownerFile)

	err = errors.Join(chownEntries(dir, ".metaid", ".lock", ".chunkdb", ".tmp_chunkdb"), os.RemoveAll(marker), syncFileSystem(dir))
	if err != nil {
		return err
	}

	return errors.Join(os.WriteFile(marker, []byte(h.Cluster+"\n"), 0o644), chownEntries(dir, ownerFile), syncFileSystem(dir))
}

// chownEntries gives a directory to the MooseFS user, with the named entries or, without names, all of them.
func chownEntries(dir string, names ...string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	for _, entry := range entries {
		if len(names) > 0 && !slices.Contains(names, entry.Name()) {
			continue
		}

		if err := os.Lchown(filepath.Join(dir, entry.Name()), constants.MFSUser, constants.MFSUser); err != nil {
			return err
		}
	}

	return ensureMFSDirectory(dir)
}

// mountReadOnly returns the device's mount point. It mounts the device unless that is already mounted.
func (h HostStores) mountReadOnly(ctx context.Context, index int, device string) (string, error) {
	point, mounted, err := h.mountPoint(index, device)
	if err != nil || mounted {
		return point, err
	}

	if err = h.mountImported(ctx, device, point, unix.MS_RDONLY); err != nil {
		return "", fmt.Errorf("import chunk store %s: %w", device, err)
	}

	return point, nil
}

// mountWritable mounts the store's device again, unless it is writable and has the flags. A remount would not do: XFS
// makes directory changes synchronous only if the first mount asks for it (xfs_init_fs_context in Linux).
func (h HostStores) mountWritable(ctx context.Context, store Store, flags uintptr) error {
	if store.Device == "" {
		return nil
	}

	var stat unix.Statfs_t

	// These two ST_ flags equal their MS_ flags.
	if unix.Statfs(store.Point, &stat) == nil && uintptr(stat.Flags&(unix.ST_RDONLY|unix.ST_SYNCHRONOUS)) == flags {
		return nil
	}

	if err := detach(store.Point); err != nil {
		return err
	}

	return h.mountImported(ctx, store.Device, store.Point, flags)
}

// mountImported mounts an unused device. It checks an ext4 file system before it makes that writable.
func (h HostStores) mountImported(ctx context.Context, device, point string, flags uintptr) error {
	kind, err := h.importedType(ctx, device)
	if err != nil {
		return err
	}

	options := ""

	if kind == "ext4" && flags&unix.MS_RDONLY == 0 {
		options = "errors=remount-ro"

		// Exit code 1 means repaired.
		_, err = h.Runner.Run(ctx, "e2fsck", "-p", device)
		if exit := new(command.Error); err != nil && (!errors.As(err, &exit) || exit.Code != 1) {
			return fmt.Errorf("check its file system: %w (run e2fsck manually)", err)
		}
	}

	if err = errors.Join(os.MkdirAll(point, 0o755), unix.Mount(device, point, kind, importFlags|flags, options)); err != nil {
		return fmt.Errorf("mount its %s file system: %w", kind, err)
	}

	return nil
}

// importedType returns the type of the file system on an unused device.
func (h HostStores) importedType(ctx context.Context, device string) (string, error) {
	if _, err := h.Device.Size(device); err != nil {
		return "", err
	}

	found, err := h.signatures(ctx, device)
	if err != nil {
		return "", err
	}

	if len(found) == 0 {
		return "", errors.New("it has no file system: check the device; for a new disk, remove `import`")
	}

	for _, s := range found {
		if s.Type != found[0].Type || s.Type != "ext4" && s.Type != "xfs" {
			return "", fmt.Errorf("it holds %s: name a disk or partition that has only an ext4 or XFS file system", s.Type)
		}
	}

	return found[0].Type, nil
}
