package provisioner

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"antler/services/kubernetes/csidriver"
)

// snapshotGroup is the API group of VolumeSnapshot and VolumeSnapshotContent.
const snapshotGroup = "snapshot.storage.k8s.io"

// Resources of the snapshot API group.
const (
	resourceSnapshots = "volumesnapshots"
	resourceContents  = "volumesnapshotcontents"
	resourceClasses   = "volumesnapshotclasses"
)

func snapshotVersion() schema.GroupVersion {
	return schema.GroupVersion{Group: snapshotGroup, Version: "v1"}
}

// VolumeSnapshot holds the fields of a VolumeSnapshot that the provisioner uses. The snapshot kinds are optional CRDs,
// so client-go has no client for them.
type VolumeSnapshot struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		Class  string `json:"volumeSnapshotClassName"`
		Source struct {
			Claim string `json:"persistentVolumeClaimName"`
			// Content names a pre-provisioned VolumeSnapshotContent, as an alternative to Claim.
			Content string `json:"volumeSnapshotContentName"`
		} `json:"source"`
	} `json:"spec"`
	Status struct {
		Content string        `json:"boundVolumeSnapshotContentName"`
		Ready   bool          `json:"readyToUse"`
		Error   SnapshotError `json:"error"`
	} `json:"status"`
}

// VolumeSnapshotContent holds the fields of a VolumeSnapshotContent that the provisioner uses.
type VolumeSnapshotContent struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		Driver         string `json:"driver"`
		DeletionPolicy string `json:"deletionPolicy"`
		// Source has a snapshot handle if the content is pre-provisioned, and a volume handle otherwise.
		Source struct {
			Volume string `json:"volumeHandle"`
			Handle string `json:"snapshotHandle"`
		} `json:"source"`
		Ref struct {
			Namespace string    `json:"namespace"`
			Name      string    `json:"name"`
			UID       types.UID `json:"uid"`
		} `json:"volumeSnapshotRef"`
	} `json:"spec"`
	Status struct {
		Handle string        `json:"snapshotHandle"`
		Error  SnapshotError `json:"error"`
	} `json:"status"`
}

// VolumeSnapshotClass holds the fields of a VolumeSnapshotClass that the provisioner uses.
type VolumeSnapshotClass struct {
	Metadata       metav1.ObjectMeta `json:"metadata"`
	Driver         string            `json:"driver"`
	DeletionPolicy string            `json:"deletionPolicy"`
	Parameters     map[string]string `json:"parameters"`
}

// ObjectKey identifies an object on the API server. Without a name, it identifies all objects of the resource.
type ObjectKey struct{ Resource, Namespace, Name string }

// Snapshots is a client for the snapshot API group.
type Snapshots interface {
	Get(ctx context.Context, key ObjectKey, into any) error
	// Check verifies that a resource can be listed, by requesting at most one object.
	Check(ctx context.Context, resource string) error
	// Write sends content with an HTTP method. content is the object for POST, a JSON merge patch for PATCH, and the
	// delete options for DELETE.
	Write(ctx context.Context, method string, key ObjectKey, content any, subresource ...string) error
}

// snapshotClient implements Snapshots with a REST client.
type snapshotClient struct{ client rest.Interface }

// request builds a request for key. The names may come from unprivileged users; rest.Request's Name and Namespace
// reject a name that would escape the path.
func (s snapshotClient) request(method string, key ObjectKey) *rest.Request {
	request := s.client.Verb(method).NamespaceIfScoped(key.Namespace, key.Namespace != "").Resource(key.Resource)
	if key.Name != "" {
		request = request.Name(key.Name)
	}

	return request.SetHeader("Accept", "application/json")
}

// Get implements Snapshots.
func (s snapshotClient) Get(ctx context.Context, key ObjectKey, into any) error {
	content, err := s.request(http.MethodGet, key).DoRaw(ctx)
	if err != nil {
		return err
	}

	return json.Unmarshal(content, into)
}

// Check implements Snapshots.
func (s snapshotClient) Check(ctx context.Context, resource string) error {
	_, err := s.request(http.MethodGet, ObjectKey{Resource: resource}).Param("limit", "1").DoRaw(ctx)

	return err
}

// Write implements Snapshots.
func (s snapshotClient) Write(ctx context.Context, method string, key ObjectKey, content any, subresource ...string) error {
	body, err := json.Marshal(content)
	if err != nil {
		return err
	}

	kind := "application/json"
	if method == http.MethodPatch {
		kind = string(types.MergePatchType)
	}

	_, err = s.request(method, key).SubResource(subresource...).SetHeader("Content-Type", kind).Body(body).DoRaw(ctx)

	return err
}

// snapshotsServed reports whether the cluster has the snapshot CRDs and the provisioner may list all of them.
// Otherwise, claims are still provisioned but snapshots are not. It returns an error if it cannot find out.
func (c Clients) snapshotsServed(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	for _, resource := range []string{resourceSnapshots, resourceContents, resourceClasses} {
		err := c.Snapshots.Check(ctx, resource)
		if apierrors.IsNotFound(err) {
			return false, nil
		}

		if err != nil {
			return false, fmt.Errorf("list %s: %w", resource, err)
		}
	}

	return true, nil
}

// getSnapshot returns a VolumeSnapshot, or nil if it does not exist.
func (p *Provisioner) getSnapshot(ctx context.Context, namespace, name string) (*VolumeSnapshot, error) {
	var out VolumeSnapshot

	err := p.Snapshots.Get(ctx, ObjectKey{resourceSnapshots, namespace, name}, &out)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}

	return &out, wrapError(err, "get VolumeSnapshot", namespace+"/"+name)
}

// getContent returns a VolumeSnapshotContent, or nil if it does not exist.
func (p *Provisioner) getContent(ctx context.Context, name string) (*VolumeSnapshotContent, error) {
	var out VolumeSnapshotContent

	err := p.Snapshots.Get(ctx, contentKey(name), &out)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}

	return &out, wrapError(err, "get VolumeSnapshotContent", name)
}

func contentKey(name string) ObjectKey { return ObjectKey{Resource: resourceContents, Name: name} }

// boundContent returns this driver's content that is bound to a VolumeSnapshot, or nil if there is none.
func (p *Provisioner) boundContent(ctx context.Context, s *VolumeSnapshot) (*VolumeSnapshotContent, error) {
	content, err := p.getContent(ctx, contentName(s))
	if err != nil || content == nil || content.Spec.Ref.UID != s.Metadata.UID || content.Spec.Driver != csidriver.DriverName {
		return nil, err
	}

	return content, nil
}

// snapshotHandle returns the handle of the snapshot that a VolumeSnapshot is bound to. The VolumeSnapshot may be in
// deletion, which waits for pending claims (holdSnapshot).
func (p *Provisioner) snapshotHandle(ctx context.Context, namespace, name string) (string, error) {
	snapshot, err := p.getSnapshot(ctx, namespace, name)
	if err != nil {
		return "", err
	}

	if snapshot == nil || !snapshot.Status.Ready || snapshot.Status.Content == "" {
		return "", fmt.Errorf("VolumeSnapshot %s/%s does not exist or is not ready", namespace, name)
	}

	content, err := p.getContent(ctx, snapshot.Status.Content)
	if err != nil {
		return "", err
	}

	// A user who can write VolumeSnapshots must not gain access to another user's snapshot through one.
	if content == nil || content.Spec.Ref.UID != snapshot.Metadata.UID {
		return "", fmt.Errorf("VolumeSnapshotContent %s is not bound to VolumeSnapshot %s/%s", snapshot.Status.Content, namespace, name)
	}

	if content.Spec.Driver != csidriver.DriverName || content.Status.Handle == "" {
		return "", fmt.Errorf("VolumeSnapshot %s/%s belongs to driver %s or has no handle: restore it with that driver", namespace, name, content.Spec.Driver)
	}

	return content.Status.Handle, nil
}
