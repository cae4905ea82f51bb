package provisioner

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// unreadableSnapshots fails every read with err, unless that is nil.
type unreadableSnapshots struct {
	fakeSnapshots

	err error
}

func (u unreadableSnapshots) Get(ctx context.Context, key ObjectKey, into any) error {
	if u.err != nil {
		return u.err
	}

	return u.fakeSnapshots.Get(ctx, key, into)
}

func TestVolumeIsHeldAfterFailedSnapshotCheck(t *testing.T) {
	resource := schema.GroupResource{Resource: resourceSnapshots}
	unavailable := apierrors.NewServiceUnavailable("etcd has no leader")

	for name, c := range map[string]struct{ list, want error }{
		"recovered":     {nil, errWaiting},
		"still failing": {unavailable, unavailable},
		"no CRDs":       {apierrors.NewNotFound(resource, ""), nil},
		"no permission": {apierrors.NewForbidden(resource, "", nil), nil},
	} {
		t.Run(name, func(t *testing.T) {
			fx, objects, _ := newSnapshotFixture("moosefs")
			fx.Snapshots, fx.SnapshotsEnabled = unreadableSnapshots{objects, c.list}, false

			pv := &fx.volumes(t)[0]
			pv.Status = corev1.PersistentVolumeStatus{Phase: corev1.VolumeReleased, LastPhaseTransitionTime: new(metav1.Unix(1000, 0))}
			_, err := fx.api.CoreV1().PersistentVolumes().Update(t.Context(), pv, metav1.UpdateOptions{})
			require.NoError(t, err)
			require.NoError(t, fx.api.CoreV1().PersistentVolumeClaims("shop").Delete(t.Context(), "db", metav1.DeleteOptions{}))

			require.ErrorIs(t, fx.syncVolume(t.Context(), pv), c.want)
			require.Equal(t, c.want == nil, len(fx.driver.deleted) == 1)
		})
	}
}
