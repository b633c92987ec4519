package bottleneck

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file collects the input for diagnosing a service's bottleneck from the leader's history of metrics.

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
	busy, used := false, map[*cluster.Node]bool{}
	for t := range snap.TasksOfService(svc.ID) {
		reported := wallclock.Past(t.ReportedAt(), now)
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
		r := Replica{NodeID: n.ID, Started: reported, Samples: h.Replica(t.ID, after)}
		in.Replicas, busy = append(in.Replicas, r), busy || slices.ContainsFunc(r.Samples, mayBeCapped)
		if _, known := in.Nodes[n.ID]; !known {
			samples := h.Node(n.ID, after)
			in.Nodes[n.ID] = Node{Name: n.Description.Hostname, Samples: samples}
			busy = busy || slices.ContainsFunc(samples, fullAt)
		}
	}
	for n := range used {
		if h.LacksMemory(snap, n.ID, now) {
			in.LackMemory = append(in.LackMemory, n.Description.Hostname)
		}
	}
	slices.SortFunc(in.LackMemory, scheduler.CompareNames)
	if busy && svc.Spec.Mode.Replicated != nil {
		in.Eligible = eligibleNodes(h, snap, svc, now.Add(-span))
	}
	return in
}

// OnFullNode reports whether a node of the service has been full lately. Otherwise it cannot be [Starved], and this
// costs a small part of [Gather].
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

// mayBeCapped is true for a sample of each replica that is held back by its limit or its threads.
func mayBeCapped(p usage.Point[usage.Replica]) bool {
	return p.Use.CPU.Or(0) >= 0.7 || p.Use.CPU.Per(p.Use.CPULimit).Or(0) >= 0.8
}

// hasFreeCPU leaves a gap to fullFrom: a node that is almost full is no help.
func hasFreeCPU(n usage.Node) bool { return n.Busy.Per(n.CPUs).Or(1) < 0.75 }

// eligibleNodes returns the usage of the nodes that meet the service's constraints.
func eligibleNodes(
	h *usage.History, snap *cluster.Snapshot, svc *cluster.Service, after time.Time,
) map[string]usage.Node {
	var constraints []scheduler.Constraint
	if p := svc.Spec.TaskTemplate.Placement; p != nil {
		constraints, _ = scheduler.ParseConstraints(p.Constraints) // the scheduler, too, ignores what does not parse
	}
	nodes := map[string]usage.Node{}
	for n := range snap.Nodes() {
		if n.Status.State != swarm.NodeStateReady || n.Spec.Availability != swarm.NodeAvailabilityActive ||
			slices.ContainsFunc(constraints, func(c scheduler.Constraint) bool { return !c.Matches(n) }) {
			continue
		}
		// The last samples alone show a node that has only just become full.
		samples := h.Node(n.ID, after)
		use, lately := usage.Mean(samples), usage.Mean(samples[max(0, len(samples)-3):])
		if lately.Busy.Or(0) > use.Busy.Or(0) {
			use = lately
		}
		if !use.CPUs.Known() { // it has only just joined
			use.CPUs, use.Busy = usage.Known(float64(n.Description.Resources.NanoCPUs)/1e9), usage.Known(0)
		}
		nodes[n.ID] = use
	}
	return nodes
}
