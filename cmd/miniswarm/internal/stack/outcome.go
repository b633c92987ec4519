package stack

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/converge"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/timeout"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/service/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// outcomeInterval is the time between two requests for the outcome, and so between two probes of a broken site.
const outcomeInterval = 500 * time.Millisecond

// errOutcomeUnknown ends a command that has lost the leader. The leader then records the outcome by itself.
var errOutcomeUnknown = errors.New("cannot tell whether the release works")

// waiter returns the waiter for the release's services. It is called before a deployment writes them.
func (r *release) waiter(ctx context.Context) converge.Waiter {
	w := r.dc.Waiter()
	w.OfRelease, w.Since = r.id != "", r.since
	if w.Since.IsZero() {
		w.Since = w.ClusterTime(ctx)
	}
	return w
}

// awaitOutcome waits until the leader has decided about a release whose services have become ready.
func (r *release) awaitOutcome(ctx context.Context, rollout *converge.Rollout) error {
	if r.id == "" {
		r.warnOfOldLeader(ctx)
		return nil
	}
	query := url.Values{"patient": {strconv.FormatBool(timeout.IsSet(ctx))}}
	shown, heard := map[string]bool{"": true}, time.Now()
	for {
		result, err := daemonclient.Read[api.ReleaseOutcome](ctx, r.dc.Client(), api.StackOutcome, query, r.stack, r.id)
		switch {
		case converge.LeaderIsOld(err):
			r.warnOfOldLeader(ctx)
			return nil
		case err == nil:
			r.outcome, heard = result, time.Now()
			if result.State != cluster.ReleaseRollingOut {
				return r.conclude(ctx, rollout)
			}
		case ctx.Err() == nil && time.Since(heard) > tasktime.SlowStart: // enough for an election
			return advice.Add(fmt.Errorf("%w: %w", errOutcomeUnknown, err),
				"'miniswarm stack history %s' will show the outcome.", r.stack)
		}
		if !shown[result.Reason] {
			shown[result.Reason] = true
			fmt.Fprintln(r.dc.Out(), "Waiting:", result.Reason)
		}
		if !retry.Sleep(ctx, outcomeInterval) {
			return ctx.Err()
		}
	}
}

// conclude prints the warnings of the release's outcome, and returns its failure. The last report tells a release that
// was superseded.
func (r *release) conclude(ctx context.Context, rollout *converge.Rollout) error {
	for _, warning := range r.outcome.Warnings {
		fmt.Fprintf(r.dc.Err(), "Warning: %s.\n", warning)
	}
	if r.outcome.State != cluster.ReleaseFailed {
		return nil
	}
	err := errors.New(r.outcome.Reason)
	if r.outcome.ServiceID != "" {
		return rollout.Explain(ctx, r.outcome.ServiceID, err)
	}
	var services []string
	for _, a := range r.outcome.Broken {
		services = append(services, a.Service)
	}
	if len(services) > 0 {
		err = advice.Add(err, "'miniswarm stack logs --since 10m %s' may show why.\n"+
			"If the page is closed on purpose, set the label %s=off under deploy of %s.",
			r.stack, settings.UpdateReadyTimeout.Label, strings.Join(slices.Compact(services), ", "))
	}
	return timeout.Explained{Err: err}
}

func (r *release) warnOfOldLeader(ctx context.Context) {
	services, err := r.dc.Client().ServiceList(ctx, swarm.ServiceListOptions{Filters: filterOf(r.stack)})
	if err != nil || slices.ContainsFunc(services, func(s swarm.Service) bool { return cluster.HasDomain(s.Spec.Labels) }) {
		fmt.Fprintf(r.dc.Err(), "Warning: the domains of stack %s went unchecked: "+
			"a manager runs an older miniswarm; upgrade miniswarm on the managers\n", r.stack)
	}
}

// visitorsGet returns a sentence about the stack's domains, also if the time is up, or "" if they cannot be probed.
func (r *release) visitorsGet(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*reportTimeout)
	defer cancel()
	answers, err := daemonclient.Read[[]api.DomainAnswer](ctx, r.dc.Client(), api.ProbeStack, nil, r.stack)
	if err != nil || len(answers) == 0 {
		return ""
	}
	var sites []string
	when := ", as before." // an API's 404 is no damage
	for _, a := range answers[:min(len(answers), maxAddresses)] {
		sites = append(sites, a.String())
		if outcome.IsDown(a.Status) || a.Expected != 0 && a.Status != a.Expected {
			when = " now."
		}
	}
	return "For visitors, " + strings.Join(sites, ", ") + when
}
