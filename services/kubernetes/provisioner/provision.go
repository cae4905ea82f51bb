package provisioner

import (
	"context"
	"fmt"
	"maps"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"antler/services/kubernetes/csidriver"
)

// Parameter keys, as in external-provisioner. The first three identify the claim and persistent volume to the driver.
// parameterFSType is a StorageClass parameter that becomes part of the volume capability.
const (
	parameterClaim     = "csi.storage.k8s.io/pvc/name"
	parameterNamespace = "csi.storage.k8s.io/pvc/namespace"
	parameterVolume    = "csi.storage.k8s.io/pv/name"
	parameterFSType    = "csi.storage.k8s.io/fstype"
)

// provision creates a claim's volume and its persistent volume.
func (p *Provisioner) provision(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	class, err := p.getStorageClass(ctx, claim)
	if err != nil {
		return err
	}

	ready, err := p.checkSelectedNode(ctx, claim, class)
	if err != nil || !ready {
		return err
	}

	request, err := p.newCreateRequest(ctx, claim, class)
	if err != nil {
		return err
	}

	secret, err := stageSecretRef(claim, class)
	if err != nil {
		return err
	}

	claim, err = p.addClaimFinalizer(ctx, claim)
	if err != nil {
		return err
	}

	// The cached claim may have been stale.
	if claim.Spec.VolumeName != "" {
		return p.finalizeClaim(ctx, claim)
	}

	resp, err := p.Driver.CreateVolume(ctx, request)
	if isFinalError(err) {
		// Nothing was created, so the finalizer must not block deletion of the claim.
		return withFollowUp(err, p.finalizeClaim(ctx, claim))
	}

	if err != nil {
		return err
	}

	pv := newPV(claim, class, resp.GetVolume(), request)
	pv.Spec.CSI.NodeStageSecretRef = secret
	pv.Annotations[annotationRecordedClaim] = claim.Namespace + "/" + claim.Name

	isNew, err := p.createPV(ctx, pv)
	if err != nil {
		return err
	}

	// A claim may be reconciled more than once before it is bound.
	if isNew {
		p.Counts.Provisioned.Add(1)
		p.Recorder.Eventf(claim, corev1.EventTypeNormal, "ProvisioningSucceeded", "created volume %s", resp.GetVolume().GetVolumeId())
	}

	return p.removeClaimFinalizer(ctx, claim)
}

// isFinalError reports whether the driver has definitely not executed the request, and would reject a retry too.
func isFinalError(err error) bool {
	switch status.Code(err) {
	case codes.InvalidArgument, codes.OutOfRange, codes.NotFound, codes.AlreadyExists, codes.FailedPrecondition, codes.ResourceExhausted:
		return true
	default:
		return false
	}
}

// getStorageClass returns the claim's StorageClass.
func (p *Provisioner) getStorageClass(ctx context.Context, claim *corev1.PersistentVolumeClaim) (*storagev1.StorageClass, error) {
	name := storageClassName(claim)

	class, err := p.Classes.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("get StorageClass %q: %w", name, err)
	}

	if class.Provisioner != csidriver.DriverName {
		return nil, fmt.Errorf("StorageClass %s: its provisioner is now %s: create a new claim", name, class.Provisioner)
	}

	return class, nil
}

// checkSelectedNode reports whether the claim is ready for provisioning. With WaitForFirstConsumer, the scheduler must
// first select a node. If that node is not in this cluster, checkSelectedNode clears the selection so that the
// scheduler picks another.
func (p *Provisioner) checkSelectedNode(ctx context.Context, claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) (bool, error) {
	if class.VolumeBindingMode == nil || *class.VolumeBindingMode != storagev1.VolumeBindingWaitForFirstConsumer {
		return true, nil
	}

	name := claim.Annotations[annotationSelectedNode]
	if name == "" {
		return false, nil
	}

	node, err := p.Nodes.Get(ctx, name, metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return false, fmt.Errorf("get selected node %s: %w", name, err)
	}

	if err == nil && node.Labels[csidriver.TopologyKey] == p.Cluster {
		return true, nil
	}

	_, err = p.patchClaim(ctx, claim, newPatch(claim.UID, map[string]any{"annotations": map[string]any{annotationSelectedNode: nil}}, nil))
	if err != nil {
		return false, fmt.Errorf("clear selected node %s for rescheduling: %w", name, err)
	}

	return false, fmt.Errorf("selected node %s cannot mount volumes of cluster %s because its label %s does not match: rescheduling requested",
		name, p.Cluster, csidriver.TopologyKey)
}

// annotationTrashTime on a StorageClass is the default of its parameter trashTime. Unlike a parameter, it can be
// changed on an existing class.
const (
	annotationTrashTime = csidriver.DriverName + "/default-trash-time"
	parameterTrashTime  = "trashTime"
)

// newCreateRequest builds the CSI CreateVolume request for a claim.
func (p *Provisioner) newCreateRequest(ctx context.Context, claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) (*csi.CreateVolumeRequest, error) {
	if claim.Spec.Selector != nil {
		return nil, fmt.Errorf("claim.spec.selector: label selectors are not supported for dynamic provisioning: remove the selector")
	}

	parameters := maps.Clone(class.Parameters)
	if parameters == nil {
		parameters = map[string]string{}
	}

	if trash, found := class.Annotations[annotationTrashTime]; found && parameters[parameterTrashTime] == "" {
		parameters[parameterTrashTime] = trash
	}

	maps.Copy(parameters, map[string]string{
		parameterClaim: claim.Name, parameterNamespace: claim.Namespace, parameterVolume: pvName(claim),
	})

	capabilities, err := volumeCapabilities(claim, class)
	if err != nil {
		return nil, err
	}

	mutable, err := p.mutableParameters(ctx, claim)
	if err != nil {
		return nil, err
	}

	source, err := p.contentSource(ctx, claim)
	if err != nil {
		return nil, err
	}

	return &csi.CreateVolumeRequest{
		Name: pvName(claim), Parameters: parameters, MutableParameters: mutable,
		VolumeCapabilities: capabilities, VolumeContentSource: source,
		CapacityRange: &csi.CapacityRange{
			RequiredBytes: claim.Spec.Resources.Requests.Storage().Value(),
			LimitBytes:    claim.Spec.Resources.Limits.Storage().Value(),
		},
	}, nil
}

// volumeCapabilities returns one capability for each access mode of the claim.
func volumeCapabilities(claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) ([]*csi.VolumeCapability, error) {
	modes := map[corev1.PersistentVolumeAccessMode]csi.VolumeCapability_AccessMode_Mode{
		corev1.ReadWriteOnce:    csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER,
		corev1.ReadWriteOncePod: csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER,
		corev1.ReadWriteMany:    csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER,
		corev1.ReadOnlyMany:     csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY,
	}

	var out []*csi.VolumeCapability

	for _, name := range claim.Spec.AccessModes {
		mode, known := modes[name]
		if !known {
			return nil, fmt.Errorf("claim.spec.accessModes: unknown access mode %q", name)
		}

		capability := &csi.VolumeCapability{
			AccessMode: &csi.VolumeCapability_AccessMode{Mode: mode},
			AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{
				FsType: class.Parameters[parameterFSType], MountFlags: class.MountOptions,
			}},
		}

		if claim.Spec.VolumeMode != nil && *claim.Spec.VolumeMode == corev1.PersistentVolumeBlock {
			capability.AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
		}

		out = append(out, capability)
	}

	return out, nil
}

// mutableParameters returns the parameters of the claim's VolumeAttributesClass, if it has one.
func (p *Provisioner) mutableParameters(ctx context.Context, claim *corev1.PersistentVolumeClaim) (map[string]string, error) {
	if claim.Spec.VolumeAttributesClassName == nil || *claim.Spec.VolumeAttributesClassName == "" {
		return nil, nil
	}

	name := *claim.Spec.VolumeAttributesClassName

	class, err := p.AttributesClasses.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("get VolumeAttributesClass %q: %w", name, err)
	}

	return class.Parameters, checkClassDriver(class)
}

// checkClassDriver rejects a VolumeAttributesClass of another driver.
func checkClassDriver(class *storagev1.VolumeAttributesClass) error {
	if class.DriverName == csidriver.DriverName {
		return nil
	}

	return status.Errorf(codes.InvalidArgument, "VolumeAttributesClass %s belongs to driver %s, not %s: use another class in the claim",
		class.Name, class.DriverName, csidriver.DriverName)
}

// createPV creates the persistent volume and reports whether it is new. An existing one must refer to the same claim
// and the same volume.
func (p *Provisioner) createPV(ctx context.Context, pv *corev1.PersistentVolume) (bool, error) {
	_, err := p.Volumes.Create(ctx, pv, metav1.CreateOptions{})
	if !apierrors.IsAlreadyExists(err) {
		return err == nil, wrapError(err, "create persistent volume", pv.Name)
	}

	existing, err := p.Volumes.Get(ctx, pv.Name, metav1.GetOptions{})
	if err != nil {
		return false, wrapError(err, "get persistent volume", pv.Name)
	}

	if !isBoundTo(existing, pv.Spec.ClaimRef.UID) || existing.Spec.CSI == nil || existing.Spec.CSI.VolumeHandle != pv.Spec.CSI.VolumeHandle {
		return false, fmt.Errorf("persistent volume %s already exists and was not provisioned for this claim: delete it", pv.Name)
	}

	return false, nil
}

func isBoundTo(pv *corev1.PersistentVolume, uid types.UID) bool {
	return pv.Spec.ClaimRef != nil && pv.Spec.ClaimRef.UID == uid
}
