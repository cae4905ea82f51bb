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

// restoreFrom goes the way of a person who has picked a source, and returns the plan.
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
			r.cluster.Logf("given up: %s", line)
		}
	}
}

// lostAfterRestore is how many of the acknowledged operations aren't true any more. No client may have been told of an error.
func (r *run) lostAfterRestore() int {
	lost := 0

	for _, w := range r.clients() {
		result, err := r.checkOf(w)
		require.NoError(r, err)
		r.noErrors(w, result)

		lost += len(result.Lost) + len(result.Altered) + len(result.Undone)
	}

	return lost
}

// restored ends a way on which something may have been given up, and adds it to the report. What is left can be deleted, and
// of what clients write from then on nothing is lost, whichever replica serves, though the chunkservers have chunks that the
// metadata doesn't know.
func (r *run) restored(name, promise string, figures map[string]any) {
	r.forget()
	r.settle("the restore")
	r.finishWork()
	r.readAgain(r.readBack(figures))
	r.otherSide()
	r.neverTwo(figures)
	r.part(name, promise, figures)
}

// awaitBackup waits for one of the machine that reaches further than the version.
func (r *run) awaitBackup(m *lab.Machine, version uint64) *antlerv1.MetadataSource {
	for began := time.Now(); time.Since(began) < bootTime; r.pass(5 * time.Second) {
		found := r.backups(m)
		if len(found) > 0 && found[0].GetVersion() > version {
			return found[0]
		}
	}

	r.Fatalf("%s makes no backup", m.Name)

	return nil
}

// backups of the machine, the best first.
func (r *run) backups(m *lab.Machine) []*antlerv1.MetadataSource {
	return slices.DeleteFunc(r.sources().GetSources(), func(s *antlerv1.MetadataSource) bool {
		return !strings.HasPrefix(s.GetName(), m.Name+"/backup-")
	})
}

// bestSource is what a person would pick who waits until every node has told what
// it has.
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

// sources asks until no node that is on is silent any more: they may have just
// come back.
func (r *run) sources() *antlerv1.ListSourcesResponse {
	ctx, cancel := context.WithTimeout(r.ctx, bootTime)
	defer cancel()

	client := antlerv1.NewMetadataServiceClient(r.dial())

	for {
		reply, err := client.ListSources(ctx, &antlerv1.ListSourcesRequest{})
		require.NoError(r, err)

		if !slices.ContainsFunc(reply.GetSilent(), func(name string) bool { return r.cluster.Machine(name).On() }) {
			return reply
		}

		r.cluster.Logf("sources: %v are silent", reply.GetSilent())
		r.pass(time.Second)
	}
}

func (r *run) sourceCalled(name string) *antlerv1.MetadataSource {
	sources := r.sources().GetSources()
	i := slices.IndexFunc(sources, func(s *antlerv1.MetadataSource) bool { return s.GetName() == name })
	require.GreaterOrEqual(r, i, 0, "%s is not among %v", name, sources)

	return sources[i]
}
