package provisioner

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/gentype"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"
)

// Clients are the API server clients that the provisioner needs, as subsets of client-go's interfaces. The full
// client-go clientset covers every kind and would double the size of antlerd.
type Clients struct {
	Claims            func(namespace string) Claims
	Volumes           Volumes
	Classes           Classes
	AttributesClasses AttributesClasses
	Nodes             Nodes
	CSINodes          CSINodes
	Pods              Pods
	Snapshots         Snapshots
	SnapshotList      MetadataList
	ContentList       MetadataList
	Events            record.EventSink
}

// Claims is a client for the PersistentVolumeClaims of one namespace or of all namespaces.
type Claims interface {
	Get(ctx context.Context, name string, o metav1.GetOptions) (*corev1.PersistentVolumeClaim, error)
	List(ctx context.Context, o metav1.ListOptions) (*corev1.PersistentVolumeClaimList, error)
	Watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error)
	Patch(ctx context.Context, name string, kind types.PatchType, data []byte, o metav1.PatchOptions, subresources ...string) (*corev1.PersistentVolumeClaim, error)
}

// Volumes is a client for PersistentVolumes.
type Volumes interface {
	Get(ctx context.Context, name string, o metav1.GetOptions) (*corev1.PersistentVolume, error)
	List(ctx context.Context, o metav1.ListOptions) (*corev1.PersistentVolumeList, error)
	Watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error)
	Create(ctx context.Context, pv *corev1.PersistentVolume, o metav1.CreateOptions) (*corev1.PersistentVolume, error)
	Patch(ctx context.Context, name string, kind types.PatchType, data []byte, o metav1.PatchOptions, subresources ...string) (*corev1.PersistentVolume, error)
	Delete(ctx context.Context, name string, o metav1.DeleteOptions) error
}

// Classes is a client for StorageClasses.
type Classes interface {
	Get(ctx context.Context, name string, o metav1.GetOptions) (*storagev1.StorageClass, error)
	List(ctx context.Context, o metav1.ListOptions) (*storagev1.StorageClassList, error)
}

// AttributesClasses is a client for VolumeAttributesClasses.
type AttributesClasses interface {
	Get(ctx context.Context, name string, o metav1.GetOptions) (*storagev1.VolumeAttributesClass, error)
}

// Nodes is a client for Kubernetes Nodes.
type Nodes interface {
	Get(ctx context.Context, name string, o metav1.GetOptions) (*corev1.Node, error)
	List(ctx context.Context, o metav1.ListOptions) (*corev1.NodeList, error)
	Patch(ctx context.Context, name string, kind types.PatchType, data []byte, o metav1.PatchOptions, subresources ...string) (*corev1.Node, error)
}

// CSINodes is a client for CSINodes, which map a Kubernetes node to each driver's node ID.
type CSINodes interface {
	List(ctx context.Context, o metav1.ListOptions) (*storagev1.CSINodeList, error)
}

// MetadataList is a metadata-only client for VolumeSnapshots or VolumeSnapshotContents.
type MetadataList interface {
	List(ctx context.Context, o metav1.ListOptions) (*metav1.PartialObjectMetadataList, error)
	Watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error)
}

// newScheme returns a scheme with only the kinds that the provisioner reads or writes.
func newScheme() *runtime.Scheme {
	scheme := runtime.NewScheme()

	scheme.AddKnownTypes(corev1.SchemeGroupVersion,
		&corev1.PersistentVolumeClaim{}, &corev1.PersistentVolumeClaimList{},
		&corev1.PersistentVolume{}, &corev1.PersistentVolumeList{}, &corev1.Node{}, &corev1.NodeList{}, &corev1.Event{})
	scheme.AddKnownTypes(storagev1.SchemeGroupVersion,
		&storagev1.StorageClass{}, &storagev1.StorageClassList{}, &storagev1.VolumeAttributesClass{},
		&storagev1.CSINode{}, &storagev1.CSINodeList{})

	for _, version := range []schema.GroupVersion{corev1.SchemeGroupVersion, storagev1.SchemeGroupVersion} {
		metav1.AddToGroupVersion(scheme, version)
	}

	return scheme
}

// newClients creates the clients for the API server in config.
func newClients(config *rest.Config) (Clients, error) {
	scheme := newScheme()
	parameters := runtime.NewParameterCodec(scheme)

	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return Clients{}, err
	}

	group := func(version schema.GroupVersion, path string) (rest.Interface, error) {
		c := rest.CopyConfig(config)
		c.GroupVersion, c.APIPath = &version, path
		c.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()

		return rest.RESTClientForConfigAndClient(c, client)
	}

	core, err := group(corev1.SchemeGroupVersion, "/api")
	if err != nil {
		return Clients{}, err
	}

	storage, err := group(storagev1.SchemeGroupVersion, "/apis")
	if err != nil {
		return Clients{}, err
	}

	snapshot, err := group(snapshotVersion(), "/apis")
	if err != nil {
		return Clients{}, err
	}

	list, err := metadata.NewForConfigAndClient(config, client)
	if err != nil {
		return Clients{}, err
	}

	return Clients{
		Claims: func(namespace string) Claims {
			return gentype.NewClientWithList("persistentvolumeclaims", core, parameters, namespace,
				newObject[corev1.PersistentVolumeClaim], newObject[corev1.PersistentVolumeClaimList])
		},
		Volumes: gentype.NewClientWithList("persistentvolumes", core, parameters, "",
			newObject[corev1.PersistentVolume], newObject[corev1.PersistentVolumeList]),
		Classes: gentype.NewClientWithList("storageclasses", storage, parameters, "",
			newObject[storagev1.StorageClass], newObject[storagev1.StorageClassList]),
		AttributesClasses: gentype.NewClient("volumeattributesclasses", storage, parameters, "", newObject[storagev1.VolumeAttributesClass]),
		Nodes: gentype.NewClientWithList("nodes", core, parameters, "",
			newObject[corev1.Node], newObject[corev1.NodeList]),
		CSINodes: gentype.NewClientWithList("csinodes", storage, parameters, "",
			newObject[storagev1.CSINode], newObject[storagev1.CSINodeList]),
		Pods:         podClient{list.Resource(corev1.SchemeGroupVersion.WithResource("pods")), core},
		Snapshots:    snapshotClient{snapshot},
		SnapshotList: list.Resource(snapshotVersion().WithResource(resourceSnapshots)),
		ContentList:  list.Resource(snapshotVersion().WithResource(resourceContents)),
		Events:       eventSink{core, parameters},
	}, nil
}

func newObject[T any]() *T { return new(T) }

// eventSink writes each event to the namespace of its object.
type eventSink struct {
	core       rest.Interface
	parameters runtime.ParameterCodec
}

func (e eventSink) client(event *corev1.Event) *gentype.Client[*corev1.Event] {
	return gentype.NewClient("events", e.core, e.parameters, event.Namespace, newObject[corev1.Event])
}

// Create implements record.EventSink, whose methods have no context.
func (e eventSink) Create(event *corev1.Event) (*corev1.Event, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()

	return e.client(event).Create(ctx, event, metav1.CreateOptions{})
}

// Update implements record.EventSink.
func (e eventSink) Update(event *corev1.Event) (*corev1.Event, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()

	return e.client(event).Update(ctx, event, metav1.UpdateOptions{})
}

// Patch implements record.EventSink.
func (e eventSink) Patch(event *corev1.Event, data []byte) (*corev1.Event, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()

	return e.client(event).Patch(ctx, event.Name, types.StrategicMergePatchType, data, metav1.PatchOptions{})
}
