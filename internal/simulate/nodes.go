package simulate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file has the node events of a World, a simulated cluster: join, power failure, partition, recovery, update and
// removal. A failure changes no stored object at first; a timer marks the node as Down later, as missed heartbeats
// would. Notef adds a line to the timeline.

// Machine describes a node that joins.
type Machine struct {
	Spec        swarm.NodeSpec
	Description swarm.NodeDescription
}

// Join adds ready nodes. A machine without a hostname is called nodeN. The ids ascend, so the node that has joined
// first wins a tie.
func (w *World) Join(machines ...Machine) error {
	snap := w.Snapshot()
	if n := snap.Len(cluster.KindNode) + len(machines); n > MaxNodes {
		return fmt.Errorf("a simulation has at most %d nodes; this one would have %d", MaxNodes, n)
	}
	taken := make(map[string]bool)
	for n := range snap.Nodes() {
		taken[n.Description.Hostname] = true
	}
	var nodes []*cluster.Node
	var changes []cluster.Change
	ids := w.IDs()
	for _, m := range machines {
		w.joined++
		n := &cluster.Node{Role: cmp.Or(m.Spec.Role, swarm.NodeRoleWorker)}
		n.ID, n.Spec, n.Description = fmt.Sprintf("%06d%s", w.joined, ids.Next()[6:]), m.Spec, m.Description
		n.Description = cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel)
		n.Spec.Role, n.Spec.Availability = n.Role, cmp.Or(m.Spec.Availability, swarm.NodeAvailabilityActive)
		n.DataAddr = fmt.Sprintf("198.18.%d.%d", w.joined>>8&255, w.joined&255) // a range that is reserved for tests
		n.Status = swarm.NodeStatus{State: swarm.NodeStateReady, Addr: n.DataAddr}
		name := &n.Description.Hostname
		if *name != "" && taken[*name] {
			return fmt.Errorf("there is a node %s already: choose another name", *name)
		}
		for i := w.joined; *name == "" || taken[*name]; i++ {
			*name = fmt.Sprintf("node%d", i)
		}
		taken[*name] = true
		nodes, changes = append(nodes, n), append(changes, cluster.CreateOf(n))
	}
	if err := w.Commit(changes...); err != nil {
		return err
	}
	return w.setMembers(nodes)
}

// FindNodes returns the nodes that refs name, each once. A ref is a hostname, an id or its beginning, "leader", or a
// label as KEY=VALUE.
func FindNodes(f Frame, refs ...string) ([]*cluster.Node, error) {
	var all []*cluster.Node
	for _, ref := range refs {
		before := len(all)
		key, value, isLabel := strings.Cut(ref, "=")
		leader := slices.IndexFunc(f.Managers, func(m Manager) bool { return m.Leader })
		switch found := f.Snapshot.Matches(cluster.KindNode, ref); {
		case isLabel:
			for n := range f.Snapshot.Nodes() {
				if has, ok := n.Spec.Labels[key]; ok && strings.EqualFold(has, value) {
					all = append(all, n)
				}
			}
		case len(found) == 1:
			all = append(all, found[0].(*cluster.Node))
		case len(found) > 1:
			var ids []string
			for _, n := range found {
				ids = append(ids, n.(*cluster.Node).ID)
			}
			return nil, fmt.Errorf("%q matches %d nodes; use one of their ids: %s", ref, len(found), List(ids))
		case ref == "leader" && leader < 0:
			return nil, ErrNoLeader
		case ref == "leader":
			if n := f.Snapshot.Node(f.Managers[leader].NodeID); n != nil {
				all = append(all, n)
			}
		}
		if len(all) == before {
			return nil, fmt.Errorf("no node matches %q; the cluster has %s", ref,
				cmp.Or(nodeNames(slices.Collect(f.Snapshot.Nodes())), "none"))
		}
	}
	slices.SortFunc(all, func(a, b *cluster.Node) int { return cmp.Compare(a.ID, b.ID) })
	return slices.Compact(all), nil
}

func nodeNames(nodes []*cluster.Node) string {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = n.Name()
	}
	return List(names)
}

// List returns the first few of the names for a sentence, sorted and each once: "a, b, c, d and 7 more".
func List(names []string) string {
	const most = 4
	names = slices.Compact(slices.SortedFunc(slices.Values(names), scheduler.CompareNames))
	if len(names) > most+1 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// Fail simulates a node failure by turning machines off. Their containers stop, and the leader notices after
// [Timing.Down].
func (w *World) Fail(nodes ...*cluster.Node) {
	w.Notef("power fails on %s", nodeNames(nodes))
	for _, n := range nodes {
		for t := range w.Snapshot().TasksOfNode(n.ID) {
			if t.Status.State == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateStarting {
				w.killed[t.ID] = true
			}
		}
	}
	w.markUnreachable(nodes)
}

// Disconnect cuts each of the machines off from all others. Their containers go on running.
func (w *World) Disconnect(nodes ...*cluster.Node) {
	w.Notef("a network failure cuts %s off from all other nodes", nodeNames(nodes))
	w.markUnreachable(nodes)
}

func (w *World) markUnreachable(nodes []*cluster.Node) {
	w.unreachable = maps.Clone(w.unreachable)
	for _, n := range nodes {
		if !w.unreachable[n.ID] {
			w.unreachable[n.ID] = true
			w.expectDown(n)
		}
	}
	w.adjustTimeouts()
	w.checkLeader()
}

// adjustTimeouts extends the time until unreachable nodes are Down during a mass silence, and shortens it afterward. A
// leader that has failed gets no extra time.
func (w *World) adjustTimeouts() {
	var count cluster.SilenceCount
	var silent []timerKey
	leader := w.Leader()
	for n := range w.Snapshot().Nodes() {
		if n.Status.State != swarm.NodeStateReady {
			continue
		}
		count.Add(n == leader, w.unreachable[n.ID])
		if key := (timerKey{nodeStatus, n.ID}); w.unreachable[n.ID] && n != leader && w.timers.byKey[key] != nil {
			silent = append(silent, key)
		}
	}
	usual, extended := w.now.Add(w.timing.Down), cluster.MassSilenceFactor*w.timing.Down
	delayed := false
	for _, key := range silent {
		switch at := w.timers.byKey[key].at; {
		case count.IsMass() && !at.After(usual):
			w.timers.set(timer{timerKey: key, at: at.Add(extended - w.timing.Down)})
			delayed = true
		case !count.IsMass() && at.After(usual):
			w.timers.set(timer{timerKey: key, at: usual})
		}
	}
	if delayed && w.hasQuorum() {
		w.Notef("%d of %d nodes are unreachable, so the leader suspects its own network and waits %s for them",
			count.Silent, count.Nodes, extended)
	}
}

func (w *World) expectDown(n *cluster.Node) {
	if n.Status.State == swarm.NodeStateReady {
		w.timers.set(timer{timerKey: timerKey{nodeStatus, n.ID}, at: w.now.Add(w.timing.Down)})
	}
}

// Recover brings back machines that were off or cut off.
func (w *World) Recover(nodes ...*cluster.Node) {
	w.Notef("power and network work again on %s", nodeNames(nodes))
	w.unreachable = maps.Clone(w.unreachable)
	for _, n := range nodes {
		delete(w.unreachable, n.ID)
		w.timers.set(timer{timerKey: timerKey{nodeStatus, n.ID}, at: w.now})
		for t := range w.Snapshot().TasksOfNode(n.ID) {
			w.expectReport(t)
		}
	}
	w.adjustTimeouts()
	w.checkLeader()
}

// appendNodeStatus appends the change with which the leader marks a node as Down or Ready. n is nil if it was removed.
func (w *World) appendNodeStatus(changes []cluster.Change, n *cluster.Node) []cluster.Change {
	if n == nil {
		return changes
	}
	status := swarm.NodeStatus{State: swarm.NodeStateReady, Addr: n.Status.Addr}
	if w.unreachable[n.ID] {
		status.State, status.Message = swarm.NodeStateDown, "heartbeat failure"
	}
	if status.State == n.Status.State {
		return changes
	}
	var running []string
	for t := range w.Snapshot().TasksOfNode(n.ID) {
		if (t.Status.State == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateStarting) && !w.killed[t.ID] {
			running = append(running, t.ID)
		}
	}
	patch := cluster.NodePatch{Status: &status}
	if n.Restarting() && status.State == swarm.NodeStateReady { // only a copy of a real cluster has such nodes
		patch.Description = new(cluster.WithRestarting(n.Description, false))
	}
	changes = append(changes, cluster.PatchNode(n.ID, patch))
	return append(changes, orchestrator.Resume(w.Snapshot(), n.ID, running)...)
}

// UpdateNodes changes the specs of nodes. edit gets a copy with its own labels. A new role takes effect at once.
func (w *World) UpdateNodes(edit func(*swarm.NodeSpec), nodes ...*cluster.Node) error {
	var changes []cluster.Change
	var newRoles []*cluster.Node
	for _, old := range nodes {
		n := *old
		n.Spec.Labels = make(map[string]string)
		maps.Copy(n.Spec.Labels, old.Spec.Labels)
		if edit(&n.Spec); n.Spec.Role != old.Spec.Role {
			n.Role, newRoles = n.Spec.Role, append(newRoles, &n)
		}
		changes = append(changes, cluster.UpdateOf(&n))
	}
	if err := w.Commit(changes...); err != nil || len(w.managers) == 0 {
		return err
	}
	return w.setMembers(newRoles)
}

// RemoveNodes removes workers, as "node rm --force" does.
func (w *World) RemoveNodes(nodes ...*cluster.Node) error {
	var changes []cluster.Change
	for _, n := range nodes {
		if n.Spec.Role == swarm.NodeRoleManager {
			return fmt.Errorf("cannot remove node %s: it is a manager; demote it first", n.Description.Hostname)
		}
		changes = append(changes, NodeRemoval(w.Snapshot(), n, w.now)...)
	}
	return w.Commit(changes...)
}

// NodeRemoval returns the changes that remove a node. Its tasks become orphaned, because their state can no longer be
// known.
func NodeRemoval(snap *cluster.Snapshot, n *cluster.Node, now time.Time) (changes []cluster.Change) {
	for t := range snap.TasksOfNode(n.ID) {
		if cluster.Before(t.Status.State, swarm.TaskStateComplete) {
			status := t.Status
			status.State, status.Timestamp = swarm.TaskStateOrphaned, now
			status.Message = "Task belonged to a node that has been deleted"
			changes = append(changes, cluster.PatchTask(t.ID, cluster.TaskPatch{Status: &status, AppliedAt: now}))
		}
	}
	return append(changes, cluster.RemoveOf(n))
}
