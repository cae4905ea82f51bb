package authority

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
)

// StatusController writes AuthorityStatus and the NodeReports. A timer makes it publish the expiry of the lease when
// that happens, not at the next renewal.
type StatusController struct {
	Authority *Authority
	// Events may be nil.
	Events events.Emitter

	previous resources.AuthorityStatusSpec
	// written and writtenReports cache the resources' content. Most updates change nothing, and the runtime would copy
	// and compare the whole resource each time.
	written        resources.AuthorityStatusSpec
	writtenReports map[string]resources.NodeReportSpec
}

// Name implements controller.Controller.
func (c *StatusController) Name() string { return "authority.StatusController" }

// Inputs implements controller.Controller.
func (c *StatusController) Inputs() []controller.Input { return nil }

// Outputs implements controller.Controller.
func (c *StatusController) Outputs() []controller.Output {
	return []controller.Output{
		{Type: resources.AuthorityStatusType, Kind: controller.OutputExclusive},
		{Type: resources.NodeReportType, Kind: controller.OutputExclusive},
	}
}

// Run implements controller.Controller.
func (c *StatusController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	timer := time.NewTimer(0)
	defer timer.Stop()

	c.written, c.writtenReports = resources.AuthorityStatusSpec{}, map[string]resources.NodeReportSpec{}

	for {
		changed := c.Authority.Changed()

		until, err := c.write(ctx, r)
		if err != nil {
			return err
		}

		timer.Stop()

		if !until.IsZero() {
			timer.Reset(until.Sub(c.Authority.config.Now()))
		}

		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-changed:
		case <-timer.C:
		}
	}
}

func (c *StatusController) write(ctx context.Context, r controller.Runtime) (time.Time, error) {
	status, until := c.Authority.Status()
	c.emitEvents(status)

	if statusChanged(c.written, status) {
		err := safe.WriterModify(ctx, r, resources.NewAuthorityStatus(), func(res *resources.AuthorityStatus) error {
			*res.TypedSpec() = status

			return nil
		})
		if err != nil {
			return until, fmt.Errorf("write the authority's status: %w", err)
		}

		c.written = status
	}

	return until, c.writeReports(ctx, r)
}

func (c *StatusController) writeReports(ctx context.Context, r controller.Runtime) error {
	for name, report := range c.Authority.Reports() {
		if prev, ok := c.writtenReports[name]; ok && reflect.DeepEqual(prev, report) {
			continue
		}

		err := safe.WriterModify(ctx, r, resources.NewNodeReport(name), func(res *resources.NodeReport) error {
			*res.TypedSpec() = report

			return nil
		})
		if err != nil {
			return fmt.Errorf("write the report of %s: %w", name, err)
		}

		c.writtenReports[name] = report
	}

	return nil
}

// emitEvents emits the events since the previous status. The state found at the start of antlerd causes none.
func (c *StatusController) emitEvents(s resources.AuthorityStatusSpec) {
	prev := c.previous
	c.previous = s

	if c.Events == nil || prev.Self == "" || prev.Starting {
		return
	}

	for _, e := range eventsBetween(prev, s) {
		c.Events.Emit(e.kind, s.Epoch, e.message)
	}
}

// statusChanged reports whether anything has changed, apart from the times that advance with each renewal. Writing
// those would wake every watcher.
func statusChanged(prev, cur resources.AuthorityStatusSpec) bool {
	return !reflect.DeepEqual(withoutTimes(prev), withoutTimes(cur))
}

func withoutTimes(s resources.AuthorityStatusSpec) resources.AuthorityStatusSpec {
	s.LeaseUntil = time.Time{}

	return s
}
