//go:build vm

// Package talos boots the extension on real Talos, and holds it to what it promises
// there. All tests share one cluster and go on from where the one before ended.
package talos

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/qemu-tests/lab"
	"antler/services/metadata"
	"antler/services/platform/talos"
)

// suite is the one cluster and what was found with it.
var suite struct {
	cluster *lab.Cluster
	report  lab.Report
	// programs is the directory that scripts/build-talos printed.
	programs string
	// volumes were made by the tests before, and acknowledged.
	volumes []string
	// faults of kernels so far.
	faults int
	// broken is the test that left a cluster from which the others can't go on.
	broken string
}

const (
	root = "../../build/"
	// timeout ends a test that waits for what never comes; it judges no time.
	timeout = 20 * time.Minute
)

func TestMain(m *testing.M) { exit(run(m)) }

func exit(code int) { os.Exit(code) }

func run(m *testing.M) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	suite.report.Name = "talos"

	suite.programs = os.Getenv("ANTLER_TALOS")
	if suite.programs == "" {
		fmt.Println("ANTLER_TALOS: is not set: run `make test-talos`")

		return 1
	}

	image, err := lab.OpenTalos(root + "talos")
	if err != nil {
		fmt.Println(err)

		return 1
	}

	suite.cluster, err = lab.New(ctx, lab.Options{
		Dir: root + "lab/talos", Image: image, Agent: root + "lab/agent", Nodes: nodes(), Seed: 1, Progress: os.Stdout,
	})
	if err != nil {
		fmt.Println("make the machines:", err)

		return 1
	}
	defer suite.cluster.Close()

	interrupted := context.AfterFunc(ctx, func() { suite.cluster.Close(); exit(1) })
	defer interrupted()

	code := m.Run()

	if err = suite.report.Write(root+"reports", os.Stdout); err != nil {
		fmt.Println(err)

		return 1
	}

	return code
}

// nodes of the cluster: ANTLER_NODES=1 is for trying things out.
func nodes() int {
	if os.Getenv("ANTLER_NODES") == "1" {
		return 1
	}

	return 3
}

// begin a test that shows the promise.
func begin(t *testing.T, promise string) (context.Context, *lab.Cluster, map[string]any) {
	t.Helper()

	if suite.broken != "" {
		t.Fatalf("%s left no cluster to go on with", suite.broken)
	}

	if nodes() == 1 && !strings.HasPrefix(t.Name(), "TestANode") {
		t.Skip("takes three nodes")
	}

	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	figures := map[string]any{}

	t.Cleanup(func() {
		cancel()

		if faults := suite.cluster.KernelFaults(); len(faults) > suite.faults {
			t.Errorf("a kernel died, or nearly, in this test or before:\n%s", strings.Join(faults, "\n"))
			suite.faults = len(faults)
		}

		suite.report.Add(lab.Case{Name: strings.TrimPrefix(t.Name(), "Test"), Promise: promise, Passed: !t.Failed(), Figures: figures})

		// Also of a run that is ended before all tests have had their turn.
		if err := suite.report.Write(root+"reports", io.Discard); err != nil {
			t.Error(err)
		}

		if t.Failed() {
			suite.broken = t.Name()

			fmt.Print(suite.cluster.ConsoleTails())
		}
	})

	return ctx, suite.cluster, figures
}

// talosctl against the machine; a failure ends the test.
func talosctl(ctx context.Context, t *testing.T, m *lab.Machine, args ...string) string {
	t.Helper()

	out, err := suite.cluster.Talosctl(ctx, suite.programs, m, args...)
	if err != nil {
		t.Fatal(m.Name, err)
	}

	return out
}

func seconds(since time.Time) float64 {
	return time.Since(since).Round(100 * time.Millisecond).Seconds()
}

// stopLimit is twice what Talos gives a service to stop: what Talos itself does about one that
// has ended counts as well, and three emulated nodes share two processors.
const stopLimit = 2 * 10 * time.Second

// shutDown has Talos shut the machine down, and returns how long its service took to
// stop, in seconds, and whether antlerd had ended by then. No Kubernetes is reached from
// here, so there is nothing to be drained.
func shutDown(ctx context.Context, t *testing.T, m *lab.Machine) (took float64, inTime bool) {
	t.Helper()

	from := m.Console().Len()

	talosctl(ctx, t, m, "shutdown", "--force", "--wait=false")

	begun, err := m.Console().Wait(ctx, from, says("service[ext-antler](Stopping)"))
	require.NoError(t, err)

	ended, err := m.Console().Wait(ctx, from, says("service[ext-antler](Finished)"))
	require.NoError(t, err)
	require.NoError(t, m.AwaitOff(ctx))

	require.LessOrEqual(t, ended.At.Sub(begun.At), stopLimit, "on %s", m.Name)

	inTime = !slices.ContainsFunc(m.Console().Lines(from), func(line lab.ConsoleLine) bool {
		return strings.Contains(line.Text, "antlerd has not exited after") || strings.Contains(line.Text, "Sending SIGKILL to task ext-antler")
	})

	return ended.At.Sub(begun.At).Round(100 * time.Millisecond).Seconds(), inTime
}

// reconfigured gives the machine a configuration by talosctl, waits for the antlerd that has
// it, and returns how long that took, in seconds.
func reconfigured(ctx context.Context, t *testing.T, m *lab.Machine, args ...string) float64 {
	t.Helper()

	from, begun := m.Console().Len(), time.Now()

	awaitTalos(ctx, t, m)
	talosctl(ctx, t, m, args...)

	_, err := m.Console().Wait(ctx, from, started)
	require.NoError(t, err)

	return seconds(begun)
}

// started matches the first event of an antlerd.
func started(line string) bool {
	event, found := lab.ParseEvent(line)

	return found && event.Kind == "node.started"
}

// awaitTalos waits until Talos's API answers on a machine that boots.
func awaitTalos(ctx context.Context, t *testing.T, m *lab.Machine) {
	t.Helper()

	for {
		_, err := suite.cluster.Talosctl(ctx, suite.programs, m, "get", "extensions")
		if err == nil {
			return
		}

		select {
		case <-ctx.Done():
			t.Fatal(m.Name, err)
		case <-time.After(time.Second):
		}
	}
}

// unconfigured is the start of the error that the service logs on a node without a configuration.
var unconfigured, _, _ = strings.Cut(talos.ErrUnconfigured.Error(), ":")

// unconfigure takes the service's document out of the machine configuration; antlerd runs on.
func unconfigure(ctx context.Context, t *testing.T, m *lab.Machine) {
	t.Helper()

	from := m.Console().Len()

	talosctl(ctx, t, m, "patch", "mc", "--patch", "{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: antler, $patch: delete}")

	_, err := m.Console().Wait(ctx, from, says(unconfigured))
	require.NoError(t, err)
}

// masterOf is the process that mfsmaster is.
func masterOf(ctx context.Context, t *testing.T, c *lab.Cluster, m *lab.Machine) int32 {
	t.Helper()

	conn, err := c.Dial(m)
	require.NoError(t, err)

	defer conn.Close()

	// An antlerd that has just started looks first what runs.
	for ; ; time.Sleep(time.Second) {
		response, err := antlerv1.NewNodeServiceClient(conn).ListServices(ctx, &antlerv1.ListServicesRequest{})
		require.NoError(t, err)

		for _, service := range response.GetServices() {
			if service.GetName() == metadata.Container && service.GetRunning() {
				return service.GetPid()
			}
		}
	}
}
