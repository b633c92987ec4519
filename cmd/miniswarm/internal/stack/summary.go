package stack

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/https/domain"
)

// maxAddresses is how many addresses the last line of a deployment names.
const maxAddresses = 6

// summary begins the sentence that says how a release has ended.
func (r *release) summary(outcome string) string {
	name := "The deployment"
	if r.number > 0 {
		name = fmt.Sprint("Release ", r.number)
	}
	return fmt.Sprintf("%s of stack %s %s %.1fs", name, r.stack, outcome, time.Since(r.began).Seconds())
}

// printSuccess prints the last line of a release that has succeeded.
func (r *release) printSuccess(ctx context.Context) {
	var addresses, ports []string
	services, _ := r.dc.Client().ServiceList(ctx, swarm.ServiceListOptions{Filters: filterOf(r.stack)}) // it has succeeded
	slices.SortFunc(services, func(a, b swarm.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	for _, svc := range services {
		for _, d := range domain.Of(&svc.Spec) {
			addresses = append(addresses, domain.Address(d))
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

// withVisitors adds to the error of a failed deployment a sentence, and what visitors get now.
func (r *release) withVisitors(ctx context.Context, err error, sentence string) error {
	if r.domains != nil && r.domains.unchecked == nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*reportTimeout)
		defer cancel()
		if answers, _ := r.domains.ask(ctx, false); len(answers) > 0 { // err matters more
			sentence += "\nFor visitors, " + describeAnswers(answers[:min(len(answers), maxAddresses)]...) + " now."
		}
	}
	return advice.Add(err, "%s", sentence)
}
