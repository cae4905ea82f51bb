package provisioner

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
)

// Backoff configures exponential backoff: the retry delay starts at Initial and doubles up to Max.
type Backoff struct{ Initial, Max time.Duration }

// DefaultBackoff retries soon enough for an mfsmaster failover, and backs off far enough for an invalid StorageClass.
func DefaultBackoff() Backoff { return Backoff{Initial: time.Second, Max: 2 * time.Minute} }

// queue feeds the objects of one kind to workers. No object is reconciled by two workers at once.
type queue[T runtime.Object] struct {
	p        *Provisioner
	informer cache.SharedIndexInformer
	work     workqueue.TypedRateLimitingInterface[string]
	// needsSync reports whether an object may need reconciling.
	needsSync func(T) bool
	sync      func(context.Context, T) error
	// reason is the default reason of failure events.
	reason string
}

func newQueue[T runtime.Object](p *Provisioner, lw *cache.ListWatch, example T, reason string, needsSync func(T) bool, sync func(context.Context, T) error) (*queue[T], error) {
	q := &queue[T]{
		p: p, reason: reason, needsSync: needsSync, sync: sync,
		informer: cache.NewSharedIndexInformer(cache.ToListWatcherWithWatchListSemantics(lw, p.Claims(metav1.NamespaceAll)), example, 0, cache.Indexers{}),
		work: workqueue.NewTypedRateLimitingQueue(
			workqueue.NewTypedItemExponentialFailureRateLimiter[string](p.Backoff.Initial, p.Backoff.Max)),
	}

	// Drop managedFields, which make up most of an object and are not used here.
	err := q.informer.SetTransform(func(o any) (any, error) {
		if accessor, err := meta.Accessor(o); err == nil {
			accessor.SetManagedFields(nil)
		}

		// Events need the kind to refer to the object.
		if partial, ok := o.(*metav1.PartialObjectMetadata); ok {
			partial.SetGroupVersionKind(example.GetObjectKind().GroupVersionKind())
		}

		return o, nil
	})
	if err != nil {
		return nil, err
	}

	err = q.informer.SetWatchErrorHandlerWithContext(func(_ context.Context, _ *cache.Reflector, err error) { p.OnWatchError(err) })
	if err != nil {
		return nil, err
	}

	_, err = q.informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: q.add,
		UpdateFunc: func(before, current any) {
			// A failed attempt also updates the object. That update must not trigger an immediate retry.
			old, ok := before.(T)
			if ok && !inputsChanged(old, current.(T)) {
				return
			}

			q.add(current)
		},
	})

	return q, err
}

// run starts the informer and the workers in group. They stop when ctx is canceled.
func (q *queue[T]) run(ctx context.Context, group *errgroup.Group, workers int) {
	group.Go(func() error { q.informer.RunWithContext(ctx); return nil })
	group.Go(func() error {
		<-ctx.Done()
		q.work.ShutDown()

		return nil
	})
	group.Go(func() error {
		syncCtx, cancel := context.WithTimeout(ctx, cacheSyncTimeout)
		defer cancel()

		if !cache.WaitForCacheSync(syncCtx.Done(), q.informer.HasSynced) && ctx.Err() == nil {
			return errNotSynced
		}

		for range workers {
			group.Go(func() error {
				for q.processNext(ctx) {
				}

				return nil
			})
		}

		return nil
	})
}

// inputsChanged reports whether a client other than the provisioner changed a field that the provisioner acts on.
// Recreating an object with the same name counts as a change.
func inputsChanged(before, current runtime.Object) bool {
	return !equality.Semantic.DeepEqual(syncInputs(before), syncInputs(current))
}

// syncInputs returns the fields of an object that other clients write.
func syncInputs(o runtime.Object) any {
	type common struct {
		UID         types.UID
		Deleted     bool
		Generation  int64
		Annotations map[string]string
		Phase       string
		Spec        any
	}

	switch o := o.(type) {
	case *corev1.PersistentVolumeClaim:
		return common{o.UID, o.DeletionTimestamp != nil, o.Generation, o.Annotations, string(o.Status.Phase), o.Spec}
	case *corev1.PersistentVolume:
		return common{o.UID, o.DeletionTimestamp != nil, o.Generation, o.Annotations, string(o.Status.Phase), o.Spec}
	case *metav1.PartialObjectMetadata:
		// The spec is not visible here, but every change to it increments the generation.
		return common{UID: o.UID, Deleted: o.DeletionTimestamp != nil, Generation: o.Generation}
	default:
		return o
	}
}

func (q *queue[T]) add(o any) {
	object, ok := o.(T)
	if !ok || !q.needsSync(object) {
		return
	}

	if key, err := cache.MetaNamespaceKeyFunc(o); err == nil {
		q.work.Add(key)
	}
}

// processNext reconciles one object. It returns false once the queue is shut down.
func (q *queue[T]) processNext(ctx context.Context) bool {
	key, shutdown := q.work.Get()
	if shutdown {
		return false
	}
	defer q.work.Done(key)

	found, exists, err := q.informer.GetStore().GetByKey(key)
	if err != nil || !exists {
		q.work.Forget(key)

		return true
	}

	// Objects in the informer's cache are shared and must not be modified.
	object, _ := found.(runtime.Object).DeepCopyObject().(T)

	err = q.sync(ctx, object)
	if err == nil {
		q.work.Forget(key)

		return true
	}

	if ctx.Err() != nil {
		return true
	}

	q.work.AddRateLimited(key)
	q.recordFailure(object, err)

	return true
}

// recordFailure counts a failed attempt and records a warning event on the object.
func (q *queue[T]) recordFailure(object T, err error) {
	for _, f := range toEventErrors(err, q.reason) {
		if isTransient(f.err) {
			continue
		}

		q.p.Counts.Failed.Add(1)
		q.p.Recorder.Event(object, corev1.EventTypeWarning, f.reason, errorMessage(f.err))
	}
}
