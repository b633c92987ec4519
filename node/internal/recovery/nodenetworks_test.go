package recovery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

func TestAServiceOnABridgeFollowsToTheNewNode(t *testing.T) {
	for name, tc := range map[string]struct {
		drivers   map[string]string
		addresses map[string]*network.EndpointIPAMConfig
		want      string
	}{
		"with the bridge": {drivers: map[string]string{"proxy": "bridge"}},
		"without it":      {want: "run 'docker network create proxy'"},
		"a fixed address": {
			addresses: map[string]*network.EndpointIPAMConfig{"proxy": {IPv4Address: "172.29.7.9"}},
			want:      "run 'docker network create --subnet SUBNET proxy' with a subnet that contains 172.29.7.9",
		},
	} {
		state, c, s, n := cluster.NewState(), &cluster.Cluster{}, &cluster.Service{}, &cluster.Node{}
		c.ID, c.Spec.Name, n.ID = "cluster", cluster.ClusterName, "old"
		s.ID, s.Spec.Name, s.Spec.Mode.Replicated = "service", "web", &swarm.ReplicatedService{Replicas: new(uint64(1))}
		m := nodenetwork.Membership{Networks: []swarm.NetworkAttachmentConfig{{Target: "proxy"}}, Addresses: tc.addresses}
		s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id != x", nodenetwork.Pin("old")}}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Labels: map[string]string{cluster.LabelNodeNetworks: m.Label()},
			Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}},
		}
		s.PreviousSpec = new(s.Spec)
		task := volumeplace.Sample(s, 1)
		task.ID, task.NodeID, task.Status.State = "task", "old", swarm.TaskStateRunning
		release := &cluster.Release{ID: "release", Stack: "site", Number: 1, Services: []swarm.ServiceSpec{s.Spec}}
		peer := &cluster.Service{} // its advice must suit the other's address
		peer.ID, peer.Spec.Name, peer.Spec.TaskTemplate.Placement = "peer", "peer", s.Spec.TaskTemplate.Placement
		m.Addresses = nil
		peer.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Labels: map[string]string{cluster.LabelNodeNetworks: m.Label()},
		}
		for _, o := range []cluster.Object{c, s, peer, n, task, release} {
			state.Restore(o)
		}
		volumes := []archive.Volume{{Name: "data", NodeID: "old"}}
		w := &fullBackup{index: archive.Index{Volumes: volumes}, volumes: volumes}
		p := &Plan{salvaged: &raftstore.Salvaged{State: state}, state: &statedir.State{}, full: w, all: true}
		p.self.NodeID, p.Report.NodeID = "new", "new"
		must(t, (&Machine{Now: time.Now, Networks: tc.drivers}).makeOnlyManager(p, nil, state.Snapshot()))

		said := p.Report.All.Waiting
		lacksAdvice := func(line string) bool { return !strings.HasSuffix(line, tc.want) }
		if len(said) != 2*min(len(tc.want), 1) || slices.ContainsFunc(said, lacksAdvice) {
			t.Errorf("%s: the report says %q, want %q", name, said, tc.want)
		}
		after := state.Snapshot()
		for what, spec := range map[string]swarm.TaskSpec{
			"service":       after.Service(s.ID).Spec.TaskTemplate,
			"previous spec": after.Service(s.ID).PreviousSpec.TaskTemplate,
			"task":          after.Task(task.ID).Spec,
			"release":       slices.Collect(after.Releases())[0].Services[0].TaskTemplate,
		} {
			if got := spec.Placement.Constraints; !slices.Equal(got, []string{"node.id != x", nodenetwork.Pin("new")}) {
				t.Errorf("%s: the %s has the constraints %q", name, what, got)
			}
		}
	}
}

func TestBridgesOfTwoNodesAreNotMerged(t *testing.T) {
	for name, tc := range map[string]struct {
		bridgeOfB, restoredFrom string
		want                    []string
	}{
		"different names":         {bridgeOfB: "other", want: []string{"new", "new"}},
		"one name":                {bridgeOfB: "proxy", want: []string{"new", "b"}},
		"one name and one volume": {bridgeOfB: "proxy", restoredFrom: "b", want: []string{"a", "new"}},
		"one volume":              {bridgeOfB: "other", restoredFrom: "a", want: []string{"new", "b"}},
	} {
		state, c, w := cluster.NewState(), &cluster.Cluster{}, &fullBackup{}
		c.ID, c.Spec.Name = "cluster", cluster.ClusterName
		state.Restore(c)
		for node, bridge := range map[string]string{"a": "proxy", "b": tc.bridgeOfB} {
			s, n := &cluster.Service{}, &cluster.Node{}
			n.ID, s.ID, s.Spec.Name = node, node, node
			m := nodenetwork.Membership{Networks: []swarm.NetworkAttachmentConfig{{Target: bridge}}}
			s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{nodenetwork.Pin(node)}}
			s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
				Labels: map[string]string{cluster.LabelNodeNetworks: m.Label()},
				Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}},
			}
			state.Restore(n)
			state.Restore(s)
		}
		if tc.restoredFrom != "" {
			w.index.Volumes = []archive.Volume{{Name: "data", NodeID: "a"}, {Name: "data", NodeID: "b"}}
			w.volumes = []archive.Volume{{Name: "data", NodeID: tc.restoredFrom}}
		}
		p := &Plan{salvaged: &raftstore.Salvaged{State: state}, state: &statedir.State{}, full: w, all: true}
		p.self.NodeID, p.Report.NodeID = "new", "new"
		must(t, (&Machine{Now: time.Now}).makeOnlyManager(p, nil, state.Snapshot()))
		said := strings.Join(p.Report.All.Waiting, "\n")
		for i, service := range []string{"a", "b"} {
			pin := nodenetwork.NodeOf(&state.Snapshot().Service(service).Spec.TaskTemplate)
			stays := strings.Contains(said, service+": it needs the")
			follows := strings.Contains(said, service+": it starts when")
			if pin != tc.want[i] || stays != (pin != "new") || follows == stays {
				t.Errorf("%s: %s is pinned to %s, want %s; the report says:\n%s", name, service, pin, tc.want[i], said)
			}
		}
	}
}
