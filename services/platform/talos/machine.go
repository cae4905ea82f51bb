package talos

import (
	"context"
	"errors"
	"fmt"

	"github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/protobuf/client"
	"go.yaml.in/yaml/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
)

// MachineSocket is where machined serves the node's resources to extension services. machined identifies the service
// by its process or mount namespace, so it rejects antlerd, which runs in a separate container.
const MachineSocket = "/system/run/machined/machine.sock"

// machined accepts the role that the caller claims, up to what the service is allowed. A caller that claims no role
// has no access.
const (
	roleKey = "talos-role"
	role    = "os:reader"
)

// Machine is a client for machined. It uses only the names in Talos's API contract, because Talos's Go types would
// pull in all their dependencies. The tests check it against those types.
type Machine struct {
	Socket string
}

// reader reads machined's resources.
type reader struct {
	conn  *grpc.ClientConn
	state state.CoreState
}

func (m Machine) connect() (reader, error) {
	conn, err := grpc.NewClient("unix://"+m.Socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return reader{}, fmt.Errorf("connect to machined at %s: %w", m.Socket, err)
	}

	return reader{conn, client.NewAdapter(v1alpha1.NewStateClient(conn))}, nil
}

// get decodes a resource into spec. If the resource does not exist, the error satisfies state.IsNotFoundError.
func (r reader) get(ctx context.Context, namespace, kind, id string, spec any) error {
	ctx = metadata.AppendToOutgoingContext(ctx, roleKey, role)

	found, err := r.state.Get(ctx, resource.NewMetadata(namespace, kind, id, resource.VersionUndefined),
		state.WithGetUnmarshalOptions(state.WithSkipProtobufUnmarshal()))
	if err != nil {
		return err
	}

	return decode(found, spec)
}

// each calls use with the id and the decoded spec of every resource of a kind in the
// runtime namespace.
func each[T any](ctx context.Context, r reader, kind string, use func(id string, spec T)) error {
	ctx = metadata.AppendToOutgoingContext(ctx, roleKey, role)

	found, err := r.state.List(ctx, resource.NewMetadata(runtimeNamespace, kind, "", resource.VersionUndefined),
		state.WithListUnmarshalOptions(state.WithSkipProtobufUnmarshal()))
	if err != nil {
		return err
	}

	for _, item := range found.Items {
		var spec T

		err = decode(item, &spec)
		if err != nil {
			return err
		}

		use(item.Metadata().ID(), spec)
	}

	return nil
}

// decode decodes the YAML form of a resource's spec, which is the form that Talos shows to users.
func decode(from resource.Resource, into any) error {
	sent, ok := from.(*protobuf.Resource)
	if !ok {
		return fmt.Errorf("read %s: unexpected type %T", from.Metadata(), from)
	}

	message, err := sent.Marshal()
	if err != nil {
		return fmt.Errorf("read %s: %w", from.Metadata(), err)
	}

	err = yaml.Unmarshal([]byte(message.GetSpec().GetYamlSpec()), into)
	if err != nil {
		return fmt.Errorf("read %s: %w", from.Metadata(), err)
	}

	return nil
}

// The type and ID of the resource that holds the node's stage.
const (
	machineStatus = "MachineStatuses.runtime.talos.dev"
	machineID     = "machine"
)

type machineStage struct {
	Stage string `yaml:"stage"`
}

// shutdownStages are the values of MachineStatus.stage in which the host is shutting down.
var shutdownStages = map[string]bool{"rebooting": true, "shutting down": true, "resetting": true, "upgrading": true}

// HostShuttingDown reports whether the host is shutting down, rebooting, resetting or upgrading, as opposed to only
// this service being stopped.
func (m Machine) HostShuttingDown(ctx context.Context) (bool, error) {
	machined, err := m.connect()
	if err != nil {
		return false, err
	}
	defer machined.conn.Close()

	var status machineStage

	err = machined.get(ctx, runtimeNamespace, machineStatus, machineID, &status)
	if err == nil && status.Stage == "" {
		err = errors.New("the response contains no stage")
	}

	if err != nil {
		return false, fmt.Errorf("query machined for the node's stage: %w", err)
	}

	return shutdownStages[status.Stage], nil
}
