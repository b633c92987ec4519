package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// Programs cache their peers' addresses, so replica IP addresses are stable: a task inherits them from the previous
// task in its slot. One rule keeps two containers from sharing an address: a task may start only when every other task
// with one of its addresses is known to have stopped.
//
// A task that is held back (desired state READY) gets the address earlier, because its container is created with it. If
// it must start although the other task may still run, release (restart.go) substitutes a task with new addresses.

// addressOn returns the task's address on a network, "" if it has none.
func addressOn(t *cluster.Task, networkID string) string {
	for _, a := range t.NetworksAttachments {
		if a.Network.ID == networkID && len(a.Addresses) > 0 {
			return a.Addresses[0]
		}
	}
	return ""
}

// shareAddress reports whether two different tasks have an address in common that can be inherited.
func shareAddress(t, other *cluster.Task) bool {
	return t.ID != other.ID && slices.ContainsFunc(t.NetworksAttachments, func(a swarm.NetworkAttachment) bool {
		return !a.Network.Spec.Ingress && slices.Contains(a.Addresses, addressOn(other, a.Network.ID))
	})
}

// endedByLeader reports whether the leader, not the node, set the task's final state. Its container may still run.
func endedByLeader(t *cluster.Task) bool {
	return t.Status.State == swarm.TaskStateOrphaned || statuscode.CauseOf(t) == cluster.CauseEvicted
}

// knownStopped reports whether the task's container is known not to run. An engine that does not respond may still
// start a container that its agent has reported as shut down.
func (tx *draft) knownStopped(t *cluster.Task) bool {
	if n := tx.nodes[t.NodeID]; t.Status.State == swarm.TaskStateShutdown && !n.lost() && n.obj.EngineGone() {
		return false
	}
	return cluster.Terminal(t.Status.State) && !endedByLeader(t)
}

// addressInUse reports whether the container of another task of the slot may run with an address of t.
func addressInUse(tx *draft, s *service, t *cluster.Task) bool {
	return len(t.NetworksAttachments) > 0 && slices.ContainsFunc(tx.tasksOf(s, tx.slotOf(s, t), nil),
		func(o *cluster.Task) bool { return shareAddress(t, o) && !tx.knownStopped(o) })
}

// blocksAddress reports whether the record of t is what keeps another task from using or passing on its address.
func (sl *slot) blocksAddress(t *cluster.Task) bool {
	return endedByLeader(t) &&
		slices.ContainsFunc(sl.tasks, func(o *cluster.Task) bool { return shareAddress(t, o) && !endedByLeader(o) })
}

// previousHolder returns the last stored task before t in its slot that got addresses, nil if there is none.
func previousHolder(tx *draft, s *service, t *cluster.Task) *cluster.Task {
	if old := tx.snap.Task(t.Replaces); old != nil && len(old.NetworksAttachments) > 0 {
		return old
	}
	tasks := slices.DeleteFunc(tx.tasksOf(s, tx.slotOf(s, t), nil), func(o *cluster.Task) bool {
		return o.ID == t.ID || len(o.NetworksAttachments) == 0
	})
	if len(tasks) == 0 {
		return nil
	}
	newestFirst(tasks)
	return tasks[0]
}

// addressSource returns the task whose addresses t inherits on a node, nil if there is none. If that task has not
// stopped, t must be held back. s is nil for a task without a slot.
func (pc *placer) addressSource(s *service, t *cluster.Task, n *node, nets []*network) *cluster.Task {
	inheritable := func(net *network) bool { return !net.local && !net.obj.Spec.Ingress }
	hasSlot := !t.Attachment() && t.OneOff == nil
	if !hasSlot || s.mode.job() || !slices.ContainsFunc(nets, inheritable) {
		return nil
	}
	old := previousHolder(pc.tx, s, t)
	switch {
	case old == nil, old.DesiredState == swarm.TaskStateRemove:
		return nil
	case pc.tx.knownStopped(old) && !addressInUse(pc.tx, s, old):
		return old
	case !pc.tx.mayBeRunning(old):
		return nil
	case waitsFor(t, old), awaitedNodeOf(t, old, n):
		return old
	}
	return nil
}

// awaitedNodeOf reports whether t was pending until n, the node of the task that it restarts, came back. After a
// reboot, a node is Ready a moment before it reports that its containers have ended.
func awaitedNodeOf(t, old *cluster.Task, n *node) bool {
	if t.CreatedAt.IsZero() {
		return false // created in this pass, so it was never pending
	}
	restartsOld := restarted(t) && t.Replaces == old.ID
	return restartsOld && !old.Wanted() && old.NodeID == n.id
}

// bookTaskAddress returns the address of t on a network: the one that it has from a backup, that of source, which may
// be nil, or a new one. It returns "" if the network is full.
func (tx *draft) bookTaskAddress(net *network, t, source *cluster.Task) string {
	addr := addressOn(t, net.obj.ID)
	if addr == "" && source != nil && !net.obj.Spec.Ingress {
		addr = addressOn(source, net.obj.ID)
		if !holdsAddresses(source) {
			addr = tx.bookRequestedAddr(net, addr)
		}
	}
	if _, _, ok := net.find(addr); ok {
		return addr
	}
	return tx.bookAddress(net)
}

// AddressKeeper returns the task that has the addresses of a service's only replica, or had them last. It returns nil
// if there is none, or if an update would not pass the addresses on.
func AddressKeeper(snap *cluster.Snapshot, svc *cluster.Service) *cluster.Task {
	for _, c := range []*swarm.UpdateConfig{svc.Spec.UpdateConfig, svc.Spec.RollbackConfig} {
		if c != nil && c.Order == swarm.UpdateOrderStartFirst {
			return nil
		}
	}
	tasks := slices.DeleteFunc(slices.Collect(snap.TasksOfService(svc.ID)), func(t *cluster.Task) bool {
		return len(t.NetworksAttachments) == 0 || t.DesiredState == swarm.TaskStateRemove
	})
	if len(tasks) == 0 {
		return nil
	}
	newestFirst(tasks)
	keeper := tasks[0]
	released := func(t *cluster.Task) bool { return t.DesiredState == swarm.TaskStateRunning }
	if i := slices.IndexFunc(tasks, released); i > 0 {
		keeper = tasks[i] // its replacement is held back
	}
	if snap.Node(keeper.NodeID) == nil {
		return nil
	}
	return keeper
}
