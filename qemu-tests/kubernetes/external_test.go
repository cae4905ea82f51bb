//go:build vm

package kubernetes

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/controlplane"
	"antler/services/kubernetes/csidriver"
)

const (
	// externalTimeout aborts and fails the suite.
	externalTimeout = "4h"
	// filtered is ginkgo's skip message for a test that was not selected.
	filtered = "skipped"
)

// unsupported lists name patterns of the upstream tests that cannot run here.
var unsupported = []struct{ pattern, reason string }{
	{`\[Disruptive\]`, "needs SSH access to the node"},
	{`\[Feature:Windows\]|ntfs`, "needs Windows"},
	{`xfs|ext3|ext4`, "needs a file system other than MooseFS"},
	{`block volmode`, "needs block volumes"},
	{`any volume data source`, "needs a populator's images from a registry"},
	{`correct filesystem size`, "expects the volume's size from df, which needs a per-volume mount (CLASS=" + ownClass + ")"},
}

// skipPatterns returns the patterns of the tests to skip for the StorageClass.
func skipPatterns(class string) []string {
	var patterns []string

	for _, entry := range unsupported {
		if class != ownClass || !strings.Contains(entry.reason, ownClass) {
			patterns = append(patterns, entry.pattern)
		}
	}

	return patterns
}

// skipReason returns the suite's own reason for skipping a test, or the reason that the test was not selected.
func skipReason(test, message string) string {
	if message != filtered {
		return message
	}

	for _, entry := range unsupported {
		if regexp.MustCompile(entry.pattern).MatchString(test) {
			return entry.reason
		}
	}

	return "not selected by FOCUS"
}

// TestExternalStorage runs Kubernetes's storage driver tests (test/e2e/storage/external) that match the regular
// expression FOCUS.
func TestExternalStorage(t *testing.T) {
	e2e := os.Getenv("ANTLER_E2E")
	require.NotEmpty(t, e2e, "ANTLER_E2E is not set: run `make test-kubernetes-external`")

	report := &lab.Report{Name: "kubernetes-external"}
	k := &testCase{T: t, ctx: t.Context(), result: lab.Case{Name: "Boot", Promise: "a cluster is ready to run the pods of Kubernetes's storage tests"}}

	t.Cleanup(func() {
		k.result.Passed = len(report.Cases) > 0
		report.Add(k.result)
		require.NoError(t, report.Write(root+"reports", os.Stdout))
	})

	s := boot(t.Context(), t)
	k.suite = s

	k.begin()
	k.ensureKubelets()
	k.must(s.plane.InstallSnapshotCRDs(k.ctx, os.Getenv("ANTLER_CRDS")))
	k.must(s.plane.CreateSnapshotClass(k.ctx, "moosefs", csidriver.DriverName, "Delete"))

	_, err := s.plane.Admin.StorageV1().VolumeAttributesClasses().Create(k.ctx, &storagev1.VolumeAttributesClass{
		ObjectMeta: metav1.ObjectMeta{Name: "moosefs-attributes"}, DriverName: csidriver.DriverName, Parameters: map[string]string{"trashTime": "1h"},
	}, metav1.CreateOptions{})
	k.must(err)

	k.createOwnClass()

	x := external{testCase: k, bin: e2e, dir: filepath.Join(s.plane.Dir, "e2e"), class: cmp.Or(os.Getenv("CLASS"), sharedClass)}
	k.must(errors.Join(os.MkdirAll(x.dir, 0o755), os.MkdirAll(root+"reports", 0o755)))
	x.loadImages()

	runErr := x.run()
	cases, skipped, err := readJUnit(filepath.Join(x.dir, "junit_01.xml"))

	for _, c := range cases {
		report.Add(c)

		if !c.Passed {
			t.Errorf("%s: %s", c.Name, c.Failures)
		}
	}

	list := root + "reports/kubernetes-external-skipped.txt"
	writeErr := os.WriteFile(list, []byte(formatSkipped(skipped, true)), 0o644)
	fmt.Printf("skipped, by reason (full list in %s):\n%s", list, formatSkipped(skipped, false))
	require.NoError(t, errors.Join(runErr, err, writeErr), "see %s", filepath.Join(x.dir, "e2e.log"))
	require.NotEmpty(t, cases, "no runnable test matches FOCUS")
}

// external runs the upstream suite.
type external struct {
	*testCase

	bin, dir, class string
}

// writeDriverManifest writes the driver's capabilities for the selected StorageClass, and returns the file's path.
func (x external) writeDriverManifest() (string, error) {
	text, err := os.ReadFile("testdata/external-driver.yaml")
	if err != nil {
		return "", err
	}

	path, err := filepath.Abs(filepath.Join(x.dir, "driver.yaml"))
	text = bytes.Replace(text, []byte("FromExistingClassName: "+sharedClass+"\n"), []byte("FromExistingClassName: "+x.class+"\n"), 1)

	return path, errors.Join(err, os.WriteFile(path, text, 0o600))
}

// loadImages builds the images of the suite's pods, under the names that the suite uses, and imports them on the
// nodes.
func (x external) loadImages() {
	x.Helper()

	list, err := x.command("--list-images").Output()
	x.must(err)

	entrypoints := map[string][]string{}

	for _, name := range strings.Fields(string(list)) {
		switch {
		// The suite needs only a shell from the other two images.
		case strings.HasPrefix(name, "localhost/busybox:"), strings.HasPrefix(name, "localhost/nginx:"), strings.HasPrefix(name, "localhost/jessie-dnsutils:"):
			entrypoints[name] = nil
		case strings.HasPrefix(name, "localhost/agnhost:"):
			entrypoints[name] = []string{"/agnhost"}
		}
	}

	archive := filepath.Join(x.dir, "images.tar")
	x.must(archiveImages(archive, filepath.Join(x.bin, "agnhost"), entrypoints))

	for _, node := range kubeletNodes {
		x.importImages(x.cluster.Machine(node), archive)
	}

	x.cluster.Logf("the suite's images: %v", slices.Sorted(maps.Keys(entrypoints)))
}

// importImages makes the machine download an image archive from this host and import it.
func (x external) importImages(m *lab.Machine, archive string) {
	x.Helper()

	port, stop, err := controlplane.ServeFile(archive)
	x.must(err)
	defer stop()

	_, err = m.Console().Run(x.ctx, fmt.Sprintf("busybox wget -q -O /var/lib/kubernetes/images.tar http://%s:%d/ && "+
		"ctr -a /run/kubernetes/containerd.sock -n k8s.io images import /var/lib/kubernetes/images.tar && rm /var/lib/kubernetes/images.tar", controlplane.Gateway, port))
	x.must(err)
}

func (x external) command(arguments ...string) *exec.Cmd {
	images, err := filepath.Abs("testdata/external-images.yaml")
	x.must(err)

	cmd := exec.CommandContext(x.ctx, filepath.Join(x.bin, "e2e.test"), arguments...)
	cmd.Dir = x.dir
	cmd.Env = append(os.Environ(), "KUBE_TEST_REPO_LIST="+images)
	// The suite deletes its objects when it is interrupted.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = time.Minute
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

	return cmd
}

// run runs the suite and logs each test's result.
func (x external) run() error {
	x.Helper()

	kubeconfig, err := x.plane.AdminKubeconfig()
	x.must(err)

	driver, err := x.writeDriverManifest()
	x.must(errors.Join(err, os.WriteFile(filepath.Join(x.dir, "kubeconfig"), kubeconfig, 0o600)))

	log, err := os.Create(filepath.Join(x.dir, "e2e.log"))
	x.must(err)
	defer log.Close()

	cmd := x.command("--kubeconfig=kubeconfig", "--kubectl-path="+filepath.Join(x.bin, "kubectl"), "--storage.testdriver="+driver,
		"--provider=skeleton", "--report-dir=.", "--ginkgo.v", "--ginkgo.no-color", "--ginkgo.timeout="+cmp.Or(os.Getenv("EXTERNAL_TIME"), externalTimeout),
		"--ginkgo.focus=External Storage.*("+os.Getenv("FOCUS")+")", "--ginkgo.skip="+strings.Join(skipPatterns(x.class), "|"))
	cmd.Stderr = log

	out, err := cmd.StdoutPipe()
	x.must(err)
	x.must(cmd.Start())
	x.logResults(io.TeeReader(out, log))

	return cmd.Wait()
}

// logResults logs the result of each test in the suite's output.
func (x external) logResults(from io.Reader) {
	lines, name := bufio.NewScanner(from), ""
	lines.Buffer(nil, 1<<20)

	for lines.Scan() {
		switch line := lines.Text(); {
		case strings.HasPrefix(line, "External Storage "):
			name = line
		case strings.HasPrefix(line, "• "), strings.HasPrefix(line, "S [SKIPPED]"):
			x.cluster.Logf("%s %s", strings.TrimPrefix(line, "• "), name)
		}
	}

	// Drain the rest, or the suite would block on its output.
	_, _ = io.Copy(io.Discard, from)
}

// readJUnit returns the tests that ran, and the skipped tests by reason.
func readJUnit(path string) (cases []lab.Case, skipped map[string][]string, err error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, err
	}

	var result struct {
		Tests []struct {
			Name    string  `xml:"name,attr"`
			Status  string  `xml:"status,attr"`
			Seconds float64 `xml:"time,attr"`
			Skipped struct {
				Message string `xml:"message,attr"`
			} `xml:"skipped"`
			Failure string `xml:"failure"`
			Error   string `xml:"error"`
		} `xml:"testsuite>testcase"`
	}

	if err := xml.NewDecoder(bytes.NewReader(content)).Decode(&result); err != nil {
		return nil, nil, err
	}

	skipped = map[string][]string{}

	for _, test := range result.Tests {
		if !strings.Contains(test.Name, "External Storage") {
			continue
		}

		if test.Status == "skipped" {
			reason := skipReason(test.Name, test.Skipped.Message)
			skipped[reason] = append(skipped[reason], test.Name)

			continue
		}

		_, promise, _ := strings.Cut(test.Name, "[Testpattern: ")
		c := lab.Case{Name: test.Name, Promise: "[" + promise, Passed: test.Status == "passed", Figures: map[string]any{"s": math.Round(test.Seconds)}}
		if !c.Passed {
			c.Failures = []string{test.Status + ": " + firstLines(test.Failure+test.Error)}
		}

		cases = append(cases, c)
	}

	return cases, skipped, nil
}

// formatSkipped lists the number of skipped tests per reason, most common first. With names, it also lists the tests.
func formatSkipped(skipped map[string][]string, names bool) string {
	var b strings.Builder

	for _, reason := range slices.SortedFunc(maps.Keys(skipped), func(a, b string) int { return len(skipped[b]) - len(skipped[a]) }) {
		fmt.Fprintf(&b, "%4d %s\n", len(skipped[reason]), reason)

		for _, name := range skipped[reason] {
			if names {
				fmt.Fprintf(&b, "     %s\n", name)
			}
		}
	}

	return b.String()
}

// firstLines returns the first five lines of a possibly long text.
func firstLines(text string) string {
	lines := strings.SplitN(strings.TrimSpace(text), "\n", 6)

	return strings.Join(lines[:min(len(lines), 5)], "\n")
}
