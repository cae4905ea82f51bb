// Package led signals on a board's activity LED that the node needs attention, because a headless Raspberry Pi has no
// screen. It runs in a process separate from the daemon, so that it can also signal that the daemon is down.
package led

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"time"
)

// Condition is the state of a node as shown by the LED.
type Condition int

const (
	// Healthy means that the cluster considers the node healthy. The LED keeps its original trigger.
	Healthy Condition = iota
	// Unhealthy means that the node has a problem or is still starting: 1 s on, 1 s off.
	Unhealthy
	// Rejected means that antler.yaml is invalid: two short flashes every 2 s.
	Rejected
)

// phase is one step of a blink pattern.
type phase struct {
	on     bool
	length time.Duration
}

// healthyInterval is the time between checks while the node is healthy.
const healthyInterval = 5 * time.Second

// pattern returns the 2 s blink pattern of a condition. The Raspberry Pi firmware uses three or more flashes for its
// own boot failures.
func pattern(c Condition) []phase {
	const short = 200 * time.Millisecond

	if c == Rejected {
		return []phase{{true, short}, {false, short}, {true, short}, {false, 2*time.Second - 3*short}}
	}

	return []phase{{true, time.Second}, {false, time.Second}}
}

// LED is a device below /sys/class/leds:
// https://docs.kernel.org/leds/leds-class.html
type LED struct {
	dir string
	// trigger is the LED's original trigger, for example heartbeat.
	trigger  string
	acquired bool
}

// activeTrigger matches the active trigger, which is bracketed in the list of triggers.
var activeTrigger = regexp.MustCompile(`\[([^\]]+)\]`)

// names returns the names of a Raspberry Pi's activity LED in mainline and in older device trees.
func names() []string { return []string{"ACT", "led0"} }

// Find returns the board's activity LED below root, which is /sys/class/leds except in tests. It returns nil if there
// is none.
func Find(root string) (*LED, error) {
	for _, name := range names() {
		dir := filepath.Join(root, name)

		triggers, err := os.ReadFile(filepath.Join(dir, "trigger"))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}

		if err != nil {
			return nil, fmt.Errorf("read the trigger of LED %s: %w", name, err)
		}

		device := &LED{dir: dir, trigger: "none"}
		if found := activeTrigger.FindSubmatch(triggers); found != nil {
			device.trigger = string(found[1])
		}

		return device, nil
	}

	return nil, nil
}

func (l *LED) write(name, value string) error {
	return os.WriteFile(filepath.Join(l.dir, name), []byte(value), 0o644)
}

func (l *LED) set(on bool) error {
	if !l.acquired {
		err := l.write("trigger", "none")
		if err != nil {
			return err
		}

		l.acquired = true
	}

	if on {
		return l.write("brightness", "1")
	}

	return l.write("brightness", "0")
}

// release restores the LED's original trigger.
func (l *LED) release() error {
	if !l.acquired {
		return nil
	}

	l.acquired = false

	return errors.Join(l.write("brightness", "0"), l.write("trigger", l.trigger))
}

// Show displays the condition returned by check until ctx is done, and then restores the original trigger.
func (l *LED) Show(ctx context.Context, check func(context.Context) Condition, sleep func(context.Context, time.Duration) error) error {
	for ctx.Err() == nil {
		err := l.showOnce(ctx, check(ctx), sleep)
		if err != nil && ctx.Err() == nil {
			return errors.Join(fmt.Errorf("set LED %s: %w", l.dir, err), l.release())
		}
	}

	return l.release()
}

func (l *LED) showOnce(ctx context.Context, c Condition, sleep func(context.Context, time.Duration) error) error {
	if c == Healthy {
		return errors.Join(l.release(), sleep(ctx, healthyInterval))
	}

	for _, phase := range pattern(c) {
		err := l.set(phase.on)
		if err == nil {
			err = sleep(ctx, phase.length)
		}

		if err != nil {
			return err
		}
	}

	return nil
}
