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
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/network/domain"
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
	// After an error, the line only lacks its addresses.
	services, _ := r.env.Client().ServiceList(ctx, swarm.ServiceListOptions{Filters: filterOf(r.stack), Status: true})
	slices.SortFunc(services, func(a, b swarm.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	up, down := r.addresses(services)
	result := "succeeded in"
	if r.isCanary {
		result = "reached its canary in"
	}
	parts := []string{strings.TrimSuffix(r.summary(result)+": "+shortList(up), ": ")}
	if len(down) > 0 {
		parts = append(parts, "not responding: "+shortList(down))
	}
	var failing []string
	for _, a := range r.outcome.Failing {
		text := a.String()
		if a.ExpectsTLS {
			text += " (its port expects TLS; point the domain at a plain HTTP port)"
		}
		failing = append(failing, text)
	}
	parts = append(parts, shortList(failing), r.edits.sentence())
	parts = slices.DeleteFunc(parts, func(s string) bool { return s == "" })
	fmt.Fprintln(r.env.Out(), strings.Join(parts, " - ")) // a period would become a part of a URL
}

// addresses divides the domains and ports by whether they respond. It leaves out the outcome's failing domains.
func (r *release) addresses(services []swarm.Service) (up, down []string) {
	var ports []string
	for _, svc := range services {
		isDown := svc.ServiceStatus != nil && svc.ServiceStatus.RunningTasks == 0
		for _, d := range domain.Of(&svc.Spec) {
			switch address := domain.Address(d); {
			case slices.ContainsFunc(r.outcome.Failing, func(a api.DomainResponse) bool { return a.URL == d.URL() }):
			case isDown:
				down = append(down, address)
			case settings.ReadyTimeoutOf(svc.Spec.Labels) == 0, r.outcome.Unchecked:
				up = append(up, address+" (unchecked)")
			default:
				up = append(up, address)
			}
		}
		for _, p := range svc.Endpoint.Ports {
			port := strings.TrimSuffix(fmt.Sprintf("port %d/%s", p.PublishedPort, cluster.Transport(p)), "/tcp")
			list := &ports
			if isDown || slices.Contains(r.closedPorts[svc.ID], p) {
				list = &down
			}
			if p.PublishedPort != 0 && !slices.Contains(*list, port) {
				*list = append(*list, port)
			}
		}
	}
	return append(up, ports...), down
}

func shortList(addresses []string) string { return humanize.FirstFew(addresses, maxAddresses) }

// history returns the stack's releases, the newest first, or none if they cannot be read.
func (r *release) history(ctx context.Context) []api.Release {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	stack, _ := daemonclient.Read[api.Stack](ctx, r.env.Client(), api.StackHistory, nil, r.stack)
	slices.SortFunc(stack.Releases, func(a, b api.Release) int { return b.Number - a.Number })
	return stack.Releases
}

func isGood(r api.Release) bool {
	return r.State == cluster.ReleaseSucceeded || r.State == api.ReleaseUnchecked
}

// rollbackMayHelp reports whether something has changed since the last good release.
func (r *release) rollbackMayHelp(ctx context.Context) bool {
	changed := len(r.outcome.Broken) > 0
	for _, o := range r.history(ctx) {
		if isGood(o) {
			return changed
		}
		changed = changed || len(o.Changes) > 0
	}
	return false
}

// undoHint says after Ctrl-C how to leave a release that is under way, unless whatContinues does.
func (r *release) undoHint(ctx context.Context) string {
	history := r.history(ctx)
	if r.rollsBack || len(history) == 0 || history[0].Restores != 0 {
		return ""
	}
	i := slices.IndexFunc(history, isGood)
	if i < 0 {
		return "There is no other successful release to roll back to; you can deploy a fix at any time."
	}
	hint := fmt.Sprintf("To roll back now, run 'miniswarm stack rollback %s %d'.", r.stack, history[i].Number)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	if r.env.Waiter().RunsMigration(ctx, filterOf(r.stack)) {
		hint += " That neither waits for the running migration nor undoes it."
	}
	return hint
}

// withSummary ends the error of a failed release with its number, what visitors get now, and the next step.
func (r *release) withSummary(ctx context.Context, err error, next string) error {
	line := strings.TrimSpace(r.summary("failed after") + ". " + r.edits.sentence())
	return r.withNextStep(ctx, advice.Add(err, "%s", line), next)
}

// withNextStep ends an error with the writes that were set aside, what visitors get now, unless that is the failure,
// and the next step.
func (r *release) withNextStep(ctx context.Context, err error, next string) error {
	if len(r.outcome.Broken) == 0 {
		next = strings.TrimSpace(r.domainStatus(ctx) + "\n" + next)
	}
	next = strings.TrimSpace(r.setAside(ctx) + "\n" + next)
	return timeout.Explained{Err: advice.Add(err, "%s", next)}
}

// Interrupted is the error of a release after Ctrl-C. Its text says what continues.
type Interrupted string

func (e Interrupted) Error() string { return string(e) }
func (e Interrupted) Unwrap() error { return context.Canceled }

// whatContinues says what becomes of a deployment whose command ends without an outcome.
func (r *release) whatContinues() string {
	text := "Any changes already sent continue, but some services were not deployed; to finish, deploy again."
	if r.takesOver {
		text = "The project may be down: Compose's containers were being stopped, and some services were not deployed. " +
			"To finish, deploy again with --take-over."
	}
	if r.written {
		text = fmt.Sprintf("The deployment continues; 'miniswarm stack history %s' will show its outcome.", r.stack)
	}
	if r.rollsBack {
		text += fmt.Sprintf("\nIt will not be rolled back automatically; for that, run %s.", r.undoCommand())
	}
	return text
}

// undoCommand names what does the work of --rollback-on-failure.
func (r *release) undoCommand() string {
	if r.goBack != nil {
		return "'miniswarm stack rm --wait " + r.stack + "', then 'docker compose start'"
	}
	return "'miniswarm stack rollback " + r.stack + "'"
}
