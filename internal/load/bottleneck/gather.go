package bottleneck

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file collects the input for diagnosing a service's bottleneck from the leader's history of metrics. A node is
// full if its CPU utilization is at least fullFrom (metrics.go).

// recentOOMKill is how long an OOM-killed task determines the diagnosis.
const recentOOMKill = time.Minute

// Gather copies what [Of] needs from a history. The result shares nothing with the history.
func Gather(h *usage.History, snap *cluster.Snapshot, svc *cluster.Service, now time.Time) Input {
	in := Input{Now: now, Period: h.Period(), Nodes: map[string]Node{}}
	span, _ := in.window()
	after := now.Add(-span - maxSteps*time.Second)
	if volumeplace.Stays(svc) {
		in.Volume = volumeplace.First(svc.Spec.TaskTemplate.ContainerSpec)
	}
	anyFull, used := false, map[*cluster.Node]bool{}
	for t := range snap.TasksOfService(svc.ID) {
		reported := wallclock.Past(tasktime.Reported(t), now)
		if t.Status.State == swarm.TaskStateFailed && now.Sub(reported) < recentOOMKill &&
			t.SpecVersion == svc.SpecVersion && statuscode.OverMemoryLimit.In(t.Status.Err) {
			in.Killed++
		}
		n := snap.Node(t.NodeID)
		if n != nil && (usage.Sampled(t) || usage.KilledByNode(t, now)) {
			used[n] = true
		}
		if !t.Running() || n == nil {
			continue
		}
		in.Replicas = append(in.Replicas, Replica{NodeID: n.ID, Started: reported, Samples: h.Replica(t.ID, after)})
		if _, known := in.Nodes[n.ID]; !known {
			samples := h.Node(n.ID, after)
			in.Nodes[n.ID] = Node{Name: n.Description.Hostname, Samples: samples}
			anyFull = anyFull || slices.ContainsFunc(samples, fullAt)
		}
	}
	for n := range used {
		if h.LacksMemory(snap, n.ID, now) {
			in.LackMemory = append(in.LackMemory, n.Description.Hostname)
		}
	}
	slices.SortFunc(in.LackMemory, scheduler.CompareNames)
	if anyFull && svc.Spec.Mode.Replicated != nil {
		in.FreeNodes = nodesWithFreeCPU(h, snap, svc, now.Add(-span))
	}
	return in
}

// OnFullNode reports whether a node of the service has been full lately. Otherwise [Latest] cannot be [NodesFull], and
// this costs a small part of [Gather].
func OnFullNode(h *usage.History, snap *cluster.Snapshot, svc *cluster.Service, now time.Time) bool {
	span, _ := (&Input{Period: h.Period()}).window()
	seen := map[string]bool{}
	for t := range snap.TasksOfService(svc.ID) {
		if !t.Running() || seen[t.NodeID] {
			continue
		}
		seen[t.NodeID] = true
		if slices.ContainsFunc(h.Node(t.NodeID, now.Add(-span)), fullAt) {
			return true
		}
	}
	return false
}

func fullAt(p usage.Point[usage.Node]) bool { return full(p.Use) }

const (
	// freeBelow leaves a gap to fullFrom: a node that is almost full is no help.
	freeBelow = 0.75
	// maxFreeNodes limits how many nodes with free CPU capacity the advice names.
	maxFreeNodes = 3
)

func hasFreeCPU(samples []usage.Point[usage.Node]) bool {
	use := usage.Mean(samples)
	return use.Busy.Per(use.CPUs).Or(1) < freeBelow
}

// nodesWithFreeCPU returns some nodes that have free CPU capacity and meet the service's constraints.
func nodesWithFreeCPU(
	h *usage.History, snap *cluster.Snapshot, svc *cluster.Service, after time.Time,
) (names []string) {
	var constraints []scheduler.Constraint
	if p := svc.Spec.TaskTemplate.Placement; p != nil {
		constraints, _ = scheduler.ParseConstraints(p.Constraints) // the scheduler, too, ignores what does not parse
	}
	for n := range snap.Nodes() {
		if n.Status.State != swarm.NodeStateReady || n.Spec.Availability != swarm.NodeAvailabilityActive ||
			slices.ContainsFunc(constraints, func(c scheduler.Constraint) bool { return !c.Matches(n) }) {
			continue
		}
		// The last samples alone show a node that has only just become full.
		if samples := h.Node(n.ID, after); hasFreeCPU(samples) && hasFreeCPU(samples[max(0, len(samples)-3):]) {
			if names = append(names, n.Description.Hostname); len(names) == maxFreeNodes {
				break
			}
		}
	}
	slices.SortFunc(names, scheduler.CompareNames)
	return names
}
