package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file writes the closing lines of a deployment or rollback (a release): its outcome, its addresses or the HTTP
// status of its domains, and the next step. They also name the edits of project files that were not deployed
// (withheld.go).

// maxAddresses is how many addresses the last line of a deployment names.
const maxAddresses = 6

const deployAgain = "After fixing the cause, run this command again."

// summary begins the sentence that says how a release has ended.
func (r *release) summary(outcome string) string {
	name := "The deployment"
	if r.number > 0 {
		name = fmt.Sprint("Release ", r.number)
	}
	return fmt.Sprintf("%s of stack %s %s %.1fs", name, r.stack, outcome, time.Since(r.began).Seconds())
}

// printSuccess prints what was not checked, and the last line of a release that has succeeded.
func (r *release) printSuccess(ctx context.Context) {
	for _, note := range r.outcome.Notes {
		fmt.Fprintln(r.env.Out(), note)
	}
	var addresses, ports []string
	// After an error, the line only lacks its addresses.
	services, _ := r.env.Client().ServiceList(ctx, swarm.ServiceListOptions{Filters: filterOf(r.stack)})
	slices.SortFunc(services, func(a, b swarm.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	for _, svc := range services {
		for _, d := range domain.Of(&svc.Spec) {
			address := domain.Address(d)
			if settings.ReadyTimeoutOf(svc.Spec.Labels) == 0 {
				address += " (unchecked)"
			}
			addresses = append(addresses, address)
		}
		for _, p := range svc.Endpoint.Ports {
			port := strings.TrimSuffix(fmt.Sprintf("port %d/%s", p.PublishedPort, cluster.Transport(p)), "/tcp")
			if p.PublishedPort != 0 && !slices.Contains(ports, port) {
				ports = append(ports, port)
			}
		}
	}
	if addresses = append(addresses, ports...); len(addresses) > maxAddresses {
		addresses = append(addresses[:maxAddresses], fmt.Sprint("and ", len(addresses)-maxAddresses, " more"))
	}
	line := strings.TrimSuffix(r.summary("succeeded in")+": "+strings.Join(addresses, ", "), ": ")
	if withheld := r.edits.sentence(); withheld != "" {
		line += " - " + withheld // a period would become a part of the last URL
	}
	fmt.Fprintln(r.env.Out(), line)
}

// rollbackMayHelp reports whether something has changed since the last good release. If the history cannot be read, it
// says no.
func (r *release) rollbackMayHelp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	stack, _ := daemonclient.Read[api.Stack](ctx, r.env.Client(), api.StackHistory, nil, r.stack)
	slices.SortFunc(stack.Releases, func(a, b api.Release) int { return b.Number - a.Number })
	changed := len(r.outcome.Broken) > 0
	for _, o := range stack.Releases {
		if o.State == cluster.ReleaseSucceeded || o.State == api.ReleaseUnchecked {
			return changed
		}
		changed = changed || len(o.Changes) > 0
	}
	return false
}

// withSummary ends the error of a failed release with its number, what visitors get now, and the next step.
func (r *release) withSummary(ctx context.Context, err error, next string) error {
	line := strings.TrimSpace(r.summary("failed after") + ". " + r.edits.sentence())
	return r.withNextStep(ctx, advice.Add(err, "%s", line), next)
}

// withNextStep ends an error with what visitors get now, unless that is the failure, and the next step.
func (r *release) withNextStep(ctx context.Context, err error, next string) error {
	if len(r.outcome.Broken) == 0 {
		next = strings.TrimSpace(r.domainStatus(ctx) + "\n" + next)
	}
	return timeout.Explained{Err: advice.Add(err, "%s", next)}
}

// Interrupted is the error of a release after Ctrl-C. Its text says what continues.
type Interrupted string

func (e Interrupted) Error() string { return string(e) }
func (e Interrupted) Unwrap() error { return context.Canceled }

// whatContinues says what becomes of a deployment whose command ends without an outcome.
func (r *release) whatContinues() string {
	text := "Any changes already sent continue, but some services were not deployed; to finish, deploy again."
	if r.written {
		text = fmt.Sprintf("The deployment continues; 'miniswarm stack history %s' will show its outcome.", r.stack)
	}
	if r.rollsBack {
		text += fmt.Sprintf("\nIt will not be rolled back automatically; for that, run 'miniswarm stack rollback %s'.",
			r.stack)
	}
	return text
}
