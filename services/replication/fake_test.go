package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/host/command"
)

// fakeDRBD is a Runner that simulates the local one of two connected replicas. Unknown commands return an error.
type fakeDRBD struct {
	t *testing.T

	mu sync.Mutex
	// ran lists the commands so far, without their common prefix.
	ran []string
	// refuse has the errors that successive runs of a command return.
	refuse map[string][]error
	// wipefs is the output of wipefs.
	wipefs string

	// exists is true if the kernel has the resource.
	exists bool
	// mismatches lists what successive verifies find, in KiB; after the last they find 0. peerDisk is the peer's disk
	// state after a verify.
	mismatches []int
	peerDisk   string
	// suspended is the events2 listing while I/O is suspended.
	suspended []string
	// hang makes "primary" block until its context is done.
	hang bool
	// linger, if set, makes "primary" block after its event until the channel is closed.
	linger chan struct{}
	// follower delivers events to Follow.
	follower chan string
	// helper is true while the kernel waits for the handler. helperChecks counts the queries for that.
	helper       atomic.Bool
	helperChecks atomic.Int32
	// initial is the initial listing.
	initial []string
}

func newFakeDRBD(t *testing.T, existing ...string) *fakeDRBD {
	t.Helper()

	return &fakeDRBD{
		t: t, refuse: map[string][]error{}, wipefs: `{"signatures": []}`,
		follower: make(chan string, 100), initial: append(existing, "exists -"),
		exists: len(existing) > 0,
	}
}

func refusal(text string) error {
	return &command.Error{Command: []string{"drbdsetup"}, Code: 11, Output: "0: State change failed: " + text}
}

func (f *fakeDRBD) Run(ctx context.Context, args ...string) (string, error) {
	short := strings.TrimPrefix(strings.Join(args, " "), "drbdsetup ")
	if args[0] == "env" {
		short = strings.Join(args[5:], " ")
	}

	if args[0] == "wipefs" {
		short = "wipefs"
	}

	f.mu.Lock()
	f.ran = append(f.ran, short)

	hang := f.hang && short == "primary 0"

	if errs := f.refuse[short]; len(errs) > 0 {
		f.refuse[short] = errs[1:]
		f.mu.Unlock()

		return "", errs[0]
	}
	f.mu.Unlock()

	if hang {
		<-ctx.Done()

		return "", &command.Error{Command: args, Code: -1, Output: "killed"}
	}

	return f.effect(short)
}

// effect emits the kernel's events for a command, and returns the command's output.
func (f *fakeDRBD) effect(command string) (string, error) {
	switch command {
	case "wipefs":
		f.mu.Lock()
		defer f.mu.Unlock()

		return f.wipefs, nil
	case "create-md --force meta", "connect --discard-my-data meta", "disk-options 0 --resync-rate=873K", "disk-options 0 --resync-rate=20M":
	case "verify 0 --start=0":
		f.emit("change peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:VerifyS",
			"change peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Established")
	case "events2 --now --statistics meta":
		return f.statistics(), nil
	case "connect meta":
		if f.wasDisconnected() {
			f.emit("create connection name:meta peer-node-id:0 conn-name:peer connection:Connected role:Secondary",
				"create peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Established peer-disk:UpToDate")
		}
	case "disconnect meta":
		f.emit("destroy peer-device name:meta peer-node-id:0 conn-name:peer volume:0",
			"destroy connection name:meta peer-node-id:0 conn-name:peer")
	case "adjust meta":
		if f.swapExists(true) {
			break
		}

		f.emit("create resource name:meta role:Secondary suspended:no",
			"create device name:meta volume:0 minor:0 disk:Inconsistent",
			"create connection name:meta peer-node-id:0 conn-name:peer connection:Connected role:Secondary",
			"create peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Established peer-disk:Inconsistent")
	case "new-current-uuid 0 --clear-bitmap":
		// A stale state message, which the peer sent before it learned of the change, arrives last.
		f.emit("change device name:meta volume:0 minor:0 disk:UpToDate",
			"change peer-device name:meta peer-node-id:0 conn-name:peer volume:0 peer-disk:UpToDate",
			"change peer-device name:meta peer-node-id:0 conn-name:peer volume:0 peer-disk:Inconsistent")
	case "primary 0":
		f.emit("change resource name:meta role:Primary")

		if f.linger != nil {
			<-f.linger
		}
	case "primary 0 --force":
		f.emit("change resource name:meta role:Primary", "change device name:meta volume:0 minor:0 disk:UpToDate")
	case "secondary 0":
		f.emit("change resource name:meta role:Secondary")
	case "detach 0 --force":
		f.emit("change device name:meta volume:0 minor:0 disk:Failed", "change device name:meta volume:0 minor:0 disk:Diskless")
	case "resume-io 0":
		f.mu.Lock()
		f.suspended = nil
		f.mu.Unlock()

		f.emit("change resource name:meta suspended:no")
	case "down meta":
		f.swapExists(false)
		f.emit("destroy device name:meta volume:0 minor:0", "destroy resource name:meta")
	case "disconnect ipv4:10.0.0.1:7789 ipv4:10.0.0.2:7789 --force":
		f.emit("change connection name:meta peer-node-id:0 conn-name:peer connection:StandAlone role:Unknown")
	default:
		return f.effect9(command)
	}

	return "", nil
}

// allow stops refusing a command.
func (f *fakeDRBD) allow(command string) {
	f.mu.Lock()
	defer f.mu.Unlock()

	delete(f.refuse, command)
}

func (f *fakeDRBD) helperRunning() (bool, error) {
	f.helperChecks.Add(1)

	return f.helper.Load(), nil
}

// wasDisconnected reports whether the peer was disconnected gracefully, or after a verify.
func (f *fakeDRBD) wasDisconnected() bool {
	f.mu.Lock()
	defer f.mu.Unlock()

	return slices.Contains(f.ran, "disconnect meta") || slices.Contains(f.ran, "verify 0 --start=0")
}

// statistics returns the listing of a suspended primary, or else of a connected pair after a verify.
func (f *fakeDRBD) statistics() string {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.suspended != nil {
		return strings.Join(append(f.suspended, "exists -"), "\n")
	}

	found := 0
	// Only the query that follows the reset of the rate reads a result. The one before a verify reads the size.
	if before := len(f.ran) - 2; before >= 0 && f.ran[before] == cmdResyncRate && len(f.mismatches) > 0 {
		found, f.mismatches = f.mismatches[0], f.mismatches[1:]
	}

	return fmt.Sprintf(`exists resource name:meta role:Primary suspended:no
exists connection name:meta peer-node-id:0 conn-name:peer connection:Connected role:Secondary
exists device name:meta volume:0 minor:0 disk:UpToDate size:524288
exists peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Established peer-disk:%s out-of-sync:%d
exists -
`, cmp.Or(f.peerDisk, resources.DiskUpToDate), found)
}

// effect9 is effect for the commands of DRBD 9.
func (f *fakeDRBD) effect9(command string) (string, error) {
	switch command {
	case "primary meta":
		f.emit("change resource name:meta role:Primary may_promote:no")
	case "primary meta --force":
		f.emit("change resource name:meta role:Primary may_promote:no", "change device name:meta volume:0 minor:0 disk:UpToDate quorum:yes")
	case "secondary meta", "secondary meta --force":
		f.emit("change resource name:meta role:Secondary")
	case "resource-options meta --quorum=off":
		f.emit("change resource name:meta suspended:no", "change device name:meta volume:0 minor:0 quorum:yes")
	case "resource-options meta --quorum=2":

	case "disconnect meta 1 --force":
		f.emit("change connection name:meta peer-node-id:1 conn-name:n2 connection:StandAlone role:Unknown")
	default:
		return "", fmt.Errorf("fakeDRBD: unknown command %q", command)
	}

	return "", nil
}

// swapExists sets whether the resource exists, and returns the previous value.
func (f *fakeDRBD) swapExists(now bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()

	before := f.exists
	f.exists = now

	return before
}

func (f *fakeDRBD) emit(lines ...string) {
	for _, line := range lines {
		f.follower <- line
	}
}

func (f *fakeDRBD) Follow(ctx context.Context, line func(string), _ ...string) error {
	for _, l := range f.initial {
		line(l)
	}

	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case l := <-f.follower:
			line(l)
		}
	}
}

// commands returns the commands run so far, except wipefs.
func (f *fakeDRBD) commands() []string {
	f.mu.Lock()
	defer f.mu.Unlock()

	var out []string

	for _, c := range f.ran {
		if c != "wipefs" {
			out = append(out, c)
		}
	}

	return out
}

// fakeDevice is a Device that records whether it was zeroed.
type fakeDevice struct {
	mu     sync.Mutex
	size   int64
	err    error
	dirty  bool
	zeroed bool
}

func (d *fakeDevice) Size(string) (int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()

	return d.size, d.err
}

func (d *fakeDevice) Blank(string) (bool, error) {
	d.mu.Lock()
	defer d.mu.Unlock()

	return !d.dirty, nil
}

func (d *fakeDevice) Zero(context.Context, string) error {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.zeroed = true

	return nil
}

// fakeHandler gets no requests, and records whether it would refuse them.
type fakeHandler struct{ refusing atomic.Bool }

func (h *fakeHandler) Fencing() bool { return false }

func (h *fakeHandler) SetRefusing(refuse bool) { h.refusing.Store(refuse) }

func (*fakeHandler) SetSecondary(bool) {}

// fakeFencer returns the errors sent to answers.
type fakeFencer struct{ answers chan error }

func (f fakeFencer) Outdate(ctx context.Context, _ string) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-f.answers:
		return err
	}
}

// fakeSaver counts its calls, and fails the first ones.
type fakeSaver struct {
	mu    sync.Mutex
	calls int
	fails int
}

func (s *fakeSaver) SaveAside(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.calls++
	if s.calls <= s.fails {
		return errors.New("save the replica: no space left")
	}

	return nil
}

// eventLog records the kinds of emitted events.
type eventLog struct {
	mu    sync.Mutex
	kinds []string
}

func (l *eventLog) Emit(kind events.Kind, _ uint64, _ string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.kinds = append(l.kinds, string(kind))
}

func (l *eventLog) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()

	return append([]string(nil), l.kinds...)
}
