package usage

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// This file finds resource shortages in the leader's recent metrics: saturated CPUs, full memory and full disks.

// Problem is something that has run out, or is about to.
type Problem struct {
	// Code is one of the constants below.
	Code string
	// Text names the nodes or replicas, and Advice says what helps.
	Text, Advice string
}

// The codes of problems.
const (
	ProblemNodesFull     = "nodes-full"
	ProblemNodeMemory    = "node-memory"
	ProblemDisk          = "disk"
	ProblemReplicaMemory = "replica-memory"
)

const (
	// fullShare is the share of a capacity from which it counts as used up. A node's memory has no caches in
	// it, and counts from fullMemoryShare.
	fullShare, fullMemoryShare = 0.9, 0.95
	// A replica lacks CPU time if it waits for a CPU for cpuWaitShare of the time, and not because of its own limit.
	cpuWaitShare, throttledShare = 0.25, 0.1
)

// DiskNearlyFull reports whether a file system with that many free bytes deserves a warning.
func DiskNearlyFull(free, total float64) bool { return free < DiskReserve(total) }

// DiskReserve returns the free bytes below which a file system is nearly full.
func DiskReserve(total float64) float64 { return max(512<<20, 0.05*total) }

// Problems returns what has run out at present. There is one problem for each kind, and for memory one for each
// service.
func (h *History) Problems(snap *cluster.Snapshot, now time.Time) (found []Problem) {
	if p, full := h.FullNodes(snap, now, 2*Smoothing); full {
		found = append(found, p)
	}
	var memory, disks []string
	for n := range snap.Nodes() {
		last, _, _ := h.present(h.nodes[n.ID], now)
		use, name := sampleOf[Node](last), n.Description.Hostname
		if h.LacksMemory(snap, n.ID, now) {
			memory = append(memory, name)
		}
		if free, known := use.DiskFree.Get(); known && DiskNearlyFull(free, use.DiskTotal.Or(0)) {
			disks = append(disks, fmt.Sprintf("%s (%s free for the engine)", name, units.BytesSize(free)))
		} else if free, known := use.StateFree.Get(); known && DiskNearlyFull(free, use.StateTotal.Or(0)) {
			disks = append(disks, fmt.Sprintf("%s (%s free for the daemon)", name, units.BytesSize(free)))
		}
	}
	if len(memory) > 0 {
		found = append(found, Problem{ProblemNodeMemory, list(memory) + ": out of memory, or nearly so",
			"Scale down, add nodes, or give the services memory limits and reservations."})
	}
	if len(disks) > 0 {
		found = append(found, Problem{ProblemDisk, list(disks) + ": the disk is nearly full",
			"'miniswarm doctor' says how to free space."})
	}
	for s := range snap.Services() {
		var names []string
		for t := range snap.TasksOfService(s.ID) {
			last, _, _ := h.present(h.tasks[t.ID], now)
			if use := sampleOf[Replica](last); Sampled(t) && use.AtMemoryLimit() {
				names = append(names, fmt.Sprintf("%s.%s (%s of %s)", s.Spec.Name, t.SlotName(),
					units.BytesSize(use.Memory.Or(0)), units.BytesSize(use.MemoryLimit.Or(0))))
			}
		}
		if len(names) > 0 {
			found = append(found, Problem{ProblemReplicaMemory, list(names) + ": at the memory limit",
				"Raise --limit-memory, or look for a leak."})
		}
	}
	return found
}

// MemoryFull reports whether nearly all of the node's memory is in use.
func (n Node) MemoryFull() bool { return n.Memory.Per(n.MemoryTotal).Or(0) >= fullMemoryShare }

// LacksMemory reports whether a node has lately killed a task for lack of memory, or has often been full, as while it
// thrashes. One sample says little, because each kill frees memory for a moment.
func (h *History) LacksMemory(snap *cluster.Snapshot, nodeID string, now time.Time) bool {
	for t := range snap.TasksOfNode(nodeID) {
		if KilledByNode(t, now) {
			return true
		}
	}
	points, full := h.Node(nodeID, now.Add(-2*h.MaxAge())), 0
	for _, p := range points {
		if p.Use.MemoryFull() {
			full++
		}
	}
	return 4*full > len(points)
}

// KilledByNode reports whether a task has failed in the last minute because its node ran out of memory.
func KilledByNode(t *cluster.Task, now time.Time) bool {
	return t.Status.State == swarm.TaskStateFailed && wallclock.Age(t.ReportedAt(), now) < time.Minute &&
		statuscode.CauseOf(t) == cluster.CauseNodeMemory
}

// FullNodes names the nodes whose CPUs have been full for a time, if there are any. A node counts only if that matters
// to the cluster: its replicas use half of the CPUs, or one of them has to wait. One that lacks memory does not count,
// because it spends its CPU time on reclaiming pages and on restarts.
func (h *History) FullNodes(snap *cluster.Snapshot, now time.Time, lasting time.Duration) (p Problem, found bool) {
	lasting = max(lasting, 2*h.period)
	var names []string
	for n := range snap.Nodes() {
		if last, _, _ := h.present(h.nodes[n.ID], now); last == (row{}) || h.LacksMemory(snap, n.ID, now) {
			continue
		}
		points := h.Node(n.ID, now.Add(-lasting))
		if len(points) == 0 || now.Sub(points[0].Time) < lasting-2*h.period {
			continue
		}
		use := Mean(points)
		if use.Busy.Per(use.CPUs).Or(0) >= fullShare &&
			(use.ReplicaCPU.Per(use.CPUs).Or(0) >= 0.5 || h.replicaWaitsForCPU(snap, n.ID, now.Add(-lasting))) {
			names = append(names, n.Description.Hostname)
		}
	}
	return Problem{ProblemNodesFull, list(names) + ": the CPUs are saturated",
		"More replicas there will not help. 'miniswarm service stats' shows what would."}, len(names) > 0
}

func (h *History) replicaWaitsForCPU(snap *cluster.Snapshot, nodeID string, after time.Time) bool {
	samples := len(h.Node(nodeID, after))
	for t := range snap.TasksOfNode(nodeID) {
		points := h.Replica(t.ID, after)
		use := Mean(points) // of a replica that has just started, it says little
		if 2*len(points) > samples && use.Waiting.Or(0) >= cpuWaitShare && use.Throttled.Or(0) < throttledShare {
			return true
		}
	}
	return false
}

// list returns the first few names in order.
func list(names []string) string {
	const most = 5
	slices.Sort(names)
	return humanize.FirstFew(names, most)
}
