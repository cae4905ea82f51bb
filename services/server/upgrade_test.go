package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/resources"
	"antler/image/slots"
	"antler/services/health/healthtest"
	"antler/services/platform/appliance"
	"antler/services/platform/appliance/upgrade"
)

// fakeSystems records what it receives.
type fakeSystems struct {
	err       error
	got       map[string]string // node name to the SHA-256 of its data
	node      string
	restarted *[]string
	written   func() // called after the data is written
}

// Inspect implements Systems.
func (f fakeSystems) Inspect() (upgrade.Info, error) {
	return upgrade.Info{
		Boot: slots.BootInfo{Slot: "b", Loader: true, Trial: true}, State: slots.State{Slot: "a"},
		BootID: "boot of " + f.node, Unmet: "the replica", Root: "antler.root=1:ab",
	}, nil
}

// Upgrade implements Systems.
func (f fakeSystems) Upgrade(ctx context.Context, system upgrade.Image, data io.Reader, progress upgrade.Progress, mayTry func(context.Context) error) (string, error) {
	if f.err != nil {
		return "", f.err
	}

	all, err := io.ReadAll(io.LimitReader(data, system.RootSize))
	progress(upgrade.Writing, int64(len(all)), system.RootSize)
	f.got[f.node] = fmt.Sprintf("%x", sha256.Sum256(all))

	if f.written != nil {
		f.written()
	}

	return "b", errors.Join(err, mayTry(ctx))
}

// Restart implements Systems.
func (f fakeSystems) Restart() error {
	*f.restarted = append(*f.restarted, f.node)

	return nil
}

func newUpgradable(t *testing.T, err error) (c *testCluster, got map[string]string, restarted *[]string) {
	t.Helper()

	got, restarted = map[string]string{}, &[]string{}
	c = newClusterWith(t, func(o *Options) {
		o.Systems = fakeSystems{node: o.Config.Node.Name, err: err, got: got, restarted: restarted}
	})

	return c, got, restarted
}

// sendUpgrade upgrades a node with 3 MiB of data and returns the replies.
func sendUpgrade(ctx context.Context, conn *grpc.ClientConn) (replies []*antlerv1.UpgradeResponse, sum string, err error) {
	return sendUpgradeWith(ctx, conn, "")
}

// sendUpgradeWith sends a system with the given kernel arguments.
func sendUpgradeWith(ctx context.Context, conn *grpc.ClientConn, arguments string) (replies []*antlerv1.UpgradeResponse, sum string, err error) {
	stream, err := antlerv1.NewNodeServiceClient(conn).Upgrade(ctx)
	if err != nil {
		return nil, "", err
	}

	hash := sha256.New()

	_ = stream.Send(&antlerv1.UpgradeRequest{Part: &antlerv1.UpgradeRequest_Begin_{Begin: &antlerv1.UpgradeRequest_Begin{Arguments: arguments, RootSize: 3 << 20}}})

	for i := range 3 {
		data := make([]byte, 1<<20)
		data[0] = byte(i)
		hash.Write(data)

		_ = stream.Send(&antlerv1.UpgradeRequest{Part: &antlerv1.UpgradeRequest_Data{Data: data}})
	}

	_ = stream.CloseSend()

	for {
		reply, err := stream.Recv()
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = nil
			}

			return replies, fmt.Sprintf("%x", hash.Sum(nil)), err
		}

		replies = append(replies, reply)
	}
}

func TestUpgradeStreamsImageToNode(t *testing.T) {
	c, got, restarted := newUpgradable(t, nil)
	c.serve("n1", 5)

	replies, sum, err := sendUpgrade(t.Context(), c.dial("n3", c.files.Admin))
	require.NoError(t, err)
	require.Equal(t, map[string]string{"n3": sum}, got)
	require.True(t, replies[len(replies)-1].GetDone())
	require.Equal(t, "b", replies[len(replies)-1].GetSlot())
	require.Equal(t, upgrade.Writing, replies[0].GetStep())

	// A forwarded call streams in both directions.
	ctx := metadata.AppendToOutgoingContext(t.Context(), config.NodeMetadataKey, "n2")
	replies, sum, err = sendUpgrade(ctx, c.dial("n1", c.files.Admin))
	require.NoError(t, err)
	require.Equal(t, sum, got["n2"])
	require.True(t, replies[len(replies)-1].GetDone())
	require.Equal(t, []string{"n3", "n2"}, *restarted)
}

func TestUpgradeErrors(t *testing.T) {
	c, got, restarted := newUpgradable(t, nil)

	_, _, err := sendUpgrade(t.Context(), c.dial("n2", c.files.Admin))
	require.Equal(t, codes.FailedPrecondition, status.Code(err), "no active master")
	require.Equal(t, "NOT_HEALTHY", reasonOf(t, err))

	_, _, err = sendUpgrade(t.Context(), c.dial("n2", c.files.Reader))
	require.Equal(t, codes.PermissionDenied, status.Code(err))

	// Waiting does not fix a mismatch, so it has a reason on which antlerctl does not retry.
	c.serve("n1", 5)
	c.setVerifyState(resources.VerifyMismatch)

	_, _, err = sendUpgrade(t.Context(), c.dial("n2", c.files.Admin))
	require.Equal(t, "REPLICAS_DIFFER", reasonOf(t, err))

	c, _, _ = newUpgradable(t, fmt.Errorf("no slots: %w", upgrade.ErrRefused))
	c.serve("n1", 5)

	_, _, err = sendUpgrade(t.Context(), c.dial("n2", c.files.Admin))
	require.Equal(t, "UPGRADE_REFUSED", reasonOf(t, err))
	require.Empty(t, got)
	require.Empty(t, *restarted)
}

// Another node may fail or be upgraded during the minutes of writing, so the preconditions are checked again.
func TestUpgradeRechecksBeforeRestart(t *testing.T) {
	for why, change := range map[string]func(*resources.NodeReportSpec){
		"n2 is unreachable":                 func(r *resources.NodeReportSpec) { r.Alive = false },
		"n2 is shutting down or restarting": func(r *resources.NodeReportSpec) { r.Report.Leaving = true },
	} {
		t.Run(why, func(t *testing.T) {
			var c *testCluster

			got, restarted := map[string]string{}, []string{}

			c = newClusterWith(t, func(o *Options) {
				o.Systems = fakeSystems{node: o.Config.Node.Name, got: got, restarted: &restarted, written: func() {
					report := resources.NewNodeReport("n2")
					report.TypedSpec().Alive = true
					report.TypedSpec().Report = healthtest.Report("n2", "n1", 5)
					change(report.TypedSpec())
					c.put(c.node("n1"), report)
				}}
			})
			c.serve("n1", 5)

			_, _, err := sendUpgrade(t.Context(), c.dial("n1", c.files.Admin))
			require.Equal(t, "NOT_HEALTHY", reasonOf(t, err))
			require.ErrorContains(t, err, "the new system was written, but no trial boot is scheduled: this node cannot restart now: "+why)
			require.Contains(t, got, "n1")
			require.Empty(t, restarted)
		})
	}
}

// A node that runs k3s rejects an image without it.
func TestUpgradeKeepsK3s(t *testing.T) {
	c, got, restarted := newUpgradable(t, nil)
	c.serve("n1", 5)

	k3s := appliance.InspectK3s(&config.Config{}, t.TempDir())
	k3s.TypedSpec().Role, k3s.TypedSpec().Version = config.K3sServer, "v1.33.1+k3s1"
	c.put(c.node("n2"), k3s)

	_, _, err := sendUpgrade(t.Context(), c.dial("n2", c.files.Admin))
	require.Equal(t, "UPGRADE_REFUSED", reasonOf(t, err))
	require.ErrorContains(t, err, "does not declare that it includes k3s")
	require.Empty(t, got)
	require.Empty(t, *restarted)

	_, sum, err := sendUpgradeWith(t.Context(), c.dial("n2", c.files.Admin), "antler.root=1:ab antler.k3s=v1.34.0+k3s1")
	require.NoError(t, err)
	require.Equal(t, sum, got["n2"])

	// A node that is configured for k3s but never ran it loses nothing.
	without := appliance.InspectK3s(&config.Config{}, t.TempDir())
	without.TypedSpec().Role, without.TypedSpec().Error = config.K3sServer, "this image was built without k3s"
	c.put(c.node("n3"), without)

	_, sum, err = sendUpgrade(t.Context(), c.dial("n3", c.files.Admin))
	require.NoError(t, err)
	require.Equal(t, sum, got["n3"])
}

func TestUpgradeRefusesToSkipAK3sVersion(t *testing.T) {
	c, got, _ := newUpgradable(t, nil)
	c.serve("n1", 5)

	k3s := appliance.InspectK3s(&config.Config{}, t.TempDir())
	k3s.TypedSpec().Role, k3s.TypedSpec().Version, k3s.TypedSpec().Joined = config.K3sServer, "v1.33.1+k3s1", true
	c.put(c.node("n2"), k3s)

	_, _, err := sendUpgradeWith(t.Context(), c.dial("n2", c.files.Admin), "antler.root=1:ab antler.k3s=v1.35.0+k3s1")
	require.Equal(t, "UPGRADE_REFUSED", reasonOf(t, err))
	require.ErrorContains(t, err, "cannot skip a minor version")
	require.Empty(t, got)
}

func TestGetSystem(t *testing.T) {
	c, _, _ := newUpgradable(t, nil)

	system, err := antlerv1.NewNodeServiceClient(c.dial("n2", c.files.Reader)).GetSystem(t.Context(), &antlerv1.GetSystemRequest{})
	require.NoError(t, err)
	require.Equal(t, "n2", system.GetNode())
	require.Equal(t, "b", system.GetSlot())
	require.Equal(t, "a", system.GetDefaultSlot())
	require.True(t, system.GetTrial())
	require.Equal(t, "the replica", system.GetMissing())
	require.Equal(t, "boot of n2", system.GetBootId())
}
