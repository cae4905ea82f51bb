package command

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
)

func TestResolveShowsBothSidesFirst(t *testing.T) {
	path := cluster(t)

	code, out, errs := run(t, t.Context(), "", "-c", path, "replication", "resolve", "--keep", "n2")
	require.Equal(t, exitOK, code, errs)
	require.Equal(t, `n2:
  - it is active

n1:
  - it reaches 95
  - it was down

Permanently lost, except for the metadata, which is saved as n1/backup-replica-7-95:
  - what only n1 has

The last change on n1 was at 1970-01-01T00:00:00Z, by its clock.

No replica was changed. To proceed:
  antlerctl replication resolve --keep n2 --discard n1 --reason "..."
`, out)

	code, out, errs = run(t, t.Context(), "", "-c", path, "replication", "resolve", "--keep", "n2", "--discard", "n1", "--reason", "down")
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, out, "n1 is resyncing from n2; its own metadata is saved as n1/backup-replica-7-95")

	code, _, errs = run(t, t.Context(), "", "-c", path, "replication", "resolve")
	require.NotEqual(t, exitOK, code)
	require.Contains(t, errs, "keep")
}

func TestReplicationMoveShowsNextStep(t *testing.T) {
	for _, test := range []struct {
		name, want string
		reply      *antlerv1.MoveReplicaResponse
	}{
		{
			"as configured", "The replicas are on n1 and n2.\nThis matches the configuration of n1.\n",
			&antlerv1.MoveReplicaResponse{Replicas: []string{"n1", "n2"}, Done: true, Node: "n1"},
		},
		{
			"pending", "The replicas are on n1 and n2.\n\nThe replica on n2 would move to n3. There is only one complete replica until the resync finishes.\n\n" +
				"Nothing was changed. To proceed:\n  antlerctl replication move --apply --reason \"...\"\n",
			&antlerv1.MoveReplicaResponse{Replicas: []string{"n1", "n2"}, From: "n2", To: "n3"},
		},
		{
			"refused", "The replicas are on n1 and n2.\n\nThe replica on n2 would move to n3. This is not possible now: n2 is active\n",
			&antlerv1.MoveReplicaResponse{Replicas: []string{"n1", "n2"}, From: "n2", To: "n3", Refused: "n2 is active"},
		},
		{
			"done", "The replicas are on n1 and n3.\nn3 is resyncing; `antlerctl status` shows the progress. You can now configure n2.\n",
			&antlerv1.MoveReplicaResponse{Replicas: []string{"n1", "n3"}, From: "n2", To: "n3", Done: true},
		},
	} {
		var out strings.Builder

		require.NoError(t, showReplicaMove(&out, test.reply), test.name)
		require.Equal(t, test.want, out.String(), test.name)
	}
}
