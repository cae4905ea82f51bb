package moosefs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
	"antler/services/host/blockdev"
	"antler/services/host/command"
)

// chunkLabel is the ext4 label of a chunk store that antlerd formatted.
const chunkLabel = "antler-chunks"

// ownerFile, in the root of a chunk store, holds the cluster ID. It protects the chunks of another cluster, which this
// cluster's master would delete as unknown.
const ownerFile = "antler-cluster"

// Store is a chunk store that is ready for use.
type Store struct {
	Index int
	// Device is the store's block device. It is empty for a directory on another file system.
	Device string
	// Path is the host path of the chunkserver's directory.
	Path string
	// Point is where Device is mounted.
	Point string
	// FileSystem is the device number of the store's file system.
	FileSystem uint64
	// Drain is set while the store is being drained.
	Drain resources.DrainMode
	// ReplicaReserve is the free space, in bytes, that chunks must leave to the metadata replica. It is 0 unless the
	// replica is on the same file system.
	ReplicaReserve uint64
}

// StoreOptions are the settings that apply to all stores of a node.
type StoreOptions struct {
	// Durable makes writes to a store return only once they are on disk.
	Durable bool
	// Replica is the location of the node's metadata directory, if it has one.
	Replica config.ReplicaLocation
}

// Stores prepares the configured chunk stores.
type Stores interface {
	// Prepare returns a store that is ready for use, or an error that explains why it is not. It formats a device only
	// if the device is blank.
	Prepare(ctx context.Context, index int, store config.ChunkStore, options StoreOptions) (Store, error)
	// Check measures a prepared store. It may block on a hung disk.
	Check(store Store) (Usage, error)
	// Release undoes Prepare.
	Release(store Store) error
	// Retain releases the stores of an earlier antlerd that have failed or are no longer configured.
	Retain(configured []config.ChunkStore) error
}

// Runner runs external commands. command.Exec implements it.
type Runner interface {
	// Run returns the command's standard output. If the command fails, the error is a *command.Error.
	Run(ctx context.Context, command ...string) (string, error)
}

// Device inspects a block device, by the same rules as for the replica's device. blockdev.Host implements it.
type Device interface {
	// Size returns fs.ErrNotExist if the device is missing, EBUSY if it is in use, and a *blockdev.TakenError if it
	// belongs to something else.
	Size(path string) (int64, error)
	// Blank reports whether the first and last mebibyte are all zero.
	Blank(path string) (bool, error)
}

// HostStores prepares stores on this host.
type HostStores struct {
	Runner Runner
	Device Device
	// Cluster is the cluster's ID.
	Cluster string
	// ServedID returns the metadata ID of the cluster's file system, or 0 while none is known.
	ServedID func(context.Context) uint64
	// Root is where devices are mounted: Root/0, Root/1, ...
	Root string
}

// Prepare implements Stores.
func (h HostStores) Prepare(ctx context.Context, index int, configured config.ChunkStore, options StoreOptions) (store Store, err error) {
	switch {
	case configured.Import:
		store, err = h.prepareImported(ctx, index, configured, options.Durable)
	case configured.Device == "":
		store, err = h.preparePath(index, configured.Path, options.Durable)
	default:
		store, err = h.prepareDevice(ctx, index, configured.Device, options)
	}

	if err == nil {
		store.FileSystem = fileSystemOf(store.Path)
		store.ReplicaReserve, err = reserveFor(store, options.Replica)
	}

	return store, err
}

func (h HostStores) preparePath(index int, path string, durable bool) (Store, error) {
	err := ensureMFSDirectory(path)
	if err != nil {
		return Store{}, err
	}

	if durable {
		err = setSync(path)
		if err != nil {
			return Store{}, fmt.Errorf("make writes in %s durable: %w (use a dedicated disk, ext4 or xfs; or set storage.durability)", path, err)
		}
	}

	return Store{Index: index, Path: path}, nil
}

func (h HostStores) prepareDevice(ctx context.Context, index int, device string, options StoreOptions) (Store, error) {
	point, mounted, err := h.mountPoint(index, device)
	if err != nil {
		return Store{}, err
	}

	store := Store{Index: index, Device: device, Point: point, Path: filepath.Join(point, "chunks")}

	if !mounted {
		err = h.mountDevice(ctx, device, point)
		if err != nil {
			return Store{}, err
		}
	}

	err = errors.Join(h.checkOwner(device, point), checkNotImported(device, point))
	if err != nil {
		return Store{}, errors.Join(err, detach(point))
	}

	// A synchronous mount would also slow the replica down, which flushes its own writes in batches. On its disk, only
	// the directory of the chunks is synchronous.
	shared := device == options.Replica.Device

	_, err = h.preparePath(index, store.Path, options.Durable && shared)
	if err != nil {
		return Store{}, errors.Join(err, detach(point))
	}

	// Remount in any case: an earlier antlerd may have mounted the store with other settings.
	flags := uintptr(unix.MS_REMOUNT | unix.MS_NOATIME | unix.MS_NODEV | unix.MS_NOSUID | unix.MS_NOEXEC)
	if options.Durable && !shared {
		flags |= unix.MS_SYNCHRONOUS
	}

	err = unix.Mount("", point, "", flags, "")
	if err != nil {
		return Store{}, fmt.Errorf("set the mount options of %s at %s: %w", device, point, err)
	}

	return store, nil
}

// mountDevice checks the device and mounts it at point. A blank device is formatted first.
func (h HostStores) mountDevice(ctx context.Context, device, point string) error {
	blank, err := h.inspect(ctx, device, formattingFlag(point))
	if err != nil {
		return err
	}

	if blank {
		err = h.format(ctx, device, point)
	} else {
		err = removeFormattingFlag(point)
	}

	if err != nil {
		return err
	}

	// Exit code 0 means clean, and 1 means repaired.
	_, err = h.Runner.Run(ctx, "e2fsck", "-p", device)
	if exit := new(command.Error); err != nil && (!errors.As(err, &exit) || exit.Code != 1) {
		return fmt.Errorf("check the file system on %s: %w (run e2fsck manually; its chunks have copies on other nodes)", device, err)
	}

	err = os.MkdirAll(point, 0o755)
	if err != nil {
		return fmt.Errorf("create mount point: %w", err)
	}

	err = unix.Mount(device, point, "ext4", unix.MS_NOATIME|unix.MS_NODEV|unix.MS_NOSUID|unix.MS_NOEXEC, "errors=remount-ro")
	if err != nil {
		return fmt.Errorf("mount %s at %s: %w", device, point, err)
	}

	return nil
}

// formattingFlag returns the path of the flag that exists while a store is being formatted. mkfs writes the superblock
// last, so until then the device is neither blank nor recognizable as a chunk store.
func formattingFlag(point string) string { return point + ".formatting" }

// inspect returns true if the device needs formatting, and false if it is already a chunk store. For any other content
// it returns an error that describes the content.
func (h HostStores) inspect(ctx context.Context, device, flag string) (bool, error) {
	_, err := h.Device.Size(device)
	taken := new(blockdev.TakenError)

	switch {
	case errors.As(err, &taken):
		return false, fmt.Errorf("chunk store %s %s: set another device in node.chunks", device, taken.By)
	case errors.Is(err, fs.ErrNotExist):
		return false, fmt.Errorf("chunk store %s does not exist: connect the disk, or correct node.chunks in the configuration", device)
	case errors.Is(err, unix.EBUSY):
		return false, fmt.Errorf("chunk store %s is in use (mounted, or held by another device): unmount it, or configure another device", device)
	case err != nil:
		return false, fmt.Errorf("inspect chunk store %s: %w", device, err)
	}

	found, err := h.signatures(ctx, device)
	if err != nil {
		return false, err
	}

	if len(found) == 1 && found[0].Type == "ext4" && found[0].Label == chunkLabel {
		return false, nil
	}

	if len(found) > 0 {
		return false, fmt.Errorf("chunk store %s is refused: it holds %s (%q) at %s; if it has MooseFS chunks, set `import: true` (docs/operate/import.md); if that data is not needed, run `antlerctl disk wipe -n NODE %s`",
			device, found[0].Type, found[0].Label, found[0].Offset, device)
	}

	_, err = os.Stat(flag)
	if err == nil {
		return true, nil
	}

	blank, err := h.Device.Blank(device)
	if err != nil {
		return false, fmt.Errorf("read chunk store %s: %w", device, err)
	}

	if !blank {
		return false, fmt.Errorf("chunk store %s is refused: it holds data without a known signature; if that data is not needed, run `antlerctl disk wipe -n NODE %s`", device, device)
	}

	return true, nil
}

// signature is a signature that wipefs found on a device.
type signature struct {
	Type   string `json:"type"`
	Offset string `json:"offset"`
	Label  string `json:"label"`
}

// signatures lists the signatures that libblkid recognizes, using wipefs in read-only mode.
func (h HostStores) signatures(ctx context.Context, device string) ([]signature, error) {
	out, err := h.Runner.Run(ctx, "wipefs", "--json", "--no-act", device)
	if err != nil {
		return nil, fmt.Errorf("list signatures on chunk store %s: %w", device, err)
	}

	var found struct {
		Signatures []signature `json:"signatures"`
	}

	// Some versions print nothing if there is no signature.
	if strings.TrimSpace(out) == "" {
		return nil, nil
	}

	err = json.Unmarshal([]byte(out), &found)
	if err != nil {
		return nil, fmt.Errorf("parse wipefs output for %s: %w", device, err)
	}

	return found.Signatures, nil
}

// format creates an ext4 file system tuned for chunks: files of 64 KiB to 64 MiB, and no blocks reserved for root.
// mkfs populates it with the cluster ID, so it never exists without one.
func (h HostStores) format(ctx context.Context, device, point string) error {
	flag := formattingFlag(point)
	content := filepath.Join(flag, "content")

	err := os.MkdirAll(filepath.Join(content, "chunks"), 0o755)
	if err == nil {
		err = os.WriteFile(filepath.Join(content, ownerFile), []byte(h.Cluster+"\n"), 0o644)
	}

	// The flag must survive a power cut.
	if err == nil {
		err = syncFileSystem(flag)
	}

	if err != nil {
		return fmt.Errorf("prepare to format %s: %w", device, err)
	}

	_, err = h.Runner.Run(ctx, "mkfs.ext4", "-q", "-L", chunkLabel, "-m", "0", "-i", "65536", "-d", content, device)
	if err != nil {
		return fmt.Errorf("format %s: %w", device, err)
	}

	// mkfs.ext4 has flushed the device.
	return removeFormattingFlag(point)
}

// removeFormattingFlag removes the flag of a completely formatted store, before any chunk is written to it. A flag
// left by a power cut would cause the store to be reformatted if it ever lost its superblock.
func removeFormattingFlag(point string) error {
	flag := formattingFlag(point)

	_, err := os.Stat(flag)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	return errors.Join(os.RemoveAll(flag), syncFileSystem(filepath.Dir(flag)))
}

// syncFileSystem flushes the whole file system that contains the directory.
func syncFileSystem(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}

	return errors.Join(unix.Syncfs(int(dir.Fd())), dir.Close())
}

func (h HostStores) checkOwner(device, point string) error {
	text, err := os.ReadFile(filepath.Join(point, ownerFile))
	if err != nil {
		return fmt.Errorf("chunk store %s is refused: it has Antler's label, but its cluster ID cannot be read: %w", device, err)
	}

	if owner := strings.TrimSpace(string(text)); owner != h.Cluster {
		return fmt.Errorf("chunk store %s is refused: its chunks belong to the cluster with ID %s; a cluster restored from that cluster's metadata must use the same ID (docs/runbooks/restore.md); if the chunks are not needed, run `antlerctl disk wipe -n NODE %s`", device, owner, device)
	}

	return nil
}

// ensureMFSDirectory creates the directory if needed, and makes the MooseFS user its owner.
func ensureMFSDirectory(path string) error {
	err := os.MkdirAll(path, 0o750)
	if err != nil {
		return fmt.Errorf("create MooseFS directory: %w", err)
	}

	err = os.Chown(path, constants.MFSUser, constants.MFSUser)
	if err != nil {
		return fmt.Errorf("change the owner of %s to the MooseFS user: %w", path, err)
	}

	return nil
}
