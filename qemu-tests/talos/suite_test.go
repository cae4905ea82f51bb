//go:build vm

// Package talos tests the extension on real Talos. All tests share one cluster, and each continues from the state that
// the previous one left.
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
	"antler/api/config"
	"antler/qemu-tests/lab"
	"antler/services/metadata"
	"antler/services/platform/talos"
)

// suite holds the shared cluster and the results.
var suite struct {
	cluster *lab.Cluster
	report  lab.Report
	// programs is the directory that scripts/build-talos printed.
	programs string
	// volumes are the acknowledged volumes of the earlier tests.
	volumes []string
	// faults is the number of kernel faults reported so far.
	faults int
	// broken is the name of the failed test that left the cluster unusable.
	broken string
}

const (
	root = "../../build/"
	// timeout aborts a test that hangs. It is not a performance target.
	timeout = 30 * time.Minute
)

func TestMain(m *testing.M) { exit(run(m)) }

func exit(code int) { os.Exit(code) }

func run(m *testing.M) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	suite.report.Name = "talos"
	if !withDRBD() {
		suite.report.Name = "talos-raft"
	}

	suite.programs = os.Getenv("ANTLER_TALOS")
	if suite.programs == "" {
		fmt.Println("ANTLER_TALOS is not set: run `make test-talos`")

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
		fmt.Println("create the machines:", err)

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

// withDRBD reports whether ENGINE selects DRBD.
func withDRBD() bool { return lab.Engine() == config.ReplicationDRBD }

// nodes returns the cluster size. ANTLER_NODES=1 is for quick experiments, and runs only the TestNode* tests.
func nodes() int {
	if os.Getenv("ANTLER_NODES") == "1" {
		return 1
	}

	return 3
}

// begin starts a test and adds it to the report with the given promise.
func begin(t *testing.T, promise string) (context.Context, *lab.Cluster, map[string]any) {
	t.Helper()

	if suite.broken != "" {
		t.Fatalf("cannot continue: %s failed and left the cluster unusable", suite.broken)
	}

	if nodes() == 1 && !strings.HasPrefix(t.Name(), "TestNode") {
		t.Skip("needs three nodes")
	}

	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	figures := map[string]any{}

	t.Cleanup(func() {
		cancel()

		if faults := suite.cluster.KernelFaults(); len(faults) > suite.faults {
			t.Errorf("kernel fault in this test or earlier:\n%s", strings.Join(faults, "\n"))
			suite.faults = len(faults)
		}

		suite.report.Add(lab.Case{Name: strings.TrimPrefix(t.Name(), "Test"), Promise: promise, Passed: !t.Failed(), Figures: figures})

		// Write the report after each test, in case the run is interrupted.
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

// talosctl runs talosctl against the machine, and fails the test on an error.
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

// shutDown shuts the machine down through Talos. It returns how many seconds the service took to stop, and whether
// antlerd exited in time. No Kubernetes is reachable here, so the drain is skipped.
func shutDown(ctx context.Context, t *testing.T, m *lab.Machine) (took float64, inTime bool) {
	t.Helper()

	from := m.Console().Len()

	talosctl(ctx, t, m, "shutdown", "--force", "--wait=false")

	begun, err := m.Console().Wait(ctx, from, containing("service[ext-antler](Stopping)"))
	require.NoError(t, err)

	ended, err := m.Console().Wait(ctx, from, containing("service[ext-antler](Finished)"))
	require.NoError(t, err)
	require.NoError(t, m.AwaitOff(ctx))

	inTime = !slices.ContainsFunc(m.Console().Lines(from), func(line lab.ConsoleLine) bool {
		return strings.Contains(line.Text, "antlerd has not exited after") || strings.Contains(line.Text, "Sending SIGKILL to task ext-antler")
	})

	return ended.At.Sub(begun.At).Round(100 * time.Millisecond).Seconds(), inTime
}

// reconfigure applies a configuration with talosctl, waits until antlerd has started with it, and returns the elapsed
// seconds.
func reconfigure(ctx context.Context, t *testing.T, m *lab.Machine, args ...string) float64 {
	t.Helper()

	from, begun := m.Console().Len(), time.Now()

	awaitTalos(ctx, t, m)
	talosctl(ctx, t, m, args...)

	_, err := m.Console().Wait(ctx, from, isStartedEvent)
	require.NoError(t, err)

	return seconds(begun)
}

// isStartedEvent matches the first event that antlerd emits.
func isStartedEvent(line string) bool {
	event, found := lab.ParseEvent(line)

	return found && event.Kind == "node.started"
}

// awaitTalos waits until the Talos API of a booting machine responds.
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

// unconfigure removes the service's document from the machine configuration. antlerd keeps running.
func unconfigure(ctx context.Context, t *testing.T, m *lab.Machine) {
	t.Helper()

	from := m.Console().Len()

	talosctl(ctx, t, m, "patch", "mc", "--patch", "{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: antler, $patch: delete}")

	_, err := m.Console().Wait(ctx, from, containing(unconfigured))
	require.NoError(t, err)
}

// masterPID returns the PID of mfsmaster.
func masterPID(ctx context.Context, t *testing.T, c *lab.Cluster, m *lab.Machine) int32 {
	t.Helper()

	conn, err := c.Dial(m)
	require.NoError(t, err)

	defer conn.Close()

	// Retry, because a newly started antlerd first has to discover the running containers.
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
