package provisioner

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"antler/api/resources"
)

// Driver is the part of the CSI controller service that the provisioner uses. The CSI driver's ControllerServer
// implements it, and rejects calls unless this node is active.
type Driver interface {
	CreateVolume(ctx context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error)
	DeleteVolume(ctx context.Context, r *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error)
	ControllerExpandVolume(ctx context.Context, r *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error)
	ControllerModifyVolume(ctx context.Context, r *csi.ControllerModifyVolumeRequest) (*csi.ControllerModifyVolumeResponse, error)
	CreateSnapshot(ctx context.Context, r *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error)
	DeleteSnapshot(ctx context.Context, r *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error)
	// FindVolumeHandle returns the handle of the volume that CreateVolume created for name, or "" if there is none.
	// FindSnapshotHandle does the same for snapshots.
	FindVolumeHandle(ctx context.Context, name string) (string, error)
	FindSnapshotHandle(ctx context.Context, name string) (string, error)
	ListSnapshots(ctx context.Context, r *csi.ListSnapshotsRequest) (*csi.ListSnapshotsResponse, error)
	// RecordClaim records on a volume which claim it belongs to.
	RecordClaim(ctx context.Context, handle, namespace, name string) error
}

// Counts holds the provisioner's operation counters. It is safe for concurrent use.
type Counts struct{ Provisioned, Deleted, Expanded, Modified, Failed atomic.Uint64 }

// Read returns the current values of the counters.
func (c *Counts) Read() resources.ProvisionerCounts {
	return resources.ProvisionerCounts{
		Provisioned: c.Provisioned.Load(), Deleted: c.Deleted.Load(), Expanded: c.Expanded.Load(),
		Modified: c.Modified.Load(), Failed: c.Failed.Load(),
	}
}

// Provisioner reconciles claims, persistent volumes and VolumeSnapshots. All exported fields must be set.
type Provisioner struct {
	Clients

	Driver Driver
	// Cluster is the cluster ID, which identifies the nodes that can mount the cluster's volumes.
	Cluster  string
	Recorder record.EventRecorder
	Counts   *Counts
	Backoff  Backoff
	Now      func() time.Time
	// OnWatchError is called with the cause each time a watch fails.
	OnWatchError func(error)
	// SnapshotsEnabled is set if the Kubernetes cluster has the VolumeSnapshot CRDs.
	SnapshotsEnabled bool

	// snapshotMu serializes the queues of VolumeSnapshots and contents. A snapshot would leak if its content were
	// finalized while the driver creates it.
	snapshotMu sync.Mutex
}

// Numbers of concurrent workers. Changes to volumes are serialized, but requests to the API server are not.
const (
	claimWorkers  = 8
	volumeWorkers = 4
	// A second worker would only wait for the first.
	snapshotWorkers = 1
)

// errNotSynced means that the informer caches did not sync within cacheSyncTimeout.
var errNotSynced = errors.New("timed out listing claims and persistent volumes from the API server, will retry")

// cacheSyncTimeout limits the initial list of each informer.
const cacheSyncTimeout = time.Minute

// Run reconciles until ctx is canceled. It then waits for all workers and returns nil.
func (p *Provisioner) Run(ctx context.Context) error {
	claims, err := newQueue(p, claimListWatch(p.Clients), &corev1.PersistentVolumeClaim{}, reasonProvision, claimNeedsSync, p.syncClaim)
	if err != nil {
		return err
	}

	volumes, err := newQueue(p, volumeListWatch(p.Clients), &corev1.PersistentVolume{}, reasonDelete, isOurVolume, p.syncVolume)
	if err != nil {
		return err
	}

	group, ctx := errgroup.WithContext(ctx)

	claims.run(ctx, group, claimWorkers)
	volumes.run(ctx, group, volumeWorkers)

	if p.SnapshotsEnabled {
		snapshots, err := newQueue(p, metadataListWatch(p.SnapshotList), newPartialObject("VolumeSnapshot"), reasonSnapshot, snapshotNeedsSync, p.syncSnapshot)
		if err != nil {
			return err
		}

		contents, err := newQueue(p, metadataListWatch(p.ContentList), newPartialObject("VolumeSnapshotContent"), reasonSnapshot, contentNeedsSync, p.syncContent)
		if err != nil {
			return err
		}

		snapshots.run(ctx, group, snapshotWorkers)
		contents.run(ctx, group, snapshotWorkers)
	}

	return group.Wait()
}

func claimListWatch(c Clients) *cache.ListWatch {
	all := c.Claims(metav1.NamespaceAll)

	return &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			return all.List(ctx, options)
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			return all.Watch(ctx, options)
		},
	}
}

func volumeListWatch(c Clients) *cache.ListWatch {
	all := c.Volumes

	return &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			return all.List(ctx, options)
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			return all.Watch(ctx, options)
		},
	}
}

func metadataListWatch(all MetadataList) *cache.ListWatch {
	return &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			return all.List(ctx, options)
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			return all.Watch(ctx, options)
		},
	}
}

// newPartialObject returns an empty metadata-only object of a kind in the snapshot API group.
func newPartialObject(kind string) *metav1.PartialObjectMetadata {
	o := &metav1.PartialObjectMetadata{}
	o.SetGroupVersionKind(snapshotVersion().WithKind(kind))

	return o
}
