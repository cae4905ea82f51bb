//go:build vm

// Package failover tests the failover guarantees, each in one short test. The tests run in both labs and with both
// engines, unless they say otherwise. Most share one cluster, and must leave it healthy.
package failover

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"antler/qemu-tests/lab"
)

// suite holds the shared cluster and the results.
var suite struct {
	cluster *lab.Cluster
	volume  string
	report  lab.Report
	seed    uint64
	// broken is the name of the test after which the cluster did not recover, or "".
	broken string
	// reported are the failures found on the consoles, which persist for the cluster's lifetime. Each fails one test.
	reported sync.Map
}

const (
	root = "../../build/"
	// timeout stops a test that hangs. It is not a performance limit.
	timeout = 12 * time.Minute
	// recoverTimeout is the time that the cluster has to become healthy after a failed test.
	recoverTimeout = 3 * time.Minute
	// shutdownTimeout is the time that a machine has to shut down gracefully.
	shutdownTimeout = 2 * time.Minute
)

func TestMain(m *testing.M) {
	ctx, cancel := context.WithCancel(context.Background())
	code := runSuite(ctx, m)

	cancel()
	exit(code)
}

func exit(code int) { os.Exit(code) }

// runSuite boots the cluster, runs the tests and writes the report. Ctrl-C also stops the machines.
func runSuite(ctx context.Context, m *testing.M) int {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()

	suite.report.Name = cmp.Or(os.Getenv("REPORT"), "failover")
	suite.report.Partial = os.Getenv("ONLY") != ""

	if err := suite.report.Begin(root + "reports"); err != nil {
		fmt.Println(err)

		return 1
	}

	suite.seed = uint64(time.Now().UnixNano())

	if given, err := strconv.ParseUint(os.Getenv("SEED"), 10, 64); err == nil {
		suite.seed = given
	}

	fmt.Println("seed", suite.seed)

	defer func() {
		if suite.cluster != nil {
			suite.cluster.Close()
		}
	}()

	interrupted := context.AfterFunc(ctx, func() {
		fmt.Println("interrupted: stopping the machines")

		if suite.cluster != nil {
			suite.cluster.Close()
		}

		exit(1)
	})
	defer interrupted()

	err := boot(ctx)
	if err != nil {
		fmt.Println("boot the cluster:", err)

		if suite.cluster != nil {
			fmt.Print(suite.cluster.ConsoleTails())
		}

		return 1
	}

	code := m.Run()

	if err = suite.report.Write(root+"reports", os.Stdout); err != nil {
		fmt.Println(err)

		return 1
	}

	return code
}

func boot(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, scenarioTimeout())
	defer cancel()

	image, err := lab.SelectedImage(root)
	if err != nil {
		return err
	}

	options := lab.Options{
		Dir: root + "lab/failover", Image: image, Agent: root + "lab/agent", Seed: suite.seed, Progress: os.Stdout,
		DiskFaults: !benchmarking(),
	}
	options.SizeForFiles(maxFileCount())

	booted, err := lab.Boot(ctx, options)
	if booted == nil {
		return err
	}

	suite.cluster, suite.volume = booted.Cluster, booted.Volume
	if err != nil {
		return err
	}

	if err = setProfile(ctx, suite.cluster); err != nil {
		return err
	}

	suite.report.Add(lab.Case{
		Name: "FirstBoot", Promise: "blank disks become a serving cluster without operator action", Passed: true,
		Figures: map[string]any{"boot_to_serving_s": booted.ToServing.Round(100 * time.Millisecond).Seconds()},
	})

	return nil
}
