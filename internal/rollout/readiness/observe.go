package readiness

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/service/members"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// maxObserved is how many replicas of a service are observed. A single one might be the only one that is broken.
const maxObserved = 3

// Replicas asks the nodes of running tasks what these do.
type Replicas interface {
	// Responses returns a response for each target.
	Responses(t *cluster.Task, at []protocol.Target) ([]protocol.Response, error)
	// Exposed returns the ports of the image's EXPOSE on which the task listens.
	Exposed(t *cluster.Task) ([]protocol.Expectation, error)
}

// Observable returns a few replicas that may set the baseline, because they met it when they started, or the checks are
// off. If next is a task of an update, they are of earlier versions.
func Observable(snap *cluster.Snapshot, svc *cluster.Service, next *cluster.Task) (found []*cluster.Task) {
	for t := range snap.TasksOfService(svc.ID) {
		if !t.Running() || t.Status.Err != "" || next != nil && !isOutdated(t, svc) {
			continue
		}
		if statuscode.CauseOf(t) == cluster.CauseReadyTimeout && settings.ReadyTimeoutOf(svc.Spec.Labels) > 0 {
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
		own := servedTargets(t, observedDomains(svc, t))
		targets := own
		if next != nil {
			targets = distinct(slices.Concat(own, servedTargets(next, domain.Of(&svc.Spec))))
		}
		responses, err := ask.Responses(t, targets)
		if err != nil || len(responses) != len(targets) {
			continue
		}
		ok = ok || told || len(targets) > 0 // a node of 0.4 says nothing about exposed ports
		for i, target := range targets {
			if responses[i] > protocol.Closed || slices.Contains(own, target) {
				b = b.with(target, responses[i])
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

func isDegraded(p cluster.BaselinePort) bool { return !p.Listens || p.Name != "" && !p.Responds }

// with returns the baseline with at least this response at the target.
func (b Baseline) with(target protocol.Target, response protocol.Response) Baseline {
	i := slices.IndexFunc(b, func(p cluster.BaselinePort) bool { return targetOf(p) == target })
	if i < 0 {
		i = len(b)
		b = append(b, cluster.BaselinePort{Name: target.Name, Path: target.Path, Port: target.Port, UDP: target.UDP})
	}
	b[i].Listens = b[i].Listens || response >= protocol.Listens
	b[i].Responds = b[i].Responds || response >= protocol.Answers
	return b
}

// observedDomains returns the domains at which a running task is probed. A change of domains replaces no task, so the
// service's specs can be newer than the task's copy.
func observedDomains(svc *cluster.Service, t *cluster.Task) []cluster.Domain {
	if settings.ReadyTimeoutOf(svc.Spec.Labels) == 0 {
		return nil
	}
	if !isOutdated(t, svc) {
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
		open, ok := openExposed(t, exposeTargets(svc.Spec.Labels), ask)
		if ok && common == nil && t.ServiceID == svc.ID {
			common, told = open, true
		} else if len(open) > 0 {
			common = slices.DeleteFunc(common, func(port uint16) bool { return !slices.Contains(open, port) })
		}
	}
	return common, told
}

// openExposed returns the ports of EXPOSE and of declared on which a task listens, and false if its node does not tell.
func openExposed(t *cluster.Task, declared []protocol.Target, ask Replicas) (open []uint16, ok bool) {
	ofImage, err := ask.Exposed(t)
	if err != nil {
		return nil, false
	}
	for _, e := range ofImage {
		open = append(open, e.Target.Port)
	}
	if len(declared) > 0 {
		responses, err := ask.Responses(t, declared)
		if err != nil || len(responses) != len(declared) {
			return nil, false
		}
		for i, response := range responses {
			if response > protocol.Closed {
				open = append(open, declared[i].Port)
			}
		}
	}
	slices.Sort(open)
	return slices.Compact(open), true
}
