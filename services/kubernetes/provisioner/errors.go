package provisioner

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/status"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// Reasons of the Kubernetes events that report failures.
const (
	reasonProvision = "ProvisioningFailed"
	reasonDelete    = "VolumeFailedDelete"
	reasonExpand    = "VolumeResizeFailed"
	reasonModify    = "VolumeModifyFailed"
	reasonSnapshot  = "SnapshotFailed"
)

// Reasons of the Kubernetes events that explain a postponed deletion. The first is also the snapshot-controller's.
const (
	reasonSnapshotHeld = "SnapshotDeletePending"
	reasonVolumeHeld   = "VolumeDeletePending"
)

// eventError is an error whose event reason overrides the default of its queue.
type eventError struct {
	reason string
	err    error
}

func (f eventError) Error() string { return f.err.Error() }

func (f eventError) Unwrap() error { return f.err }

// eventErrors combines the errors of independent operations.
type eventErrors []eventError

func (f eventErrors) Error() string { return errors.Join(f.Unwrap()...).Error() }

func (f eventErrors) Unwrap() []error {
	out := make([]error, len(f))
	for i, err := range f {
		out[i] = err
	}

	return out
}

// toEventErrors splits err into the events to record. reason applies if err carries none.
func toEventErrors(err error, reason string) eventErrors {
	var (
		multiple eventErrors
		single   eventError
	)

	switch {
	case errors.As(err, &multiple):
		return multiple
	case errors.As(err, &single):
		return eventErrors{single}
	default:
		return eventErrors{{reason, err}}
	}
}

// withFollowUp returns err, which must not be nil, combined with the error of a follow-up step, if there is one.
func withFollowUp(err, followUp error) error {
	if followUp == nil {
		return err
	}

	return fmt.Errorf("%w (follow-up also failed: %w)", err, followUp)
}

func wrapError(err error, operation, object string) error {
	if err == nil {
		return nil
	}

	return fmt.Errorf("%s %s: %w", operation, object, err)
}

// errorMessage formats an error for users. For a gRPC status, it returns only the message.
func errorMessage(err error) string {
	if s, ok := status.FromError(err); ok {
		return s.Message()
	}

	return err.Error()
}

// errWaiting requeues an object whose deletion must wait for another object.
var errWaiting = errors.New("waiting for another object")

// isTransient reports whether an error is routine and needs no event: an update conflict, a wait for another object,
// or cancellation because this node is no longer active.
func isTransient(err error) bool {
	return apierrors.IsConflict(err) || errors.Is(err, context.Canceled) || errors.Is(err, errWaiting)
}
