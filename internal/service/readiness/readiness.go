// Package readiness decides what a new replica must do before an update goes on: what the old ones did.
//
// Most services have no health check, so a running process is all that is known of them. In their updates:
//
//  1. The leader sends the new task with a pending [protocol.Readiness] ([Of], manager/dispatcher/readiness.go).
//  2. It asks the nodes of up to three running replicas what these do at the task's published ports and domains
//     ([Compare]), or else at their exposed ports, and sends the result. The task is not ready before that, so no
//     replica has stopped for it. A rollback is held to nothing.
//  3. The agent keeps the task STARTING until its container does the same (agent/docker/readiness.go), and fails it
//     after the timeout. To the orchestrator, that is a health check.
//  4. Meanwhile it gets traffic only if no other replica serves ([Unproven]). Then the timeout fails the update, but
//     does not stop the task ([Spared]).
//
// Outside an update a replica only gets time to listen (agent/docker/listeners.go). If the port of a domain is still
// closed then, it runs with an error in its status, and a deployment does not count it.
//
// Of all this, the log has only the cause of a failure, and the package does no I/O.
package readiness

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/service/outcome"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// maxAsked is how many replicas are asked for one new task. A single one might be the only one that is broken.
const maxAsked = 3

// Open reports whether a task's node has to know what is asked of it: it is starting, or it serves a domain, whose port
// can change at any time.
func Open(svc *cluster.Service, t *cluster.Task) bool {
	return t.Wanted() && t.Live() && t.JobIteration == nil &&
		(t.Status.State != swarm.TaskStateRunning || t.Status.Err != "" || cluster.HasDomain(svc.Spec.Labels))
}

// Unproven reports whether the container of a task runs, but has not done what the old replicas did. Its agent says
// that when the container has had a few seconds.
func Unproven(t *cluster.Task) bool { return outcome.Held(&t.Task) && t.Status.Err != "" }

// Of returns what the agent of an open task is told. It is pending if the task must be compared with other replicas.
// About a task of an earlier version, the service says nothing.
func Of(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task) (r protocol.Readiness, current bool) {
	if isOutdated(t, svc) {
		return r, false
	}
	r.Timeout, r.Domains = settings.ReadyTimeoutOf(svc.Spec.Labels), domain.Of(&svc.Spec)
	r.HealthTimeout = HealthTimeout(snap, svc)
	backend := len(targetsOf(t, r.Domains)) == 0
	if r.Timeout > 0 && (outcome.IsUpdating(svc.Service) || paused(svc)) &&
		cluster.Before(t.Status.State, swarm.TaskStateRunning) {
		compared := !outcome.HasHealthCheck(&t.Spec) && (!backend || len(t.NetworksAttachments) > 0)
		r.Rollback = goesBack(snap, svc, t)
		r.Pending = compared && (backend || !r.Rollback) && cluster.Before(t.Status.State, swarm.TaskStateReady)
	}
	return r, true
}

// HealthTimeout returns [protocol.Readiness.HealthTimeout] for the tasks of a service. Compose never stops an unhealthy
// container, so its files often lack a start period. Only 'miniswarm stack deploy' makes releases.
func HealthTimeout(snap *cluster.Snapshot, svc *cluster.Service) time.Duration {
	for r := range snap.Releases() {
		if r.Stack == svc.Spec.Labels[stacklabel.Key] {
			return settings.ReadyTimeoutOf(svc.Spec.Labels)
		}
	}
	return 0
}

// goesBack reports whether a task of an update belongs to a rollback of its service or of its stack.
func goesBack(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task) bool {
	if u := svc.UpdateStatus.State; u == swarm.UpdateStateRollbackStarted || u == swarm.UpdateStateRollbackPaused {
		return true
	}
	newest := &cluster.Release{}
	for r := range snap.Releases() {
		if r.Stack == svc.Spec.Labels[stacklabel.Key] && r.Number > newest.Number {
			newest = r
		}
	}
	restores := func(spec swarm.ServiceSpec) bool {
		different, _ := t.Differs(&cluster.Service{Service: swarm.Service{Spec: spec}})
		return spec.Name == svc.Spec.Name && !different
	}
	// A release has the specs of its later steps only when its command has reported.
	return newest.Restores != 0 &&
		(newest.State == cluster.ReleaseDeploying || slices.ContainsFunc(newest.Services, restores))
}

// Spared reports whether a task keeps running after its timeout, because it is all that its service has. An update that
// tolerates failures needs the task to end, or it could not go on.
func Spared(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task) bool {
	c := cmp.Or(svc.Spec.UpdateConfig, &swarm.UpdateConfig{})
	if !Unproven(t) || !t.StartAfter.IsZero() ||
		c.FailureAction == swarm.UpdateFailureActionContinue || c.MaxFailureRatio > 0 {
		return false
	}
	for o := range snap.TasksOfService(svc.ID) {
		if o.Running() {
			return false
		}
	}
	return true
}

// FailedAlone reports whether an update is paused because a new replica did not become ready, and no old one runs. That
// replica keeps running, or is restarted unchecked, and shows nothing by that.
func FailedAlone(snap *cluster.Snapshot, svc *cluster.Service) (failed bool) {
	if u := svc.UpdateStatus; u == nil || u.State != swarm.UpdateStatePaused {
		return false
	}
	for t := range snap.TasksOfService(svc.ID) {
		outdated := isOutdated(t, svc)
		if outdated && t.Running() {
			return false
		}
		failed = failed || !outdated && statuscode.CauseOf(t) == cluster.CauseReadyTimeout
	}
	return failed
}

// Replicas asks the nodes of a service's tasks what these do.
type Replicas interface {
	// Responses returns a response for each target.
	Responses(t *cluster.Task, at []protocol.Target) ([]protocol.Response, error)
	// Exposed returns the exposed ports on which the task listens.
	Exposed(t *cluster.Task) ([]protocol.Expectation, error)
}

// Compare returns what a task must do, because a running replica does. unchecked is set if nothing is expected only
// because the nodes of such replicas do not tell.
func Compare(snap *cluster.Snapshot, t *cluster.Task, ask Replicas) (expected []protocol.Expectation, unchecked bool) {
	svc := snap.Service(t.ServiceID)
	if svc == nil {
		return nil, false
	}
	targets, others, replaced := targetsOf(t, domain.Of(&svc.Spec)), othersOf(snap, svc, t), snap.Task(t.Replaces)
	best := make([]protocol.Response, len(targets))
	unchecked = len(others) > 0 || replaced != nil && replaced.Running()
	for _, other := range slices.Concat(others, earlierAttempts(snap, svc, t)) {
		if len(targets) == 0 {
			exposed, err := ask.Exposed(other)
			if len(exposed) > 0 {
				return exposed, false
			}
			unchecked = unchecked && (err != nil || !other.Running())
			continue
		}
		gone := goneTargets(svc, other, targets)
		asked := slices.Concat(targets, gone)
		responses, err := ask.Responses(other, asked)
		if err != nil || len(responses) != len(asked) {
			continue
		}
		unchecked = unchecked && !other.Running()
		had, complete := targetsOf(other, domainsOfOld(svc, other)), true
		for i, target := range targets {
			best[i] = max(best[i], responses[i])
			for j, old := range gone { // a target that is new takes the place of those that are gone
				if sameKind(old, target) && !slices.Contains(had, target) {
					best[i] = max(best[i], responses[len(targets)+j])
				}
			}
			complete = complete && (best[i] == protocol.Answers || best[i] == protocol.Listens && target.Name == "")
		}
		if complete {
			break
		}
	}
	for i, target := range targets {
		if best[i] > protocol.Closed {
			expected = append(expected, protocol.Expectation{Target: target, Response: best[i]})
		}
	}
	return expected, unchecked && len(expected) == 0
}

// othersOf returns the running replicas that a task is compared with: the one that it replaces, other old ones, and
// then new ones, which have been compared in their turn. A paused update may stay so for weeks. If it has no old
// replica left to protect, its tasks start like those of any service.
func othersOf(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task) []*cluster.Task {
	var old, current []*cluster.Task
	outdated := map[uint64]bool{} // by spec version
	add := func(o *cluster.Task) {
		if o == nil || !o.Running() || slices.Contains(old, o) {
			return
		}
		if n := snap.Node(o.NodeID); n == nil || n.Status.State != swarm.NodeStateReady {
			return
		}
		is, known := outdated[o.SpecVersion.Index]
		if !known {
			is = isOutdated(o, svc)
			outdated[o.SpecVersion.Index] = is
		}
		if is {
			old = append(old, o)
		} else if len(current) < maxAsked && !paused(svc) {
			current = append(current, o)
		}
	}
	add(snap.Task(t.Replaces))
	for o := range snap.TasksOfService(svc.ID) {
		if add(o); len(old) == maxAsked {
			break
		}
	}
	all := slices.Concat(old, current)
	return all[:min(len(all), maxAsked)]
}

// earlierAttempts returns the last tasks of an update's slot that do not run. One that never became ready answers with
// what was expected of it, so that the version after a bad one is still held to the last good one.
func earlierAttempts(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task) (found []*cluster.Task) {
	if !outcome.IsUpdating(svc.Service) {
		return nil
	}
	for o := range snap.TasksOfSlot(svc.ID, t.Slot) {
		if o.SlotName() == t.SlotName() && o.Status.ContainerStatus != nil && o.Status.State != swarm.TaskStateRunning {
			found = append(found, o)
		}
	}
	slices.SortFunc(found, func(a, b *cluster.Task) int { return b.CreatedAt.Compare(a.CreatedAt) })
	return found[:min(len(found), maxAsked)]
}

// targetsOf returns the published ports of a task, and its domains.
func targetsOf(t *cluster.Task, domains []cluster.Domain) (targets []protocol.Target) {
	add := func(target protocol.Target) {
		if !slices.Contains(targets, target) {
			targets = append(targets, target)
		}
	}
	if t.Endpoint != nil {
		for _, p := range t.Endpoint.Spec.Ports {
			if transport := cluster.Transport(p); transport != swarm.PortConfigProtocolSCTP {
				add(protocol.Target{
					Domain: cluster.Domain{Port: uint16(p.TargetPort)}, UDP: transport == swarm.PortConfigProtocolUDP,
				})
			}
		}
	}
	for _, d := range domains {
		add(protocol.Target{Domain: d})
	}
	return targets
}

// domainsOfOld returns the domains that a running task may serve. The previous spec can be newer than the task's copy.
func domainsOfOld(svc *cluster.Service, old *cluster.Task) []cluster.Domain {
	domains := domain.InLabels(old.ServiceAnnotations.Labels)
	if svc.PreviousSpec != nil {
		domains = append(domains, domain.Of(svc.PreviousSpec)...)
	}
	return domains
}

// goneTargets returns the targets of a running task that the update takes away.
func goneTargets(svc *cluster.Service, old *cluster.Task, now []protocol.Target) []protocol.Target {
	stays := func(t protocol.Target) bool { return slices.Contains(now, t) }
	return slices.DeleteFunc(targetsOf(old, domainsOfOld(svc, old)), stays)
}

func sameKind(a, b protocol.Target) bool { return a.UDP == b.UDP && (a.Name == "") == (b.Name == "") }

func isOutdated(t *cluster.Task, svc *cluster.Service) (different bool) {
	if t.SpecVersion != svc.SpecVersion {
		different, _ = t.Differs(svc)
	}
	return different
}

func paused(svc *cluster.Service) bool {
	u := svc.UpdateStatus
	return u != nil && (u.State == swarm.UpdateStatePaused || u.State == swarm.UpdateStateRollbackPaused)
}
