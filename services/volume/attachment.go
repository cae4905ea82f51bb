package volume

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Attachment records that a node uses a volume, and in which mode.
type Attachment struct {
	// Exclusive forbids attachments on other nodes.
	Exclusive bool `json:"alone,omitempty"`
	// ReadOnly means that the node does not write to the volume.
	ReadOnly bool      `json:"readOnly,omitempty"`
	Since    time.Time `json:"since"`
}

// Attach records an attachment of the volume with the given name and ID to a node. It is idempotent. It returns
// ErrInUse, naming the other node, if an attachment conflicts, and ErrExists if this node is already attached in a
// different mode.
func (s *Store) Attach(ctx context.Context, name, id, node string, use Attachment) (Volume, error) {
	return s.update(ctx, fmt.Sprintf("attach volume %.*s to %.100s", MaxName, name, node), name, id, func(r *record) (bool, error) {
		if have, ok := r.Attachments[node]; ok {
			if have.Exclusive != use.Exclusive || have.ReadOnly != use.ReadOnly {
				return false, failf(ErrExists, "already attached to %s in a different mode: detach it first", node)
			}

			return false, nil
		}

		for other, have := range r.Attachments {
			if have.Exclusive || use.Exclusive {
				return false, failf(ErrInUse, "attached to %s since %s, and exclusive access allows only one node: wait until the volume's pods on that node are gone; if %s is permanently down, see `antlerctl volume release`",
					other, have.Since.Format(time.RFC3339), other)
			}
		}

		if r.Attachments == nil {
			r.Attachments = map[string]Attachment{}
		}

		use.Since = s.opts.Now().UTC().Truncate(time.Second)
		r.Attachments[node] = use

		return true, nil
	})
}

// Detach removes a node's attachment, or all attachments if node is empty. It is idempotent.
func (s *Store) Detach(ctx context.Context, name, id, node string) (Volume, error) {
	return s.update(ctx, fmt.Sprintf("detach volume %.*s", MaxName, name), name, id, func(r *record) (bool, error) {
		before := len(r.Attachments)

		maps.DeleteFunc(r.Attachments, func(of string, _ Attachment) bool { return node == "" || of == node })

		return len(r.Attachments) != before, nil
	})
}

// ReleaseAttachment removes the attachment of a dead node. It calls dead with the change lock held, because a node
// that has recovered may have attached the volume again. It is idempotent.
func (s *Store) ReleaseAttachment(ctx context.Context, name, id, node string, dead func() bool) (released bool, err error) {
	_, err = s.update(ctx, fmt.Sprintf("detach volume %.*s from dead node %.100s", MaxName, name, node), name, id, func(r *record) (bool, error) {
		if _, used := r.Attachments[node]; !used || !dead() {
			return false, nil
		}

		delete(r.Attachments, node)

		released = true

		return true, nil
	})

	return released && err == nil, err
}

// AttachedNodes returns the sorted names of the nodes that v is attached to.
func (v Volume) AttachedNodes() []string { return slices.Sorted(maps.Keys(v.Attachments)) }

// AttachedNodesText returns AttachedNodes as a comma-separated list.
func (v Volume) AttachedNodesText() string { return strings.Join(v.AttachedNodes(), ", ") }
