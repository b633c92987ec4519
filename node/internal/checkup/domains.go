package checkup

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/https/certificates"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// These checks of 'miniswarm doctor' cover the domains that services serve over HTTPS: certificates, ports and error
// rates. Bad is a warning and Broken a failure. Says is a message, and Cure its hint. About gives a
// finding a subject, the stable key by which alerts track a problem.

// Domains finds the domains whose TLS certificate is missing, invalid or about to expire. It reports nothing for a
// cluster without domains.
func Domains(snap *cluster.Snapshot, now time.Time) (found []problems.Finding) {
	const check = "domains"
	valid := 0
	for _, d := range certificates.Names(snap, now) {
		subject, expires := "domain/"+d.Name, d.Expires.UTC().Format(time.DateOnly)
		switch {
		case d.State == api.DomainValid:
			valid++
		case d.State == api.DomainPending && d.Says == "":
			found = append(found, problems.Note(check, "the certificate for %s is being ordered", d.Name))
		case d.State == api.DomainPending: // only the leader's own check has failed, which is no reason for an alert
			found = append(found, problems.Warn(check, d.Cure, "%s has no certificate yet: %s", d.Name, d.Says))
		case d.State == api.DomainAtRisk:
			found = append(found, problems.Warn(check, d.Cure,
				"the certificate for %s expires on %s and has not been renewed: %s",
				d.Name, expires, d.Says).About(subject).At(d.ServiceID))
		case d.State == api.DomainExpired:
			found = append(found, problems.Fail(check, d.Cure, "the certificate for %s expired on %s: %s",
				d.Name, expires,
				d.Says).About(subject).At(d.ServiceID))
		case certificates.LacksEmail(d): // a proxy in front may have the certificate
			found = append(found, problems.Warn(check, d.Cure, "%s has no certificate: %s", d.Name, d.Says))
		default:
			found = append(found, problems.Fail(check, d.Cure, "%s has no certificate: %s", d.Name, d.Says).
				About(subject).At(d.ServiceID))
		}
	}
	if valid > 0 {
		found = append(found, problems.Pass(check, "%s with a valid certificate", humanize.Count(valid, "name")))
	}
	return found
}

// NodesToAskForPorts returns the ids of the nodes that can tell whether the replicas of a service listen on the ports
// of its domains. There are none while an update is unfinished, because old replicas may keep an old port.
func NodesToAskForPorts(snap *cluster.Snapshot, svc *cluster.Service) []string {
	if u := svc.UpdateStatus; !cluster.HasDomain(svc.Spec.Labels) ||
		u != nil && u.State != swarm.UpdateStateCompleted && u.State != swarm.UpdateStateRollbackCompleted {
		return nil
	}
	ids := map[string]bool{}
	for t := range snap.TasksOfService(svc.ID) {
		if n := snap.Node(t.NodeID); t.Running() && n != nil && n.Status.State == swarm.NodeStateReady &&
			!n.TooOld() {
			ids[n.ID] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

// WrongPorts warns of a service whose replicas do not listen on the ports of its domains, as reported by its nodes.
// texts has their messages.
func WrongPorts(name string, texts []string) (found []problems.Finding) {
	for _, text := range slices.Compact(slices.Sorted(slices.Values(texts))) {
		found = append(found, problems.Warn("domains",
			fmt.Sprintf("'miniswarm service update --domain-add NAME:PORT %s' changes the port of a domain.", name),
			"service %s: %s", name, text))
	}
	return found
}

const (
	// failingSpan is the shortest period whose requests are evaluated together.
	failingSpan = 30 * time.Second
	// fewErrors is the error count that a domain must exceed to count as failing. It is fractional because the counts
	// are computed from rates.
	fewErrors = 2.5
)

// FailingDomains finds the services whose domains fail most requests. unknown has the problem subjects of the services
// with too few requests to tell, because a lack of traffic does not mean that a site works again.
func FailingDomains(
	h *usage.History, snap *cluster.Snapshot, now time.Time,
) (found []problems.Finding, unknown []string) {
	for svc := range snap.Services() {
		if r := svc.Spec.Mode.Replicated; !cluster.HasDomain(svc.Spec.Labels) ||
			r != nil && r.Replicas != nil && *r.Replicas == 0 { // its owner has stopped it
			continue
		}
		name := svc.Spec.Name
		switch share, span, known := failingShare(h.Service(svc.ID, runningSince(snap, svc)), now); {
		case !known:
			unknown = append(unknown, "requests/"+name)
		case share >= 0.5:
			found = append(found, problems.Fail("domains",
				fmt.Sprintf("'miniswarm service logs %s' or 'miniswarm service ps %[1]s' may show why.", name),
				"service %s: %.0f%% of the requests for its domains have failed in the last %v", name, 100*share,
				span.Round(10*time.Second)).About("requests/"+name).At(svc.ID))
		}
	}
	return found, unknown
}

// runningSince returns when the oldest running replica started, the zero time if none runs. Earlier errors say nothing
// about the present replicas.
func runningSince(snap *cluster.Snapshot, svc *cluster.Service) (since time.Time) {
	for t := range snap.TasksOfService(svc.ID) {
		if t.Running() && (since.IsZero() || t.AppliedAt.Before(since)) {
			since = t.AppliedAt
		}
	}
	return since
}

// failingShare returns the share of the latest requests that have failed. For a site with few visitors it goes back
// beyond failingSpan, as far as it takes to tell.
func failingShare(samples []usage.Point[usage.Replica], now time.Time) (share float64, span time.Duration, known bool) {
	var requests, errors float64
	for i := len(samples) - 1; i >= 0; i-- {
		seconds := 1.0
		if i > 0 {
			seconds = samples[i].Time.Sub(samples[i-1].Time).Seconds()
		}
		requests += seconds * samples[i].Use.Requests.Or(0)
		errors += seconds * samples[i].Use.Errors.Or(0)
		span = now.Sub(samples[i].Time)
		if (span >= failingSpan || i == 0) && requests > 0 && (errors < requests/2 || errors > fewErrors) {
			return errors / requests, max(span, failingSpan), true
		}
	}
	return 0, 0, false
}
