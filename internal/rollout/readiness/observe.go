package readiness

import (
	"errors"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file probes running replicas to record the baseline: the open ports and HTTP statuses that new replicas must
// match.

// maxObserved is how many replicas of a service are observed. A single one might be the only one that is broken.
const maxObserved = 3

// Replicas probes running tasks through their nodes.
type Replicas interface {
	// Probe returns the list with the task's responses, and with their statuses if its node reports those.
	Probe(t *cluster.Task, at []protocol.Expectation) ([]protocol.Expectation, error)
	// Exposed returns the ports of the image's EXPOSE on which the task listens.
	Exposed(t *cluster.Task) ([]protocol.Expectation, error)
}

// Observable returns a few replicas that may set the baseline, because they met it when they started, or the checks are
// off. If next is a task of an update, they are of earlier versions.
func Observable(snap *cluster.Snapshot, svc *cluster.Service, next *cluster.Task) (found []*cluster.Task) {
	for t := range snap.TasksOfService(svc.ID) {
		if !t.Running() || t.Status.Err != "" || next != nil && !IsOutdated(t, svc) {
			continue
		}
		missed := statuscode.CauseOf(t) == cluster.CauseReadyTimeout && settings.ReadyTimeoutOf(svc.Spec.Labels) > 0
		if missed && !isLastGood(snap, svc.ID, &t.Spec) { // the last good version may have restarted during an outage
			continue
		}
		if n := snap.Node(t.NodeID); n != nil && n.Status.State == swarm.NodeStateReady && !n.NoDataPlane {
			found = append(found, t)
		}
		if len(found) == maxObserved {
			break
		}
	}
	return found
}

// Observe returns what the [Observable] replicas do, and false if none could be asked. next may be nil.
func Observe(snap *cluster.Snapshot, svc *cluster.Service, next *cluster.Task, ask Replicas) (b Baseline, ok bool) {
	replicas := Observable(snap, svc, next)
	if len(replicas) == 0 {
		return nil, false
	}
	exposed, told := commonExposed(snap, svc, replicas, ask) // first, because a site that hangs uses up the time
	for _, t := range replicas {
		own := servedTargets(t, slices.Concat(observedPorts(snap, svc, t), observedDomains(svc, t)))
		targets := own
		if next != nil {
			targets = distinct(slices.Concat(own, servedTargets(next, domain.Of(&svc.Spec))))
		}
		responses, err := probeTargets(snap, t, targets, ask)
		if err != nil {
			continue
		}
		ok = ok || told || len(targets) > 0
		for _, got := range responses {
			isOwn := slices.Contains(own, got.Target)
			if !isOwn {
				got.Status = 0 // the old version knows nothing of a new domain
			}
			if isOwn || got.Response > protocol.Closed {
				b = b.with(got)
			}
		}
		if !slices.ContainsFunc(b, isDegraded) {
			break
		}
	}
	for _, port := range exposed {
		b = append(b, cluster.BaselinePort{Port: port, Exposed: true, Listens: true})
	}
	if stored := snap.Baseline(svc.ID); stored != nil && !told { // a lost response must not lower the baseline
		for _, p := range stored.Ports {
			if p.Exposed {
				b = append(b, p)
			}
		}
	}
	return b, ok
}

func probeTargets(
	snap *cluster.Snapshot, t *cluster.Task, targets []protocol.Target, ask Replicas,
) ([]protocol.Expectation, error) {
	var list []protocol.Expectation
	for _, target := range targets {
		list = append(list, protocol.Expectation{
			Target: target, Shared: isShared(snap, t.ServiceID, target.Domain),
			StripPrefix: target.Path != "" && expectsStripping(snap.Service(t.ServiceID), t),
		})
	}
	responses, err := ask.Probe(t, list)
	sameTarget := func(e protocol.Expectation, target protocol.Target) bool { return e.Target == target }
	if err == nil && !slices.EqualFunc(responses, targets, sameTarget) {
		err = errors.New("the node's response is incomplete")
	}
	return responses, err
}

// expectsStripping reports whether a running task's version has prefix stripping. If an update changes both that and
// the image, the old replicas' errors at the new paths must not excuse the new ones.
func expectsStripping(svc *cluster.Service, t *cluster.Task) bool {
	if svc.PreviousSpec != nil && IsOutdated(t, svc) {
		return settings.DomainStripPrefix.Bool(svc.PreviousSpec.Labels)
	}
	return settings.DomainStripPrefix.Bool(svc.Spec.Labels)
}

func isDegraded(p cluster.BaselinePort) bool {
	hasErrorPage := p.Status != 0 && outcome.IsBroken(p.Status)
	return !p.Listens || hasErrorPage || p.Name != "" && !p.Responds
}

// with returns the baseline with at least this response.
func (b Baseline) with(got protocol.Expectation) Baseline {
	target, response := got.Target, got.Response
	i := slices.IndexFunc(b, func(p cluster.BaselinePort) bool { return targetOf(p) == target })
	if i < 0 {
		i = len(b)
		b = append(b, cluster.BaselinePort{Name: target.Name, Path: target.Path, Port: target.Port, UDP: target.UDP})
	}
	b[i].Listens = b[i].Listens || response >= protocol.Listens
	b[i].Responds = b[i].Responds || response >= protocol.Answers
	if !outcome.IsDown(got.Status) && !outcome.Worse(b[i].Status, got.Status) {
		b[i].Status = got.Status
	}
	return b
}

// observedDomains returns the domains at which a running task is probed. A change of domains replaces no task, so the
// service's specs can be newer than the task's copy.
func observedDomains(svc *cluster.Service, t *cluster.Task) []cluster.Domain {
	if settings.ReadyTimeoutOf(svc.Spec.Labels) == 0 {
		return nil
	}
	if !IsOutdated(t, svc) {
		return domain.Of(&svc.Spec)
	}
	domains := domain.InLabels(t.ServiceAnnotations.Labels)
	if svc.PreviousSpec != nil {
		domains = append(domains, domain.Of(svc.PreviousSpec)...)
	}
	return domains
}

// commonExposed returns the exposed ports on which the replicas listen. It leaves out a port that another replica or
// store member does without, because it may depend on a role: only ZooKeeper's leader listens on 2888.
// told is false if no replica could be asked.
func commonExposed(
	snap *cluster.Snapshot, svc *cluster.Service, replicas []*cluster.Task, ask Replicas,
) (common []uint16, told bool) {
	peers := slices.Clone(replicas)
	for _, t := range Observable(snap, svc, nil) { // the last old replica of an update may be the one with the role
		if len(peers) < maxObserved && !slices.Contains(peers, t) {
			peers = append(peers, t)
		}
	}
	if members.Possible(&svc.Spec) {
		for _, id := range members.Find(snap.Services())[svc.ID] {
			if id != svc.ID && len(peers) < maxObserved {
				peers = append(peers, Observable(snap, snap.Service(id), nil)...)
			}
		}
	}
	for _, t := range peers {
		open, ok := openExposed(snap, t, exposeTargets(svc.Spec.Labels), ask)
		if ok && common == nil && t.ServiceID == svc.ID {
			common, told = open, true
		} else if len(open) > 0 {
			common = slices.DeleteFunc(common, func(port uint16) bool { return !slices.Contains(open, port) })
		}
	}
	return common, told
}

// openExposed returns the ports of EXPOSE and of declared on which a task listens, and false if its node does not tell.
func openExposed(
	snap *cluster.Snapshot, t *cluster.Task, declared []protocol.Target, ask Replicas,
) (open []uint16, ok bool) {
	ofImage, err := ask.Exposed(t)
	if err != nil {
		return nil, false
	}
	for _, e := range ofImage {
		open = append(open, e.Target.Port)
	}
	if len(declared) > 0 {
		responses, err := probeTargets(snap, t, declared, ask)
		if err != nil {
			return nil, false
		}
		for i, got := range responses {
			if got.Response > protocol.Closed {
				open = append(open, declared[i].Port)
			}
		}
	}
	slices.Sort(open)
	return slices.Compact(open), true
}
