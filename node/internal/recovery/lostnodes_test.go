package recovery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/raftstore"
)

// Two replicas have run on the nodes a and b, each with a volume db. A replica goes on only with its own data.
func TestReplicasFollowTheirRestoredVolumes(t *testing.T) {
	onA := archive.Volume{Name: "db", Node: "a", NodeID: "a", Size: 1}
	onB := archive.Volume{Name: "db", Node: "b", NodeID: "b", Size: 2}
	for name, tc := range map[string]struct {
		volumes []archive.Volume
		leftOut []archive.Omission
		record  *cluster.Volume
		want    []string // for each replica
		skipped int
	}{
		"one name on both":    {volumes: []archive.Volume{onB, onA}, want: []string{"new", "waits"}, skipped: 1},
		"first node was down": {volumes: []archive.Volume{onB}, want: []string{"waits", "new"}},
		"no data":             {leftOut: []archive.Omission{{Volume: "db", NodeID: "a"}}, want: []string{"waits", "waits"}},
		"caches": {want: []string{"new", "new"}, leftOut: []archive.Omission{
			{Volume: "db", NodeID: "a", Cache: true}, {Volume: "db", NodeID: "b", Cache: true},
		}},
		"moved, held and copied": {volumes: []archive.Volume{onB}, want: []string{"new", "new"}, record: &cluster.Volume{
			Name: "db", Outdated: []cluster.OutdatedVolume{{Node: "a", MovedTo: "b"}},
			Copies:   []cluster.StandbyCopy{{Node: "a", From: "b", Taken: time.Now()}},
			Transfer: &cluster.VolumeTransfer{Kind: cluster.TransferMove, From: "b", To: "a", Hold: true},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			state, s := twoReplicas()
			if tc.record != nil {
				state.Restore(tc.record)
			}
			w := &fullBackup{index: archive.Index{Volumes: tc.volumes, LeftOut: tc.leftOut}}
			w.volumes = oneOfEachName(state.Snapshot(), tc.volumes)
			p := &Plan{salvaged: &raftstore.Salvaged{State: state}, state: &statedir.State{}, full: w, all: true}
			p.self.NodeID, p.Report.NodeID = "new", "new"
			must(t, (&Machine{Now: time.Now}).makeOnlyManager(p, nil, state.Snapshot()))

			snap, got := state.Snapshot(), []string{}
			for _, id := range []string{"task-a", "task-b"} {
				d := volumeplace.IndexOf(snap).Decide(snap, s, snap.Task(id))
				if d.Cause == cluster.CauseVolumeLost {
					d.Node = "waits"
				} else if d.Wait != "" {
					d.Node = d.Wait
				}
				got = append(got, d.Node)
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("the replicas go to %q, want %q", got, tc.want)
			}
			r := p.Report.All
			if len(r.Namesakes) != tc.skipped || len(r.Waiting) > 0 != slices.Contains(tc.want, "waits") {
				t.Errorf("the report is %+v", r)
			}
			if told := strings.Contains(strings.Join(p.Report.Warnings, ""), "standby copy"); told != (tc.record != nil) {
				t.Errorf("the warnings are %q", p.Report.Warnings)
			}
			if snap.Len(cluster.KindNode) != 1 || len(snap.Cluster().Removed) != 2 {
				t.Errorf("%d nodes are left, and %v are refused", snap.Len(cluster.KindNode), snap.Cluster().Removed)
			}
		})
	}
}

func TestRestoredReplicaKeepsItsAddress(t *testing.T) {
	const addr = "10.0.1.77/24"
	state, s := twoReplicas()
	net := &cluster.Network{VNI: 4097}
	net.ID, net.Spec.Name, net.DriverState.Name = "back", "back", "overlay"
	net.IPAMOptions = &swarm.IPAMOptions{Configs: []swarm.IPAMConfig{{Subnet: "10.0.1.0/24"}}}
	state.Restore(net)
	n := &cluster.Node{}
	n.ID, n.Status.State, n.Spec.Availability = "new", swarm.NodeStateReady, swarm.NodeAvailabilityActive
	state.Restore(n)
	web := &cluster.Service{}
	web.ID, web.Spec.Name, web.Spec.Mode = "web", "web", s.Spec.Mode
	web.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}
	web.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: net.ID}}
	state.Restore(web)
	task := volumeplace.Sample(web, 1)
	task.ID, task.NodeID, task.Status.State, task.CreatedAt = "task-web", "a", swarm.TaskStateRunning, time.Now()
	task.NetworksAttachments = []swarm.NetworkAttachment{{Network: net.Network, Addresses: []string{addr}}}
	state.Restore(unassigned(state.Snapshot(), task, time.Now()))

	var got []swarm.NetworkAttachment
	for _, c := range orchestrator.Next(state.Snapshot(), time.Now(), cluster.SeededIDs(1)).Changes {
		if put, ok := c.Object.(*cluster.Task); ok && put.ID == task.ID && put.NodeID == n.ID {
			got = put.NetworksAttachments
		} else if c.ID == task.ID && c.Task != nil {
			got = c.Task.NetworksAttachments
		}
	}
	if len(got) != 1 || !slices.Equal(got[0].Addresses, []string{addr}) {
		t.Errorf("the replica is assigned with %+v, want %s", got, addr)
	}
}

func twoReplicas() (*cluster.State, *cluster.Service) {
	state, c, s := cluster.NewState(), &cluster.Cluster{}, &cluster.Service{}
	c.ID, c.Spec.Name = "cluster", cluster.ClusterName
	s.ID, s.Spec.Name, s.Spec.Mode.Replicated = "service", "db", &swarm.ReplicatedService{Replicas: new(uint64(2))}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "db", Target: "/data"}},
	}
	state.Restore(c)
	state.Restore(s)
	for i, id := range []string{"a", "b"} {
		n, task := &cluster.Node{}, volumeplace.Sample(s, i+1)
		n.ID, n.Description.Hostname = id, id
		n.Description = cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel)
		n.Description = cluster.WithVolumes(n.Description, []cluster.NodeVolume{{Name: "db", Size: 1}})
		task.ID, task.NodeID, task.Status.State = "task-"+id, id, swarm.TaskStateRunning
		state.Restore(n)
		state.Restore(task)
	}
	return state, s
}

// Otherwise an anonymous volume that a service has mounted by its name would expire after the recovery.
func TestRecoveredVolumeStaysAdopted(t *testing.T) {
	state, _ := twoReplicas()
	state.Restore(&cluster.Volume{Name: "db", Adopted: true})
	changes, _ := moveVolumes(state.Snapshot(), nil, "new", time.Now())
	if v := changes[0].Object.(*cluster.Volume); !v.Adopted {
		t.Errorf("got %+v", v)
	}
}

func TestARestoredTaskHasNotBegunToRun(t *testing.T) {
	svc, task := &cluster.Service{}, &cluster.Task{RunningSince: time.Unix(1, 0)}
	svc.ID, task.ID, task.ServiceID = "web", "t1", "web"
	state := cluster.NewState()
	state.Restore(svc)
	if since := unassigned(state.Snapshot(), task, time.Unix(2, 0)).RunningSince; !since.IsZero() {
		t.Errorf("the task runs since %s", since)
	}
}
