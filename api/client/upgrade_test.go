package client

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
)

// stallingContext blocks the goroutine that cancels a child context, after the child is done and until release is
// closed. The context package calls the stop function of a parent's AfterFunc as the last step of a cancellation.
type stallingContext struct {
	context.Context
	release <-chan struct{}
}

func (s stallingContext) Done() <-chan struct{} { return s.release }

func (s stallingContext) AfterFunc(func()) func() bool {
	return func() bool {
		<-s.release

		return true
	}
}

func TestUploadReturnsImageReadError(t *testing.T) {
	c := startCluster(t, map[string]antlerv1.NodeServiceServer{"n1": &fakeNode{}})
	unreadable := errors.New("input/output error")
	image := &Image{Header: &antlerv1.UpgradeRequest_Begin{RootSize: imageSize}, Data: io.NopCloser(iotest.ErrReader(unreadable))}

	_, err := c.WithNode("n1").upload(stallingContext{context.Background(), t.Context().Done()}, image, func(Progress) {})
	require.ErrorIs(t, err, unreadable)
}
