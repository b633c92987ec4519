package orchestrator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file is the scheduling step of a pass. It edits a new task in place, and gives a stored task a patch.

// Status messages of tasks. Their texts are Swarm's.
const (
	messageAssigned    = "scheduler assigned task to node"
	messagePreassigned = "scheduler confirmed task can run on preassigned node"
	messagePending     = "pending task scheduling"
)

// placer gives tasks their node, which package scheduler chooses, and their addresses.
type placer struct {
	tx        *draft
	allocator *allocator
	attacher  *attacher
	// lackMemory is the planner's.
	lackMemory map[*service]struct{}
	// retried is set when the pass tries again to schedule tasks that were pending.
	retried bool
}

// schedule schedules the groups of the draft, that of the oldest service first.
func (pc *placer) schedule() {
	services := membersTogether(slices.SortedFunc(maps.Keys(pc.tx.groups), byAge))
	for _, lackedMemory := range []bool{false, true} { // they must not take the place of a replica that restarts
		for _, s := range services {
			g := pc.tx.groups[s]
			if s.obj == nil || g.lackedMemory != lackedMemory {
				continue
			}
			if len(g.tasks) > 0 || g.retry {
				pc.scheduleService(s, g)
			}
		}
	}
}

// scheduleService schedules the tasks of one service, the pending ones first.
func (pc *placer) scheduleService(s *service, g *taskGroup) {
	tasks := g.tasks
	if len(s.pending) > 0 {
		var waited []*cluster.Task
		for id := range s.pending {
			if t := pc.tx.task(id); unassigned(t) && !awaitsAddressOf(t, pc.tx.task(t.Replaces)) {
				waited = append(waited, t)
			}
		}
		sortPending(waited)
		tasks = append(waited, tasks...)
		if slices.ContainsFunc(waited, lacksAddress) {
			// A free address goes to a slot that is down, not to one whose old task still runs.
			var down, serving []*cluster.Task
			for _, t := range tasks {
				if predecessor(pc.tx, s, t) == nil {
					down = append(down, t)
				} else {
					serving = append(serving, t)
				}
			}
			pc.scheduleByVersion(s, down)
			tasks = serving
		}
	}
	pc.scheduleByVersion(s, tasks)
}

func lacksAddress(t *cluster.Task) bool { return statuscode.NoAddress.In(t.Status.Err) }

// awaitsAddressOf reports whether t will get the address of old, which has not been told to stop yet. Until then it
// takes no other one: that may have been freed for another slot.
func awaitsAddressOf(t, old *cluster.Task) bool {
	return waitsForRunning(t, old) && lacksAddressOf(t, old)
}

// scheduleByVersion schedules tasks in their order, those of one spec version at a time.
func (pc *placer) scheduleByVersion(s *service, tasks []*cluster.Task) {
	for len(tasks) > 0 {
		n := 1
		for n < len(tasks) && tasks[n].SpecVersion == tasks[0].SpecVersion {
			n++
		}
		switch {
		case s.unallocated != "" && tasks[0].SpecVersion == s.obj.SpecVersion:
			for _, t := range tasks[:n] {
				pc.keepPending(s, t, swarm.TaskStateNew, "created", s.unallocated)
			}
		case s.mode.perNode():
			pc.schedulePreassigned(s, pc.scheduleReplacements(s, tasks[:n]))
		default:
			pc.scheduleGroup(s, pc.scheduleReplacements(s, tasks[:n]))
		}
		tasks = tasks[n:]
	}
}

// sortPending orders pending tasks by spec version, then by slot.
func sortPending(tasks []*cluster.Task) {
	slices.SortFunc(tasks, func(a, b *cluster.Task) int {
		return cmp.Or(cmp.Compare(a.SpecVersion.Index, b.SpecVersion.Index), cmp.Compare(a.Slot, b.Slot),
			a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ID, b.ID))
	})
}

// scheduleGroup finds nodes for interchangeable tasks.
func (pc *placer) scheduleGroup(s *service, tasks []*cluster.Task) {
	if len(tasks) == 0 {
		return
	}
	pc.fillEndpoints(s, tasks)
	res := pc.tx.accounts.Place(scheduler.Group{Task: tasks[0], N: len(tasks)}, pc.tx.now)
	nets := pc.allocator.networksOf(pc.tx.snap, s, tasks[0])
	lacksMemory := len(res.Placements) < len(tasks) && pc.lacksOnlyMemory(s, tasks[0], volumeplace.Destination{})
	short := "" // why a task with a node could not get its addresses
	var placed, waiting []string
	var lost []scheduler.Placement // placements of tasks that got no addresses
	for i, t := range tasks {
		if i >= len(res.Placements) {
			if !lacksMemory {
				pc.keepPending(s, t, swarm.TaskStatePending, messagePending, res.Explanation)
			} else if !pc.waitForMemory(s, t, res.Explanation, len(res.Placements) > 0) {
				continue // it is tried in every pass, which is no news
			}
			waiting = append(waiting, t.ID)
			continue
		}
		if err := pc.assign(s, t, res.Placements[i], nets, messageAssigned); err != "" {
			short, lost = err, append(lost, res.Placements[i])
			pc.keepPending(s, t, swarm.TaskStateNew, "created", err)
			continue
		}
		if placed == nil {
			placed = make([]string, 0, len(res.Placements))
		}
		placed = append(placed, t.ID)
	}
	pc.tx.accounts.Unbook(lost)
	if len(placed) > 0 && len(waiting) > 0 {
		pc.retried = true // the explanation is about some nodes only; the next one is about all
	}
	pc.recordScheduling(s, placed, waiting, short, &res.Decision)
}

// recordScheduling records the decisions about one group.
func (pc *placer) recordScheduling(s *service, placed, waiting []string, short string, d *scheduler.Decision) {
	if len(placed) > 0 {
		reason := assignedTo(d)
		if short != "" {
			reason = "the scheduler gave each new task a best-ranked node" // not all of them got addresses
		}
		pc.tx.record(Decision{Kind: Place, ServiceID: s.id, Tasks: placed, Reason: reason, Placement: d})
	}
	if len(waiting) > 0 {
		pc.tx.record(Decision{Kind: Wait, ServiceID: s.id, Tasks: waiting, Reason: d.Explanation, Placement: d})
	}
	if short != "" {
		pc.tx.record(Decision{Kind: Wait, ServiceID: s.id, Reason: short})
	}
}

// assignedTo returns which nodes the scheduler chose.
func assignedTo(d *scheduler.Decision) string {
	if d.WinnerNodes != 1 {
		return fmt.Sprintf("the new tasks were divided among the %d best-ranked nodes", d.WinnerNodes)
	}
	return "assigned to " + cmp.Or(d.Winners[0].Hostname, d.Winners[0].NodeID)
}

// schedulePreassigned schedules tasks of a global service. Each was created for one node and needs the node's
// resources.
func (pc *placer) schedulePreassigned(s *service, tasks []*cluster.Task) {
	if len(tasks) == 0 {
		return
	}
	pc.fillEndpoints(s, tasks)
	nets := pc.allocator.networksOf(pc.tx.snap, s, tasks[0])
	var placed []string
	for _, t := range tasks {
		pl, explanation := pc.bookOwnNode(t)
		if explanation != "" {
			pc.keepPending(s, t, swarm.TaskStatePending, messagePending, explanation)
			continue
		}
		if err := pc.assign(s, t, pl, nets, messagePreassigned); err != "" {
			pc.tx.accounts.Unbook([]scheduler.Placement{pl})
			pc.keepPending(s, t, swarm.TaskStateNew, "created", err)
			continue
		}
		placed = append(placed, t.ID)
	}
	if len(placed) > 0 {
		pc.tx.record(Decision{Kind: Place, ServiceID: s.id, Tasks: placed,
			Reason: "a global service or job gets one task on each suitable node"})
	}
}

// fillEndpoints adds the endpoint to tasks that were created before the service had its ports and addresses.
func (pc *placer) fillEndpoints(s *service, tasks []*cluster.Task) {
	endpoint := pc.tx.endpoint(s)
	for i, t := range tasks {
		if t.Endpoint != nil || endpoint == nil || t.SpecVersion != s.obj.ForSlot(t.Slot).SpecVersion {
			continue
		}
		p := pc.tx.patchOf(t)
		p.task.Endpoint, p.whole = endpoint, true
		tasks[i] = p.task
	}
}

// assign writes the node and the task's addresses into the task. If an address cannot be allocated, it returns the
// reason. s is nil for a task without a slot.
func (pc *placer) assign(s *service, t *cluster.Task, pl scheduler.Placement, nets []*network, message string) string {
	var attachments []swarm.NetworkAttachment
	var source *cluster.Task
	if len(nets) > 0 {
		n := pc.tx.nodes[pl.NodeID]
		source = pc.addressSource(s, t, n, nets)
		attachments = make([]swarm.NetworkAttachment, len(nets))
		for i, net := range nets {
			attachments[i].Network = net.obj.Network
			if net.local {
				continue
			}
			if !pc.attacher.attachNode(n, net) {
				return statuscode.NoAddress.Text() + " for node " + hostname(n) + " on network " + net.obj.Spec.Name +
					"; each node with tasks on a network needs an address there, and this network" + fullNetwork
			}
			var addr string
			if requested := requestedAddr(t, i); requested != "" {
				if _, _, inside := net.find(requested); !inside {
					return "address " + requested + " is outside the subnets of network " + net.obj.Spec.Name
				}
				if addr = pc.tx.bookRequestedAddr(net, requested); addr == "" {
					return "address " + requested + " is not free in network " + net.obj.Spec.Name + "; choose another"
				}
			} else if addr = pc.tx.bookTaskAddress(net, t, source); addr == "" {
				return noAddressOn(net.obj.Spec.Name)
			}
			attachments[i].Addresses = []string{addr}
		}
	}
	t = assignReplicaVolumes(pc.tx, s, t, pl.NodeID)
	pc.tx.assumeVolumes(t, pl.NodeID, true)
	if t.CreatedAt.IsZero() {
		t.NodeID, t.NetworksAttachments, t.GenericResources = pl.NodeID, attachments, pl.GenericResources
		t.Status = swarm.TaskStatus{Timestamp: pc.tx.now, State: swarm.TaskStateAssigned, Message: message}
		t.Details = nil
		return ""
	}
	status := swarm.TaskStatus{Timestamp: pc.tx.now, State: swarm.TaskStateAssigned, Message: message}
	p := pc.tx.patchOf(t)
	c := p.task
	if c.NodeID == "" {
		c.NodeID, p.diff.NodeID = pl.NodeID, pl.NodeID
	}
	c.Status, p.diff.Status, c.Details, p.diff.Details = status, &status, nil, nil
	c.NetworksAttachments, p.diff.NetworksAttachments = attachments, attachments
	c.GenericResources, p.diff.GenericResources = pl.GenericResources, pl.GenericResources
	if holdsAddresses(source) && !waitsFor(c, source) {
		// No node has seen the task yet, so its desired state can still go back.
		c.DesiredState, c.StartAfter, p.whole = swarm.TaskStateReady, pc.tx.now, true
	}
	return ""
}

// keepPending writes into a task why it has no node yet. A stored task is written only if the reason has changed.
func (pc *placer) keepPending(s *service, t *cluster.Task, state swarm.TaskState, message, err string) {
	advised := err + pendingHint(t, err)
	if t.CreatedAt.IsZero() {
		t.Status, t.Details = swarm.TaskStatus{Timestamp: pc.tx.now, State: state, Message: message, Err: advised}, nil
		return
	}
	if cluster.Before(state, t.Status.State) {
		state, message = t.Status.State, t.Status.Message
	}
	if t.Status.State == state && t.Status.Message == message && t.Status.Err == advised {
		return
	}
	pc.tx.setStatus(t, state, message, advised)
	pc.tx.recordFor(Wait, s, t.ID, err)
}

// pendingHint returns advice to append to the scheduler's explanation of why t waits, "" if that says enough.
func pendingHint(t *cluster.Task, explanation string) string {
	switch {
	case statuscode.First(explanation, statuscode.NoPrivileged, statuscode.NoDevices, statuscode.NoGPUs) != nil:
		return "; to allow what the task needs, run 'miniswarm node update --allow " +
			cluster.Needs(t.Spec.ContainerSpec).String() +
			" NODE', which replaces the list in the node's label " + cluster.LabelAllow
	case statuscode.NoDataPlane.In(explanation):
		return "; 'miniswarm doctor --all' says why they are unavailable"
	}
	return ""
}
