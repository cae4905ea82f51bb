package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"golang.org/x/sys/unix"
)

// Error kinds returned by this package; test for them with errors.Is. Any other error is internal.
var (
	// ErrInvalid means that the request is invalid regardless of the current state.
	ErrInvalid = errors.New("invalid request")
	// ErrNotFound means that the volume does not exist.
	ErrNotFound = errors.New("volume not found")
	// ErrExists means that the name is taken by an object that differs from the requested one.
	ErrExists = errors.New("volume exists")
	// ErrPrecondition means that the current state forbids the operation. Retrying does not help.
	ErrPrecondition = errors.New("volume precondition failed")
	// ErrTooSmall means that a clone would be smaller than its source.
	ErrTooSmall = errors.New("volume too small")
	// ErrInUse means that an attachment, a mount or an export conflicts with the operation.
	ErrInUse = errors.New("volume in use")
	// ErrUnavailable means that MooseFS is not mounted or does not respond. The caller should retry. A change may or
	// may not have been applied.
	ErrUnavailable = errors.New("volumes unavailable")
)

// kindError is an error that matches one of the kinds and has its own message.
type kindError struct {
	kind error
	text string
	// cause is the wrapped error, if any.
	cause error
}

func (f *kindError) Error() string { return f.text }

func (f *kindError) Unwrap() []error {
	if f.cause == nil {
		return []error{f.kind}
	}

	return []error{f.kind, f.cause}
}

// failf returns an error of the given kind.
func failf(kind error, format string, args ...any) error {
	err := fmt.Errorf(format, args...)

	return &kindError{kind: kind, text: err.Error(), cause: errors.Unwrap(err)}
}

// classify prefixes err with the operation and assigns a kind to file system errors.
func classify(op string, err error) error {
	switch {
	case err == nil:
		return nil
	case kindOf(err) != nil:
		return fmt.Errorf("%s: %w", op, err)
	case errors.Is(err, unix.ENOTCONN), errors.Is(err, unix.EIO), errors.Is(err, unix.ETIMEDOUT),
		errors.Is(err, unix.ESTALE), errors.Is(err, unix.ECONNABORTED),
		errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return failf(ErrUnavailable, "%s: MooseFS is not responding, retry when a master is active: %w", op, err)
	case errors.Is(err, unix.ELOOP), errors.Is(err, unix.ENOTDIR), errors.Is(err, unix.EXDEV):
		return failf(ErrPrecondition, "%s: found a link, file or mount point instead of a directory: find out where it came from and move it away: %w", op, err)
	default:
		return fmt.Errorf("%s: %w", op, err)
	}
}

// kindOf returns the kind of err, or nil if it has none.
func kindOf(err error) error {
	for _, kind := range []error{ErrInvalid, ErrNotFound, ErrExists, ErrPrecondition, ErrTooSmall, ErrInUse, ErrUnavailable} {
		if errors.Is(err, kind) {
			return kind
		}
	}

	return nil
}

func isNotExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }
