//go:build vm

package faults

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/qemu-tests/lab"
)

// restoreFrom previews and then runs a restore from the source, as an operator would, and returns the plan.
func (r *run) restoreFrom(source *antlerv1.MetadataSource) *antlerv1.RestorePlan {
	last := r.restore(&antlerv1.RestoreRequest{Source: source.GetName()})
	require.Equal(r, source.GetVersion(), last.GetPlan().GetSource().GetVersion())

	plan := last.GetPlan()

	last = r.restore(&antlerv1.RestoreRequest{Source: source.GetName(), LoseAfter: source.GetVersion(), Reason: "a test"})
	require.True(r, last.GetProgress().GetDone())

	r.awaitSettled()
	r.version = source.GetVersion()

	return plan
}

// requireLossReported checks that the plan names the range of changes that were served and that the source lacks.
func (r *run) requireLossReported(plan *antlerv1.RestorePlan) {
	require.Greater(r, plan.GetServedVersion(), plan.GetSource().GetVersion())
	require.NotEmpty(r, plan.GetGivenUp())
	require.Contains(r, plan.GetGivenUp()[0], strconv.FormatUint(plan.GetSource().GetVersion(), 10))
}

func (r *run) restore(request *antlerv1.RestoreRequest) (last *antlerv1.RestoreResponse) {
	stream, err := antlerv1.NewMetadataServiceClient(r.dial()).Restore(r.ctx, request)
	require.NoError(r, err)

	for {
		reply, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return last
		}

		require.NoError(r, err)

		last = reply
		for _, line := range reply.GetPlan().GetGivenUp() {
			r.cluster.Logf("data lost: %s", line)
		}
	}
}

// lostAfterRestore returns the number of acknowledged operations that are lost. It fails if a client got an error.
func (r *run) lostAfterRestore() int {
	lost := 0

	for _, w := range r.clients() {
		result, err := r.checkClient(w)
		require.NoError(r, err)
		r.checkNoErrors(w, result)

		lost += len(result.Lost) + len(result.Altered) + len(result.Undone)
	}

	return lost
}

// checkAfterRestore finishes a recovery that may have lost data, and adds it to the report. It checks that the
// remaining data can be deleted, and that no new write is lost on either replica, although the chunkservers hold
// chunks that the metadata does not know.
func (r *run) checkAfterRestore(name, promise string, figures map[string]any) {
	r.resetClients()
	r.settle("the restore")
	r.finishWork()
	r.readAgain(r.readBack(figures))
	r.checkOnStandby()
	r.checkInvariants(figures)
	r.addCase(name, promise, figures)
}

// awaitBackup waits for a backup on the machine that is newer than the version.
func (r *run) awaitBackup(m *lab.Machine, version uint64) *antlerv1.MetadataSource {
	for began := time.Now(); time.Since(began) < bootTimeout; r.sleep(5 * time.Second) {
		found := r.backups(m)
		if len(found) > 0 && found[0].GetVersion() > version {
			return found[0]
		}
	}

	r.Fatalf("timed out waiting for a backup on %s", m.Name)

	return nil
}

// backups returns the machine's backups, best first.
func (r *run) backups(m *lab.Machine) []*antlerv1.MetadataSource {
	return slices.DeleteFunc(r.sources().GetSources(), func(s *antlerv1.MetadataSource) bool {
		return !strings.HasPrefix(s.GetName(), m.Name+"/backup-")
	})
}

// bestSource returns the source that an operator would choose after every node has listed its sources.
func (r *run) bestSource() *antlerv1.MetadataSource {
	reply := r.sources()

	for _, s := range reply.GetSources() {
		r.cluster.Logf("source %s: version %d, lacks %d: %s", s.GetName(), s.GetVersion(), s.GetLostChanges(), s.GetNote()+s.GetProblem())
	}

	best := reply.GetSources()[0]
	require.True(r, strings.HasSuffix(best.GetName(), "/metalogger"), best)
	require.NotZero(r, best.GetVersion())

	return best
}

// sources lists the sources, and retries until every running node responds. A node may have just rebooted.
func (r *run) sources() *antlerv1.ListSourcesResponse {
	ctx, cancel := context.WithTimeout(r.ctx, bootTimeout)
	defer cancel()

	client := antlerv1.NewMetadataServiceClient(r.dial())

	for {
		reply, err := client.ListSources(ctx, &antlerv1.ListSourcesRequest{})
		require.NoError(r, err)

		if !slices.ContainsFunc(reply.GetSilent(), func(name string) bool { return r.cluster.Machine(name).On() }) {
			return reply
		}

		r.cluster.Logf("sources: %v did not respond", reply.GetSilent())
		r.sleep(time.Second)
	}
}

func (r *run) sourceNamed(name string) *antlerv1.MetadataSource {
	sources := r.sources().GetSources()
	i := slices.IndexFunc(sources, func(s *antlerv1.MetadataSource) bool { return s.GetName() == name })
	require.GreaterOrEqual(r, i, 0, "%s is not among %v", name, sources)

	return sources[i]
}
