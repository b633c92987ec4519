package stack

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
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// maxAddresses is how many addresses the last line of a deployment names.
const maxAddresses = 6

const deployAgain = "When the cause is fixed, repeat this command."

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
		fmt.Fprintln(r.dc.Out(), note)
	}
	var addresses, ports []string
	// After an error, the line only lacks its addresses.
	services, _ := r.dc.Client().ServiceList(ctx, swarm.ServiceListOptions{Filters: filterOf(r.stack)})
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
	fmt.Fprintln(r.dc.Out(), strings.TrimSuffix(r.summary("succeeded in")+": "+strings.Join(addresses, ", "), ": "))
}

// failure says how a release has failed. It repeats the error's first line, which other output may have pushed away.
func (r *release) failure(err error) string {
	cause, _, _ := strings.Cut(apierror.WithoutRPCCode(err.Error()), "\n")
	if len(r.outcome.Broken) > 0 && !r.rollsBack { // the cause is just above
		return r.summary("failed after") + "."
	}
	return r.summary("failed after") + ": " + cause
}

// followsSuccess reports whether a rollback has a release to go back to. If the history cannot be read, it says no.
func (r *release) followsSuccess(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	stack, _ := daemonclient.Read[api.Stack](ctx, r.dc.Client(), api.StackHistory, nil, r.stack)
	return slices.ContainsFunc(stack.Releases, func(o api.Release) bool {
		return o.Number < r.number && (o.State == cluster.ReleaseSucceeded || o.State == api.ReleaseUnchecked)
	})
}

// withSummary ends the error of a failed deployment with the failure, what visitors get now, and the next step.
func (r *release) withSummary(ctx context.Context, err error, failure, next string) error {
	if sites := r.visitorsGet(ctx); sites != "" {
		failure += "\n" + sites
	}
	return advice.Add(err, "%s\n%s", failure, next)
}
