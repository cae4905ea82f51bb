package provisioner

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"antler/services/kubernetes/csidriver"
)

type tree = map[string]any

// fakeSnapshots stores objects like an API server. A deleted object remains until it has no finalizers, the status is
// written only through its subresource, and a wrong UID or a stale resource version causes a conflict.
type fakeSnapshots map[ObjectKey]tree

func (f fakeSnapshots) Get(_ context.Context, key ObjectKey, into any) error {
	var found any = f[key]

	if key.Name == "" {
		items := []tree{}

		for other, o := range f {
			if other.Resource == key.Resource && other.Namespace == key.Namespace {
				items = append(items, o)
			}
		}

		found = tree{"items": items}
	} else if f[key] == nil {
		return apierrors.NewNotFound(schema.GroupResource{Resource: key.Resource}, key.Name)
	}

	content, err := json.Marshal(found)
	if err != nil {
		return err
	}

	return json.Unmarshal(content, into)
}

func (f fakeSnapshots) Check(context.Context, string) error { return nil }

func (f fakeSnapshots) Write(_ context.Context, method string, key ObjectKey, content any, subresource ...string) error {
	var change tree

	encoded, err := json.Marshal(content)
	if err == nil {
		err = json.Unmarshal(encoded, &change)
	}

	if err != nil {
		return err
	}

	if method == http.MethodPost {
		return f.create(key, change)
	}

	if err := f.conflict(key, change); err != nil {
		return err
	}

	version, _ := metadataOf(f[key])["resourceVersion"].(string)

	switch {
	case method == http.MethodDelete:
		merge(f[key], tree{"metadata": tree{"deletionTimestamp": "2026-01-01T00:00:00Z"}})
	case slices.Equal(subresource, []string{"status"}):
		merge(f[key], tree{"status": change["status"]})
	default:
		delete(change, "status")

		merge(f[key], change)
	}

	metadataOf(f[key])["resourceVersion"] = version + "+"

	if finalizers, _ := metadataOf(f[key])["finalizers"].([]any); metadataOf(f[key])["deletionTimestamp"] != nil && len(finalizers) == 0 {
		delete(f, key)
	}

	return nil
}

func (f fakeSnapshots) create(key ObjectKey, o tree) error {
	key.Name = metadataOf(o)["name"].(string)
	if f[key] != nil {
		return apierrors.NewAlreadyExists(schema.GroupResource{Resource: key.Resource}, key.Name)
	}

	delete(o, "status")

	metadataOf(o)["uid"], metadataOf(o)["resourceVersion"] = "of-"+key.Name, "1"
	f[key] = o

	return nil
}

// conflict returns the API server's error if the object is missing or a precondition of change fails.
func (f fakeSnapshots) conflict(key ObjectKey, change tree) error {
	kind := schema.GroupResource{Resource: key.Resource}
	if f[key] == nil {
		return apierrors.NewNotFound(kind, key.Name)
	}

	for _, conditions := range []string{"metadata", "preconditions"} {
		for _, field := range []string{"uid", "resourceVersion"} {
			part, _ := change[conditions].(map[string]any)
			if want, _ := part[field].(string); want != "" && want != metadataOf(f[key])[field] {
				return apierrors.NewConflict(kind, key.Name, fmt.Errorf("%s is %v, not %s", field, metadataOf(f[key])[field], want))
			}
		}
	}

	return nil
}

func metadataOf(o tree) tree { return o["metadata"].(tree) }

func merge(into, change tree) {
	for key, value := range change {
		switch value := value.(type) {
		case nil:
			delete(into, key)
		case tree:
			if _, exists := into[key].(tree); !exists {
				into[key] = tree{}
			}

			merge(into[key].(tree), value)
		default:
			into[key] = value
		}
	}
}

// newSnapshotFixture returns a fixture with a bound claim and a VolumeSnapshot of it.
func newSnapshotFixture(class string) (*fixture, fakeSnapshots, *metav1.PartialObjectMetadata) {
	claim := newClaim(markBound)
	fx := newFixture(claim, newStorageClass(nil), newTestPV(claim, newStorageClass(nil), corev1.VolumeBound))
	objects := fakeSnapshots{
		{Resource: resourceClasses, Name: "moosefs"}: {
			"metadata": tree{"name": "moosefs", "annotations": tree{annotationDefaultSnapshotClass: "true"}},
			"driver":   csidriver.DriverName, "deletionPolicy": "Delete",
		},
		{Resource: resourceClasses, Name: "keep"}:  {"metadata": tree{"name": "keep"}, "driver": csidriver.DriverName, "deletionPolicy": "Retain"},
		{Resource: resourceClasses, Name: "other"}: {"metadata": tree{"name": "other"}, "driver": "else", "deletionPolicy": "Delete"},
		{resourceSnapshots, "shop", "monday"}: {
			"metadata": tree{"name": "monday", "namespace": "shop", "uid": "s1", "resourceVersion": "1", "finalizers": []any{"example.com/other"}},
			"spec":     tree{"volumeSnapshotClassName": class, "source": tree{"persistentVolumeClaimName": "db"}},
		},
	}
	fx.Snapshots, fx.SnapshotsEnabled = objects, true

	return fx, objects, &metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Name: "monday", Namespace: "shop", UID: "s1"}}
}

func (f fakeSnapshots) snapshot() tree { return f[ObjectKey{resourceSnapshots, "shop", "monday"}] }

func (f fakeSnapshots) content() tree {
	return f[ObjectKey{Resource: resourceContents, Name: "snapcontent-s1"}]
}

func (f fakeSnapshots) markSnapshotDeleted() {
	merge(f.snapshot(), tree{"metadata": tree{"deletionTimestamp": "2026-01-01T00:00:00Z"}})
}

// markContentDeleted sets a content's deletion timestamp, as the API server does on a delete request.
func (f fakeSnapshots) markContentDeleted(content string) {
	merge(f[ObjectKey{Resource: resourceContents, Name: content}], tree{"metadata": tree{"deletionTimestamp": "2026-01-01T00:00:00Z"}})
}
