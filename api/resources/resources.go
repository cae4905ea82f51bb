// Package resources declares the COSI resource types in which antlerd keeps its state, and helpers to read them.
// Services exchange state through these types instead of importing each other. All lists the types.
//
// Exactly one controller writes each resource. A resource is either a spec (desired state) or a status (observed
// state). A failover propagates through them in this order:
//
//	AuthorityStatus -> ReplicaSpec -> ReplicaStatus -> MasterSpec ->
//	MasterStatus -> AddressSpec -> AddressStatus
//
// Type names, IDs, aliases, YAML keys and enumerated values are public and must not change. The field comments are
// published as the resource reference, so write them for operators.
package resources

import (
	"context"
	"fmt"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/controller/generic"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/gen/optional"
)

// Namespace is the only COSI namespace of antlerd.
const Namespace = resource.Namespace("antler")

// Define returns the definition of a resource type in Namespace, with the aliases that `antlerctl get` accepts.
func Define(t resource.Type, aliases ...resource.Type) meta.ResourceDefinitionSpec {
	return meta.ResourceDefinitionSpec{
		Type:             t,
		DefaultNamespace: Namespace,
		Aliases:          aliases,
	}
}

// Metadata returns the metadata of the resource with the given type and ID.
func Metadata(t resource.Type, id resource.ID) resource.Metadata {
	return resource.NewMetadata(Namespace, t, id, resource.VersionUndefined)
}

// Input returns a weak controller input for one resource.
func Input(t resource.Type, id resource.ID) controller.Input {
	return controller.Input{Namespace: Namespace, Type: t, ID: optional.Some(id), Kind: controller.InputWeak}
}

// Read returns a resource, or nil if it does not exist.
func Read[R generic.ResourceWithRD](ctx context.Context, r controller.Reader, id resource.ID) (R, error) {
	var none R

	res, err := safe.ReaderGetByID[R](ctx, r, id)

	switch {
	case state.IsNotFoundError(err):
		return none, nil
	case err != nil:
		return none, fmt.Errorf("read %s: %w", id, err)
	}

	return res, nil
}

// Spec returns a copy of a resource's spec, or nil if the resource does not exist.
func Spec[R interface {
	comparable
	generic.ResourceWithRD
	TypedSpec() *S
}, S any](ctx context.Context, r controller.Reader, id resource.ID) (*S, error) {
	res, err := Read[R](ctx, r, id)

	var none R
	if err != nil || res == none {
		return nil, err
	}

	return new(*res.TypedSpec()), nil
}
