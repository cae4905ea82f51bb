package provisioner

import (
	"context"
	"net/http"
	"strings"
	"time"

	"antler/services/kubernetes/csidriver"
)

// errorPrefix distinguishes this driver's messages in status.error from those of the snapshot-controller.
const errorPrefix = csidriver.DriverName + ": "

// SnapshotError is the status.error of a VolumeSnapshot or VolumeSnapshotContent.
type SnapshotError struct {
	Message string `json:"message"`
}

// recordSnapshotError writes the cause of a failed attempt to status.error, which backup tools read instead of events.
// markSnapshotReady clears it.
func (p *Provisioner) recordSnapshotError(ctx context.Context, s *VolumeSnapshot, cause error) error {
	message := errorPrefix + errorMessage(cause)
	failure := patch{"message": message, "time": p.Now().UTC().Format(time.RFC3339)}
	status := patch{"status": patch{"error": failure}}

	content, err := p.boundContent(ctx, s)
	if err != nil {
		return err
	}

	// Only a snapshot that is known to be this driver's is declared not ready.
	if content != nil {
		status = patch{"status": patch{"error": failure, "readyToUse": false}}
	}

	// The snapshot-controller overwrites a VolumeSnapshot's error with that of its content.
	if content != nil && content.Status.Handle == "" && content.Status.Error.Message != message {
		err := p.Snapshots.Write(ctx, http.MethodPatch, contentKey(content.Metadata.Name), newPatch(content.Metadata.UID, nil, status), "status")
		if err != nil {
			return wrapError(err, "update status of VolumeSnapshotContent", content.Metadata.Name)
		}
	}

	// Without a content, the VolumeSnapshot may yet turn out to be another driver's, so the controller's error stays.
	current := s.Status.Error.Message
	if current == message || content == nil && current != "" && !strings.HasPrefix(current, errorPrefix) {
		return nil
	}

	err = p.Snapshots.Write(ctx, http.MethodPatch, snapshotKey(s), newPatch(s.Metadata.UID, nil, status), "status")

	return wrapError(err, "update status of VolumeSnapshot", s.Metadata.Namespace+"/"+s.Metadata.Name)
}
