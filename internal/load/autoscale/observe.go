package autoscale

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/load/bottleneck"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file turns a service's tasks and their metrics into a [Situation], the input of the autoscaler.

const (
	// warmUp is the longest time for which a new replica's CPU time counts as the cost of starting. It ends sooner,
	// when the replica has been below its target for calmSamples in a row.
	warmUp      = 30 * time.Second
	calmSamples = 3
	// failingFor is how long a failed task counts against its slot.
	failingFor = time.Minute
)

// Situation is the state of a service in one second.
type Situation struct {
	// Replicas is the number in the spec.
	Replicas int
	Load     Load
	// Measured counts the running tasks whose use is known and counts in full, Silent those that should have a sample
	// and have none. Tasks that start are in neither.
	Measured, Silent int `json:",omitempty"`
	// Serving counts the tasks that start, and have clients already.
	Serving int `json:",omitempty"`
	// Unused counts the measured tasks that get no connections while others keep theirs.
	Unused int `json:",omitempty"`
	// Pending counts the replicas that no node can take, Failing those that are down after a failure or keep failing.
	Pending, Failing int `json:",omitempty"`
	// Updating and Paused are the state of an update or a rollback.
	Updating, Paused bool `json:",omitempty"`
	// NodesFull has the bottleneck's description if the replicas lack CPU time, and no node has any.
	NodesFull string `json:",omitempty"`
	// Volume names a local volume that binds the replicas. The API refuses that, but an older version stores any label.
	Volume string `json:",omitempty"`
}

// Observe returns the situation of a service with autoscaling.
func Observe(h *usage.History, snap *cluster.Snapshot, svc *cluster.Service, now time.Time) Situation {
	s := Situation{Replicas: settings.Replicas(&svc.Spec)}
	if volumeplace.Stays(svc) {
		s.Volume = volumeplace.First(svc.Spec.TaskTemplate.ContainerSpec)
	}
	s.Updating, s.Paused = outcome.IsUpdating(svc.Service), outcome.IsPaused(svc.UpdateStatus)
	starved := false
	if bottleneck.OnFullNode(h, snap, svc, now) {
		starved, s.NodesFull = bottleneck.Starved(bottleneck.Gather(h, snap, svc, now))
	}
	failing := failingSlots(snap, svc, now)
	s.Failing = len(failing)
	m := meter{policy: PolicyOf(&svc.Spec), fresh: 3*h.Period() + 2*time.Second, now: now}
	for t := range snap.TasksOfService(svc.ID) {
		switch {
		case t.Wanted() && t.NodeID == "" && t.Status.Err != "" && t.Replaces == "":
			s.Pending++
		case t.Running():
			age, span := wallclock.Age(t.ReportedAt(), now), warmUp
			if age >= warmUp { // only its last samples matter
				span = min(span, (fastSteps+2)*h.Period())
			}
			m.add(h.Replica(t.ID, now.Add(-max(span, m.fresh))), age, failing[t.Slot])
		}
	}
	s.Load, s.Measured, s.Silent, s.Serving = m.load(), m.measured, m.silent, m.serving
	if starved && s.NodesFull == "" { // other nodes have capacity; the full ones hide the demand as a limit does
		s.Load.CPU *= 2
	}
	if m.total.Connections > 0 {
		s.Unused = m.unused
	}
	return s
}

// failingSlots returns the slots that are down after a failure, or have failed twice lately.
func failingSlots(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) map[int]bool {
	lately, failed, runs := map[int]int{}, map[int]bool{}, map[int]bool{}
	for t := range snap.TasksOfService(svc.ID) {
		switch state := t.Status.State; {
		case t.Running():
			runs[t.Slot] = true
		case t.DesiredState == swarm.TaskStateRemove ||
			t.SpecVersion != svc.SpecVersion && wallclock.Age(t.ReportedAt(), now) > failingFor:
		case state == swarm.TaskStateFailed || state == swarm.TaskStateRejected || state == swarm.TaskStateComplete:
			if wallclock.Age(t.ReportedAt(), now) <= failingFor {
				lately[t.Slot]++
			}
			failed[t.Slot] = true
		}
	}
	for slot := range failed {
		if runs[slot] && lately[slot] < 2 {
			delete(failed, slot)
		}
	}
	return failed
}

// meter adds up the load of a service's running tasks.
type meter struct {
	policy settings.ScalingPolicy
	// fresh is the age up to which a sample counts.
	fresh time.Duration
	now   time.Time

	total                             Load
	measured, silent, serving, unused int
	// starting has the CPU time of the tasks that are still warming up.
	starting []float64
}

func (m *meter) add(samples []usage.Point[usage.Replica], age time.Duration, failing bool) {
	var use usage.Replica
	if n := len(samples); n > 0 && m.now.Sub(samples[n-1].Time) <= m.fresh {
		use = samples[n-1].Use
	}
	if m.policy.CPU > 0 && !use.CPU.Known() || m.policy.Connections > 0 && !use.Clients().Known() ||
		m.policy.Requests > 0 && !use.Requests.Known() {
		if age > m.fresh {
			m.silent++
		}
		return
	}
	m.total.Connections += use.Clients().Or(0)
	m.total.Requests += use.Requests.Or(0)
	if failing || m.policy.CPU > 0 && age < warmUp && !m.wasCalm(samples) {
		m.starting = append(m.starting, demand(use))
		if !failing && use.Clients().Or(0) > 0 {
			m.serving++
		}
		return
	}
	m.measured++
	m.total.CPU += demand(use)
	busy := func(p usage.Point[usage.Replica]) bool {
		return p.Use.Clients().Or(1) > 0 || p.Use.Requests.Or(0) > 0 || p.Use.NewConnections.Or(0) > bottleneck.ProbeRate ||
			m.policy.CPU > 0 && p.Use.CPU.Or(0) > m.policy.CPU/3
	}
	if n := len(samples); n >= calmSamples && !slices.ContainsFunc(samples[max(0, n-fastSteps):], busy) {
		m.unused++
	}
}

func (m *meter) wasCalm(samples []usage.Point[usage.Replica]) bool {
	calm := 0
	for _, p := range samples {
		if calm++; !p.Use.CPU.Known() || demand(p.Use) > m.policy.CPU*(1+tolerance) {
			calm = 0
		} else if calm == calmSamples {
			return true
		}
	}
	return false
}

// load returns the total. A task that is warming up has taken over its share of the requests, so it counts, but for no
// more than the others do on average.
func (m *meter) load() Load {
	if m.measured == 0 {
		return Load{}
	}
	load := m.total
	for _, cpu := range m.starting {
		load.CPU += min(cpu, m.total.CPU/float64(m.measured))
	}
	return load
}

// demand returns the cores that a replica would use without its limit. Throttled time counts only near the limit: below
// it, all work gets done, if a little later. The kernel adds that time up over all CPUs, so it counts for at most as
// much as the replica has used.
func demand(use usage.Replica) float64 {
	cpu := use.CPU.Or(0)
	if use.CPU.Per(use.CPULimit).Or(0) < 0.9 {
		return cpu
	}
	return cpu + min(cpu, use.ThrottledTime.Or(cpu*use.Throttled.Or(0)))
}

// CapacityFor returns how many of n more replicas of a service would find a node. It books nothing.
func CapacityFor(accounts *scheduler.Accounts, svc *cluster.Service, n int, now time.Time) *Capacity {
	t := &cluster.Task{SpecVersion: svc.SpecVersion, ServiceAnnotations: svc.Spec.Annotations, Endpoint: &svc.Endpoint}
	t.ServiceID, t.Spec, t.DesiredState = svc.ID, svc.Spec.TaskTemplate, swarm.TaskStateRunning
	result := accounts.Place(scheduler.Group{Task: t, N: n}, now)
	accounts.Rollback()
	return &Capacity{len(result.Placements), result.Explanation}
}
