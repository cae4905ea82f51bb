package provisioner

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// These names are stored in Kubernetes objects. A renamed finalizer would block the deletion of its object forever.
func TestReleasedFinalizersAndAnnotationsAreUnchanged(t *testing.T) {
	require.Equal(t, "moosefs.csi.antler/provisioning", claimFinalizer)
	require.Equal(t, "moosefs.csi.antler/snapshot", snapshotFinalizer)
	require.Equal(t, "external-provisioner.volume.kubernetes.io/finalizer", volumeFinalizer)
	require.Equal(t, "moosefs.csi.antler/out-of-service", annotationTaint)
	require.Equal(t, "pv.kubernetes.io/provisioned-by", annotationProvisionedBy)
}
