package replicadata

import (
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

type (
	objects     = []cluster.Object
	serviceEdit = func(*cluster.Service)
	taskEdit    = func(*cluster.Task)
)

// snapshotOf returns a cluster with the nodes a and b, and the service db of the deployed stack shop. The objects are
// added, or replace those with their ids.
func snapshotOf(more ...cluster.Object) *cluster.Snapshot {
	state := cluster.NewState()
	for _, o := range append(objects{
		clusterAt(cluster.CurrentFeatureLevel), node("a"), node("b"), &cluster.Release{ID: "r", Stack: "shop"}, service(),
	}, more...) {
		state.Restore(o)
	}
	return state.Snapshot()
}

func clusterAt(level cluster.FeatureLevel) *cluster.Cluster {
	return &cluster.Cluster{ClusterInfo: swarm.ClusterInfo{ID: "cluster"}, FeatureLevel: level}
}

func node(id string, volumes ...string) *cluster.Node {
	n := managerAt(id, cluster.CurrentFeatureLevel)
	var report []cluster.NodeVolume
	for _, name := range volumes {
		report = append(report, cluster.NodeVolume{Name: name})
	}
	n.Description = cluster.WithVolumes(n.Description, report)
	return n
}

func managerAt(id string, level cluster.FeatureLevel) *cluster.Node {
	n := &cluster.Node{}
	n.ID, n.Status.State, n.Spec.Role = id, swarm.NodeStateReady, swarm.NodeRoleManager
	n.Description = cluster.WithFeatureLevel(n.Description, level)
	return n
}

func down(id string) *cluster.Node {
	n := node(id)
	n.Status.State = swarm.NodeStateDown
	return n
}

// service returns db, with one replica.
func service(edits ...serviceEdit) *cluster.Service {
	s := &cluster.Service{}
	s.ID, s.Spec.Name, s.Spec.Labels = "db", "shop_db", map[string]string{cluster.LabelStack: "shop"}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}
	for _, edit := range append([]serviceEdit{replicas(1)}, edits...) {
		edit(s)
	}
	return s
}

func mode(m swarm.ServiceMode) serviceEdit { return func(s *cluster.Service) { s.Spec.Mode = m } }

func replicas(n uint64) serviceEdit {
	return mode(swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &n}})
}

func serviceLabel(key, value string) serviceEdit {
	return func(s *cluster.Service) { s.Spec.Labels[key] = value }
}

func serviceMounts(mounts ...mount.Mount) serviceEdit {
	return func(s *cluster.Service) { s.Spec.TaskTemplate.ContainerSpec.Mounts = mounts }
}

var (
	global     = mode(swarm.ServiceMode{Global: &swarm.GlobalService{}})
	undeployed = serviceLabel(cluster.LabelStack, "other") // as by Docker's "stack deploy"

	anonymous = mount.Mount{Type: mount.TypeVolume, Target: "/data"}
	named     = mount.Mount{Type: mount.TypeVolume, Source: "rows", Target: "/data"}
)

func startFirst(s *cluster.Service) {
	s.Spec.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}
}

// task returns a running task of db's first slot, with a replica volume at /data. Its id is a digit, and a higher one
// is newer.
func task(id, node string, edits ...taskEdit) *cluster.Task {
	t := &cluster.Task{}
	t.ID, t.ServiceID, t.ServiceAnnotations.Name, t.Slot, t.NodeID = id, "db", "shop_db", 1, node
	t.CreatedAt, t.Labels = time.Unix(int64(id[0]), 0), map[string]string{LabelPaths: "/data"}
	t.DesiredState, t.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
	t.Spec.ContainerSpec = &swarm.ContainerSpec{}
	for _, edit := range edits {
		edit(t)
	}
	return t
}

func ended(t *cluster.Task) {
	t.DesiredState, t.Status.State = swarm.TaskStateShutdown, swarm.TaskStateFailed
}

func starting(t *cluster.Task)    { t.Status.State = swarm.TaskStateStarting }
func removed(t *cluster.Task)     { t.DesiredState = swarm.TaskStateRemove }
func withoutData(t *cluster.Task) { delete(t.Labels, LabelPaths) }
func stale(t *cluster.Task)       { t.Labels = map[string]string{LabelStale: "true"} }
func written(t *cluster.Task)     { t.Labels[LabelWritten] = "/data" }

func inSlot(n int) taskEdit            { return func(t *cluster.Task) { t.Slot = n } }
func dataID(id string) taskEdit        { return func(t *cluster.Task) { t.DataID = id } }
func label(key, value string) taskEdit { return func(t *cluster.Task) { t.Labels[key] = value } }

func mounts(all ...mount.Mount) taskEdit {
	return func(t *cluster.Task) { t.Spec.ContainerSpec.Mounts = all }
}

// data is the name of the replica volume of a [task].
var data = Name(task("1", "a"), "/data")

func movedTo(from, to string) *cluster.Volume {
	return &cluster.Volume{Name: data, Outdated: []cluster.OutdatedVolume{{Node: from, MovedTo: to}}}
}

// firstSlot returns db and the tasks of its first slot.
func firstSlot(snap *cluster.Snapshot) (*cluster.Service, []*cluster.Task) {
	s := snap.Service("db")
	return s, SlotOf(snap, s, 1, "")
}
