package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/dispatcher"
)

// A recovery makes this machine the cluster's only manager. This file decides what becomes of the other nodes. A
// survivor is another manager that still responds. An awaited node keeps its tasks for a grace period, so that it can
// rejoin without its containers being started a second time elsewhere.

// otherNodes changes the nodes of the other machines, and reports them. The other managers stay, as workers. When one
// of them comes back, its agent learns what to run, like that of any node that was away. Those that do not respond
// count as lost, so the leader soon replaces their tasks. The survivors are awaited instead, and so are workers that
// may not find this manager by themselves.
func (p *Plan) otherNodes(snap *cluster.Snapshot, now time.Time) (changes []cluster.Change) {
	r := &p.Report
	// The managers may have changed since a backup, so its addresses do not tell what the workers know.
	needRejoin := r.Backup != nil || !slices.Contains(r.Known, p.state.AdvertiseAddr)
	for o := range snap.Nodes() {
		if o.ID == r.NodeID {
			continue
		}
		n := *o
		isManager := o.Role == swarm.NodeRoleManager || o.Spec.Role == swarm.NodeRoleManager || o.RaftID != 0
		if isManager {
			n.Role, n.Spec.Role, n.RaftID, n.ManagerAddr = swarm.NodeRoleWorker, swarm.NodeRoleWorker, 0, ""
			r.Dropped = append(r.Dropped,
				backup.DroppedManager{NodeID: o.ID, Hostname: o.Description.Hostname, Addr: o.ManagerAddr})
		}
		switch {
		case r.Trial:
			n.Spec.Availability, n.DownSince = swarm.NodeAvailabilityDrain, now
			n.Status.State, n.Status.Message = swarm.NodeStateDown, "this cluster is a trial restore of a backup"
		case isManager && !p.survivors[o.ID]:
		case isManager || dispatcher.Awaited(o) || needRejoin && mayRunTasks(o):
			n.Status.State, n.Status.Message = swarm.NodeStateUnknown, awaitedMessage(p.state.AdvertiseAddr)
			r.Awaited = append(r.Awaited, o.Name())
			r.AwaitedMinutes = int(dispatcher.RejoinWait.Minutes())
		default:
			continue
		}
		changes = append(changes, cluster.UpdateOf(&n))
	}
	for _, m := range p.salvaged.Members {
		isDropped := func(d backup.DroppedManager) bool { return d.NodeID == m.NodeID }
		if m.NodeID != r.NodeID && !slices.ContainsFunc(r.Dropped, isDropped) {
			r.Dropped = append(r.Dropped, backup.DroppedManager{NodeID: m.NodeID, Addr: m.Addr})
		}
	}
	slices.SortFunc(r.Dropped, func(a, b backup.DroppedManager) int {
		return cmp.Or(cmp.Compare(a.Hostname, b.Hostname), cmp.Compare(a.NodeID, b.NodeID))
	})
	slices.Sort(r.Awaited)
	return changes
}

func mayRunTasks(n *cluster.Node) bool {
	return n.Status.State == swarm.NodeStateReady && n.Spec.Availability != swarm.NodeAvailabilityDrain
}

// awaitedMessage is the status of an awaited node, which 'node ls' and 'doctor' show.
func awaitedMessage(addr string) string {
	return fmt.Sprintf("awaited since the recovery, keeps its tasks; run 'miniswarm rejoin %s' on that machine. "+
		"If it is lost, drain or remove the node; otherwise its tasks are replaced "+
		"once no node has rejoined for %.0f minutes", addr, dispatcher.RejoinWait.Minutes())
}
