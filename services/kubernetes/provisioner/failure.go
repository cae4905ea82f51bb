package provisioner

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/status"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// Reasons of events about what did not work.
const (
	reasonProvision = "ProvisioningFailed"
	reasonDelete    = "VolumeFailedDelete"
	reasonExpand    = "VolumeResizeFailed"
	reasonModify    = "VolumeModifyFailed"
	reasonSnapshot  = "SnapshotFailed"
)

// eventError is an error with another reason than its queue's.
type eventError struct {
	reason string
	err    error
}

func (f eventError) Error() string { return f.err.Error() }

func (f eventError) Unwrap() error { return f.err }

// eventErrors are several at once.
type eventErrors []eventError

func (f eventErrors) Error() string { return errors.Join(f.Unwrap()...).Error() }

func (f eventErrors) Unwrap() []error {
	out := make([]error, len(f))
	for i, err := range f {
		out[i] = err
	}

	return out
}

// toEventErrors returns what there is to tell about err, with reason where it has no
// other one.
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

// withFollowUp returns err, which is not nil, with what else went wrong if anything did.
func withFollowUp(err, followUp error) error {
	if followUp == nil {
		return err
	}

	return fmt.Errorf("%w (and then: %w)", err, followUp)
}

func wrapError(err error, operation, object string) error {
	if err == nil {
		return nil
	}

	return fmt.Errorf("%s %s: %w", operation, object, err)
}

// errorMessage is an error as people should read it: of a call's the message alone.
func errorMessage(err error) string {
	if s, ok := status.FromError(err); ok {
		return s.Message()
	}

	return err.Error()
}

// errAwaitingDeletion is for what waits until another object is gone.
var errAwaitingDeletion = errors.New("another object is being deleted first")

// isTransient reports whether an error is no news to anybody: somebody else has
// changed the object, or another one is just going, or this node's time is over.
func isTransient(err error) bool {
	return apierrors.IsConflict(err) || errors.Is(err, context.Canceled) || errors.Is(err, errAwaitingDeletion)
}
