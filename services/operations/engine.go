package operations

import (
	"fmt"

	"antler/api/reasons"
	"antler/services/health"
	"antler/services/operations/apierror"
)

// checkSeparateReplicas rejects an operation that only makes sense for replicas that are replicated apart from the Raft
// log. Replicas that follow the log cannot diverge, be granted an epoch while outdated, or move without a vote.
func checkSeparateReplicas(view health.View, operation, why, hint string) error {
	if !view.Cluster.VotersAreReplicas() {
		return nil
	}

	return apierror.Precondition(reasons.NotApplicable, fmt.Sprintf("%s: with %s replication, %s", operation, view.Cluster.Replication(), why), hint)
}
