package dispatcher

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file computes a node's assignments: its tasks, and the networks, secrets and configs that they need. A session
// (the node's connection to the leader) sends only the difference to what it has sent before. A task is drained once no
// node routes to it (drain.go).

// sentAssignments records which objects a node was sent in one session. Only the session's writer uses it.
type sentAssignments struct {
	seq      uint64
	node     uint64                     // version index of the node object; 0 before the first message
	tasks    map[string]swarm.TaskState // desired state by task id
	drained  map[string]bool            // ids of unhealthy tasks that may stop
	kept     map[string]bool            // ids of tasks that were sent with replicadata.LabelStart
	several  map[string]bool            // likewise for replicadata.LabelOneOfSeveral
	secrets  map[string]uint64          // version index by id
	configs  map[string]uint64          // version index by id
	networks map[string]uint64          // version index by id
	hostData sentHostData
	sources  sentSources
	external sentSources
	history  *sentVolumeHistory // nil until the node's own was adopted
}

func newSentAssignments() *sentAssignments {
	return &sentAssignments{
		tasks:    map[string]swarm.TaskState{},
		drained:  map[string]bool{},
		kept:     map[string]bool{},
		several:  map[string]bool{},
		secrets:  map[string]uint64{},
		configs:  map[string]uint64{},
		networks: map[string]uint64{},
	}
}

// difference returns the message that brings the node from what it was sent to what it needs according to snap, or nil
// if there is nothing to send. It records the content of the message as sent. drained is called before a running task
// is told to stop; if it returns false, the task keeps running until a later call.
func (a *sentAssignments) difference(
	snap *cluster.Snapshot, nodeID string, drained func(*cluster.Task) bool, readiness map[string]protocol.Readiness,
) *protocol.Assignments {
	node := snap.Node(nodeID)
	if node == nil {
		return nil
	}
	msg := &protocol.Assignments{Complete: a.seq == 0, Readiness: readiness}
	if a.node != node.Version.Index {
		msg.Node, a.node = node, node.Version.Index
	}
	secrets, configs := map[string]bool{}, map[string]bool{}
	keeps := map[string]bool{} // by service id
	present := make(map[string]bool, len(a.tasks))
	for t := range snap.TasksOfNode(nodeID) {
		if cluster.Before(t.Status.State, swarm.TaskStateAssigned) {
			continue
		}
		desired, known := a.tasks[t.ID]
		if !known && cluster.Terminal(t.Status.State) && cluster.Rank(t.DesiredState) >= cluster.Rank(swarm.TaskStateRemove) {
			continue
		}
		present[t.ID] = true
		if !cluster.Terminal(t.Status.State) {
			addReferences(t, secrets, configs)
		}
		if protocol.Unhealthy(t.Status) && !a.drained[t.ID] && drained(t) {
			a.drained[t.ID] = true
			msg.Drained = append(msg.Drained, t.ID)
		}
		if _, checked := keeps[t.ServiceID]; !checked && !a.kept[t.ID] {
			keeps[t.ServiceID] = replicadata.Kept(snap, snap.Service(t.ServiceID))
		}
		becomesKept := keeps[t.ServiceID] && !a.kept[t.ID] && t.Wanted()
		becomesOnly := a.several[t.ID] && t.Wanted() && replicadata.IsOnlyReplica(snap, t)
		if known && desired == t.DesiredState && !becomesKept && !becomesOnly {
			continue
		}
		send := withLogDriver(withHostname(t), snap.Cluster())
		send = replicadata.ForNode(snap, withExternalVolumes(snap, withOwnVolumes(send, snap.Cluster()), node))
		if shouldStop(t) && isReplica(t) && !drained(t) {
			if known {
				continue
			}
			// This session is new, as after a change of leader. The task was draining before, and must keep running.
			draining := *send
			draining.DesiredState = swarm.TaskStateRunning
			send = &draining
		}
		a.tasks[t.ID], a.kept[t.ID] = send.DesiredState, send.Labels[replicadata.LabelStart] != ""
		a.several[t.ID] = send.Labels[replicadata.LabelOneOfSeveral] != ""
		msg.Tasks = append(msg.Tasks, send)
	}
	for id := range a.tasks {
		if !present[id] {
			delete(a.tasks, id)
			delete(a.drained, id)
			delete(a.kept, id)
			delete(a.several, id)
			msg.RemoveTasks = append(msg.RemoveTasks, id)
		}
	}
	slices.Sort(msg.RemoveTasks)
	msg.Networks, msg.RemoveNetworks = diffObjects(a.networks, node.Attachments, snap.Network)
	msg.Secrets, msg.RemoveSecrets = diffObjects(a.secrets, secrets, snap.Secret)
	msg.Configs, msg.RemoveConfigs = diffObjects(a.configs, configs, snap.Config)
	msg.HostData = a.hostData.difference(snap, nodeID)
	msg.BindSources = a.sources.difference(snap, bindsource.Needed)
	msg.ExternalVolumes = a.external.difference(snap, bindsource.NeededVolumes)
	if a.history != nil {
		msg.VolumeHistory = a.history.difference(snap, node)
	}
	hasPaths := msg.HostData != nil || msg.BindSources != nil || msg.ExternalVolumes != nil || msg.VolumeHistory != nil
	changes := len(msg.Tasks) + len(msg.RemoveTasks) + len(msg.Networks) + len(msg.RemoveNetworks) +
		len(msg.Secrets) + len(msg.RemoveSecrets) + len(msg.Configs) + len(msg.RemoveConfigs) + len(msg.Drained) +
		len(msg.Readiness)
	if isEmpty := msg.Node == nil && !hasPaths && changes == 0; isEmpty && a.seq > 0 {
		return nil
	}
	a.seq++
	msg.Seq = a.seq
	return msg
}

// withLogDriver returns the task with the cluster's default log driver, unless its service names one. A container keeps
// the driver that it was created with. So, as in Swarm, a changed default only applies to new tasks.
func withLogDriver(t *cluster.Task, c *cluster.Cluster) *cluster.Task {
	if c == nil || c.Spec.TaskDefaults.LogDriver == nil || t.Spec.LogDriver != nil || t.Spec.ContainerSpec == nil {
		return t
	}
	out := *t
	out.Spec.LogDriver = c.Spec.TaskDefaults.LogDriver
	return &out
}

// shouldStop reports whether the desired state tells the task to stop.
func shouldStop(t *cluster.Task) bool {
	return cluster.Rank(t.DesiredState) >= cluster.Rank(swarm.TaskStateShutdown)
}

// addReferences adds the ids of the secrets and configs that the task uses.
func addReferences(t *cluster.Task, secrets, configs map[string]bool) {
	c := t.Spec.ContainerSpec
	if c == nil {
		return
	}
	for _, s := range c.Secrets {
		secrets[s.SecretID] = true
	}
	for _, s := range c.Configs {
		configs[s.ConfigID] = true
	}
}

// object is a pointer to one kind of cluster object.
type object interface {
	comparable
	cluster.Object
}

// diffObjects compares the objects that a node needs with those it was sent. The node needs the keys of wanted for
// which find returns an object. diffObjects returns the objects to send and the ids to remove, and updates sent.
func diffObjects[T object, V any](
	sent map[string]uint64, wanted map[string]V, find func(string) T,
) (send []T, remove []string) {
	var null T
	ids := make([]string, 0, len(wanted))
	for id := range wanted {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		o := find(id)
		if o == null {
			continue
		}
		if v := o.ObjectMeta().Version.Index; sent[id] != v {
			sent[id] = v
			send = append(send, o)
		}
	}
	for id := range sent {
		if _, ok := wanted[id]; !ok {
			delete(sent, id)
			remove = append(remove, id)
		}
	}
	slices.Sort(remove)
	return send, remove
}
