package deploy

import (
	"cmp"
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
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file waits for the outcome of a release, which the leader decides. That includes the domain check: once the
// replicas are ready, the leader probes the stack's domains, and fails a release that has broken one.

// outcomeInterval is the time between two requests for the outcome, and so between two probes of a broken site.
const outcomeInterval = 500 * time.Millisecond

// announceAfter is when the command says what it waits for. A site that returns errors has failed by then.
const announceAfter = 15 * time.Second

// waiter returns the waiter for the release's services. It is called before a deployment writes them.
func (r *release) waiter(ctx context.Context) converge.Waiter {
	w := r.env.Waiter()
	w.OfRelease, w.Since, w.FailFast = r.id != "", r.since, r.rollsBack
	w.IsOvertaken = r.isOvertaken
	if w.Since.IsZero() {
		w.Since = w.ClusterTime(ctx)
	}
	return w
}

// awaitOutcome waits until the leader has decided about a release whose services have become ready.
func (r *release) awaitOutcome(ctx context.Context, rollout *converge.Rollout) error {
	query := url.Values{"patient": {strconv.FormatBool(timeout.IsSet(ctx))}}
	read := func() (api.ReleaseOutcome, error) {
		return daemonclient.Read[api.ReleaseOutcome](ctx, r.env.Client(), api.StackOutcome, query, r.stack, r.id)
	}
	began, announced := time.Now(), false
	for {
		result, err := converge.AskLeader(ctx, func(text string) { fmt.Fprintln(r.env.Err(), text) }, read)
		switch {
		case errors.Is(err, timeout.ErrExpired):
			if r.outcome.ServiceID == "" {
				err = fmt.Errorf("%w: %s", err, cmp.Or(r.outcome.Reason, "the release is not yet checked"))
			}
			return r.explain(ctx, rollout, err)
		case err != nil:
			return err
		}
		r.outcome = result
		if result.State != cluster.ReleaseRollingOut {
			break
		}
		if !announced && result.Reason != "" && time.Since(began) > announceAfter {
			announced = true
			rollout.Announce(ctx, result.Reason, result.Deadline)
		}
		retry.Sleep(ctx, outcomeInterval) // the next read reports the end of ctx
	}
	for _, warning := range r.outcome.Warnings {
		fmt.Fprintf(r.env.Err(), "Warning: %s.\n", warning)
	}
	if r.outcome.State == cluster.ReleaseFailed {
		return r.explain(ctx, rollout, errors.New(r.outcome.Reason))
	}
	r.closedPorts, r.rollout = rollout.ClosedPorts(ctx), rollout
	return nil // the last report tells what has superseded a release
}

// explain adds to err the output of the services that may have caused the release's outcome.
func (r *release) explain(ctx context.Context, rollout *converge.Rollout, err error) error {
	if r.outcome.ServiceID != "" {
		return rollout.Explain(ctx, r.outcome.ServiceID, err)
	}
	var services []string
	for _, a := range r.outcome.Broken {
		services = append(services, a.Service)
	}
	err = advice.Add(rollout.WithOutput(ctx, err, services),
		"To see all output, run 'miniswarm stack logs --since 10m %s'.", r.stack)
	if len(services) > 0 {
		err = advice.Add(err,
			"If this is intended, deploy once with %s=off in deploy.labels of %s. Then restore the setting.",
			settings.UpdateReadyTimeout.Label, strings.Join(slices.Compact(services), ", "))
	}
	return timeout.Explained{Err: err}
}

// awaitFailureAction waits for the services that the leader rolls back because of the release's outcome, so that the
// next command does not interrupt that. It adds them to the failure.
func (r *release) awaitFailureAction(ctx context.Context, failure error) error {
	if r.outcome.State != cluster.ReleaseFailed {
		return failure
	}
	// After an error, the report only lacks these lines.
	services, _ := r.env.Client().ServiceList(ctx, swarm.ServiceListOptions{Filters: filterOf(r.stack)})
	w := r.waiter(ctx)
	w.Rollback = true
	for _, svc := range services {
		if !outcome.IsUpdating(svc) || !statuscode.UpdateIn(svc.UpdateStatus).RolledBack {
			continue
		}
		fmt.Fprintln(r.env.Out(), "Rolling back service", svc.Spec.Name)
		if err := w.Service(ctx, svc.ID, true); err != nil {
			failure = advice.Add(failure, "The rollback of %s has not finished: %s", svc.Spec.Name, r.env.Describe(err))
		} else {
			r.outcome.Broken = nil // the summary says what visitors get now
			failure = advice.Add(failure, "Service %s was rolled back, as its failure_action says.", svc.Spec.Name)
		}
	}
	return failure
}

// checkUnchanged returns an error if a command has had nothing to change, and the newest release still breaks a domain.
func (r *release) checkUnchanged(ctx context.Context) error {
	responses, _ := daemonclient.Read[[]api.DomainResponse](ctx, r.env.Client(), api.ProbeStack, nil, r.stack)
	for _, a := range responses {
		if a.Status != outcome.NotProbed && outcome.Worse(a.Expected, a.Status) {
			return advice.Add(errors.New(a.Comparison()),
				"Deploy a fix, or choose another release from 'miniswarm stack history %s'.", r.stack)
		}
	}
	return nil
}

// domainStatus returns a sentence about the stack's domains, also if the time is up, or "" if they cannot be probed.
func (r *release) domainStatus(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*reportTimeout)
	defer cancel()
	responses, err := daemonclient.Read[[]api.DomainResponse](ctx, r.env.Client(), api.ProbeStack, nil, r.stack)
	responses = slices.DeleteFunc(responses, func(a api.DomainResponse) bool { return a.IsPort })
	if err != nil || len(responses) == 0 {
		return ""
	}
	var sites []string
	when := ", as before." // an API's 404 is no damage
	for _, a := range responses[:min(len(responses), maxAddresses)] {
		sites = append(sites, a.String())
		if outcome.IsDown(a.Status) || a.Status != a.Expected && (a.Expected != 0 || r.number == 1) {
			when = " now."
		}
	}
	return "Domain status: " + strings.Join(sites, ", ") + when
}
