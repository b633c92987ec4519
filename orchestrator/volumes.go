package orchestrator

import (
	"cmp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/statuscode"
	"github.com/miniswarm/miniswarm/scheduler"
)

// A replica with a local volume stays on the node that has the volume: on any other node it would start without its
// data. Each task of such a slot passes the node on to the next one, in cluster.LabelVolumeNode.

// BindingVolume returns the name of a volume that binds the service's replicas to their nodes, "" if they may move.
func BindingVolume(s *cluster.Service) string {
	if modeOf(s) != replicated || !settings.StayWithVolumes.Bool(s.Spec.Labels) {
		return ""
	}
	return localVolume(s.Spec.TaskTemplate.ContainerSpec)
}

// localVolume returns the name of the first volume whose data is on the node and outlives the task, "" for none.
func localVolume(c *swarm.ContainerSpec) string {
	if c == nil {
		return ""
	}
	for _, m := range c.Mounts {
		ofOneTask := m.Source == "" || strings.Contains(m.Source, ".Task.ID") || strings.Contains(m.Source, ".Task.Name")
		if m.Type == mount.TypeVolume && !ofOneTask && onLocalDisk(m.VolumeOptions) {
			return m.Source
		}
	}
	return ""
}

// diskTypes are the values of the local driver's option "type" that mean a directory or disk of the node. The driver
// also mounts nfs, cifs, tmpfs and whatever else the kernel knows.
var diskTypes = []string{"", "none", "bind", "btrfs", "ext2", "ext3", "ext4", "f2fs", "xfs", "zfs"}

func onLocalDisk(o *mount.VolumeOptions) bool {
	if o == nil || o.DriverConfig == nil {
		return true
	}
	d := o.DriverConfig
	return cmp.Or(d.Name, "local") == "local" && slices.Contains(diskTypes, d.Options["type"])
}

// dataNode returns the node on which the task has or expects its data, "" if there is none.
func dataNode(t *cluster.Task) string {
	// A task that its node rejected has written nothing. A task that was evicted may have run for long.
	neverRan := t.Status.State == swarm.TaskStateRejected && !statuscode.Evicted.In(t.Status.Message)
	if t.NodeID != "" && !neverRan && localVolume(t.Spec.ContainerSpec) != "" {
		return t.NodeID
	}
	return t.Labels[cluster.LabelVolumeNode]
}

// dataRecord returns the one of a slot's stored tasks that knows where the slot's data is, nil if none does.
func (s *service) dataRecord(stored []*cluster.Task) (record *cluster.Task) {
	if s.volume == "" {
		return nil
	}
	rank := func(t *cluster.Task) int {
		switch {
		case t.Running():
			return 3
		case t.Wanted():
			return 2
		case t.DesiredState != swarm.TaskStateRemove:
			return 1
		}
		return 0
	}
	for _, t := range stored {
		if dataNode(t) != "" &&
			(record == nil || cmp.Or(rank(t)-rank(record), t.CreatedAt.Compare(record.CreatedAt)) > 0) {
			record = t
		}
	}
	return record
}

// discardExcept is discard, but the slot's data record stays in the store. A service that is scaled down and up again
// finds its data by that record.
func (x *pass) discardExcept(t, record *cluster.Task) (wanted bool) {
	if t == nil || record == nil || t.ID != record.ID || t.NodeID != "" && x.node(t.NodeID).obj == nil {
		return x.discard(t)
	}
	if t.DesiredState != swarm.TaskStateRemove {
		x.setDesiredState(x.shutdown(t), swarm.TaskStateRemove)
	}
	return t.Wanted()
}

// volumeNode returns the node that a new task must wait for, "" if there is none. Users release a replica from its
// node in three ways: they remove the node, exclude it by a constraint, or set cluster.LabelStayWithVolumes.
func (x *pass) volumeNode(s *service, t *cluster.Task) string {
	if s.volume == "" {
		return ""
	}
	n := x.nodes[t.Labels[cluster.LabelVolumeNode]]
	if n == nil || n.obj == nil || !x.meetsOwnConstraints(t, n) {
		return ""
	}
	return n.id
}

// bookVolumeNode books the node that has the task's data, or returns why the task waits.
func (x *pass) bookVolumeNode(s *service, t *cluster.Task, n *node) (pl scheduler.Placement, lack string) {
	switch {
	case n.lost():
		lack = "the node is down"
	case !n.keepsTasks():
		lack = "the node is drained"
	case n.paused():
		lack = "the node is paused"
	case n.obj.EngineGone():
		lack = "the node's Docker Engine does not answer"
	case x.volumeInUse(s, t, n):
		lack = "the previous task is still stopping"
	default:
		if pl, lack = x.accounts.Check(t, n.id, x.now); lack == "" {
			return pl, ""
		}
	}
	return pl, statuscode.WaitsForVolume.Text(hostname(n), s.volume, lack)
}

// volumeInUse reports whether t would start beside an earlier task of its slot that is still stopping. A node that
// was only cut off returns with such a task.
func (x *pass) volumeInUse(s *service, t *cluster.Task, n *node) bool {
	for old := range x.snap.TasksOfSlot(s.id, t.Slot) {
		if old = x.planned(old); old != nil && old.NodeID == n.id && old.Live() && !old.Wanted() && !waitsFor(t, old) {
			return true
		}
	}
	return false
}
