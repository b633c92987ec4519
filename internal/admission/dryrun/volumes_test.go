package dryrun

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// dataWorld has three nodes. The service db runs on node2, which has the label disk=ssd and the volume data.
type dataWorld struct {
	*simulate.World
	t *testing.T
}

type edit = func(*swarm.ServiceSpec)

func constrain(constraints ...string) edit {
	return func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = &swarm.Placement{Constraints: constraints} }
}

func named(name string) edit { return func(s *swarm.ServiceSpec) { s.Name = name } }

func withData(edits ...edit) swarm.ServiceSpec {
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "db"}}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Image: "db:1", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}},
	}
	for _, e := range edits {
		e(&spec)
	}
	return spec
}

func newDataWorld(t *testing.T) dataWorld {
	w := dataWorld{simulate.New(simulate.Options{}), t}
	machines := make([]simulate.Machine, 3)
	machines[1].Spec.Labels = map[string]string{"disk": "ssd"}
	w.must(w.Join(machines...))
	w.deploy(constrain("node.labels.disk==ssd"))
	return w
}

func (w dataWorld) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w dataWorld) settle() {
	for range w.Until(w.Now().Add(time.Minute)) {
	}
}

func (w dataWorld) node(name string) *cluster.Node {
	nodes, err := simulate.FindNodes(w.Frame(), name)
	w.must(err)
	return nodes[0]
}

// deploy creates or updates a service, and returns the text of the dry run.
func (w dataWorld) deploy(edits ...edit) string {
	w.t.Helper()
	s := Service{Spec: withData(edits...)}
	if old := w.Snapshot().ServiceNamed(s.Spec.Name); old != nil {
		s.ID = old.ID
	}
	w.must(specs.Normalize(&s.Spec, specs.MaxAPIVersion))
	sim := In(w.World)
	w.must(sim.Apply(&Request{Services: []Service{s}}))
	return sim.Run(func() bool { return true }).Text
}

func (w dataWorld) removeDB() {
	w.must(w.Commit(cluster.RemoveOf(w.Snapshot().ServiceNamed("db"))))
	w.settle()
}

// changeNode2 updates the node, or removes it if change is nil, and returns the text of the dry run.
func (w dataWorld) changeNode2(change func(*swarm.NodeSpec)) string {
	sim := In(w.World)
	if change == nil {
		w.must(w.RemoveNodes(w.node("node2")))
	} else {
		w.must(w.UpdateNodes(change, w.node("node2")))
	}
	return sim.RunNodes(func() bool { return true }).Text
}

func site(replicas uint64) edit {
	return func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{cluster.LabelDomain: "blog.test:80"}
		s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
	}
}

func TestAServiceIsNotScaledAwayFromItsData(t *testing.T) {
	first := func(s *swarm.ServiceSpec) *mount.Mount { return &s.TaskTemplate.ContainerSpec.Mounts[0] }
	for name, tc := range map[string]struct {
		edit    edit
		refused bool
	}{
		"any node":         {constrain(), true},
		"two nodes":        {constrain("node.hostname!=node1"), true},
		"the node with it": {constrain("node.hostname==node2"), false},
		"no more replicas": {site(1), false},
		"no domain":        {func(s *swarm.ServiceSpec) { s.Labels = nil }, true},
		"another node":     {constrain("node.hostname==node3"), true},
		"separate copies": {func(s *swarm.ServiceSpec) {
			s.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: 1}
		}, false},
		"a cache":      {func(s *swarm.ServiceSpec) { s.Labels[cluster.LabelStayWithVolumes] = "false" }, false},
		"a new volume": {func(s *swarm.ServiceSpec) { first(s).Source = "other" }, false},
		"behind a new volume": {func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: "volume", Source: "new", Target: "/n"}, *first(s)}
		}, true},
		"a volume for each": {func(s *swarm.ServiceSpec) { first(s).Source = "data{{.Task.Slot}}" }, false},
	} {
		w := newDataWorld(t)
		s := Service{ID: w.Snapshot().ServiceNamed("db").ID, Spec: withData(site(3), tc.edit)}
		w.must(specs.Normalize(&s.Spec, specs.MaxAPIVersion))
		err := In(w.World).Apply(&Request{Services: []Service{s}})
		if (err != nil) != tc.refused || err != nil && !strings.Contains(err.Error(), "add node.hostname==node2") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func replicas(n uint64) edit {
	return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}

// hasData makes a node report the volume with a size.
func (w dataWorld) hasData(node string, size int64) {
	n := *w.node(node)
	n.Description = cluster.WithVolumes(n.Description, []cluster.NodeVolume{{Name: "data", Size: size}})
	w.must(w.Commit(cluster.UpdateOf(&n)))
}

func TestScalingIsRefusedOnlyIfItSplitsTheDataOfOneReplica(t *testing.T) {
	for name, tc := range map[string]struct {
		before           func(dataWorld)
		isEmpty, refused bool
	}{
		"with data":                  {before: func(dataWorld) {}, refused: true},
		"empty":                      {before: func(dataWorld) {}, isEmpty: true},
		"from 0":                     {before: func(w dataWorld) { w.deploy(replicas(0)) }, refused: true},
		"an unused volume elsewhere": {before: func(w dataWorld) { w.hasData("node3", 1024) }, refused: true},
		"created with two on one node": {before: func(w dataWorld) {
			w.removeDB()
			w.deploy(replicas(2), constrain("node.hostname==node2"))
		}},
		"in two steps": {
			before:  func(w dataWorld) { w.deploy(replicas(2), constrain("node.hostname==node2")); w.deploy(replicas(2)) },
			refused: true,
		},
		"created with two": {before: func(w dataWorld) { w.removeDB(); w.deploy(replicas(2)) }},
		"created with two, and scaled down": {
			before: func(w dataWorld) { w.removeDB(); w.deploy(replicas(2)); w.deploy(replicas(1)) },
		},
	} {
		w := newDataWorld(t)
		tc.before(w)
		s := Service{ID: w.Snapshot().ServiceNamed("db").ID, Spec: withData(replicas(3))}
		w.must(specs.Normalize(&s.Spec, specs.MaxAPIVersion))
		sim := In(w.World)
		sim.IsEmpty = func(volumeplace.Place) bool { return tc.isEmpty }
		if err := sim.Apply(&Request{Services: []Service{s}}); (err != nil) != tc.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestReadersRunWhereverTheDataSetIs(t *testing.T) {
	reads := func(s *swarm.ServiceSpec) { s.Name, s.TaskTemplate.ContainerSpec.Mounts[0].ReadOnly = "reader", true }
	job := func(s *swarm.ServiceSpec) {
		s.Mode.ReplicatedJob = &swarm.ReplicatedJob{MaxConcurrent: new(uint64(4)), TotalCompletions: new(uint64(4))}
	}
	for name, tc := range map[string]struct {
		mode      edit
		hasWriter bool
		sizes     [3]int64
		want      string
	}{
		"a job":               {job, false, [3]int64{1, 1, 1}, "node1 node2 node3"},
		"replicas":            {replicas(4), false, [3]int64{1, 1, 0}, "node1 node2"},
		"one copy":            {replicas(4), false, [3]int64{0, 0, 1}, "node3"},
		"just imported":       {replicas(4), false, [3]int64{cluster.UnknownSize, 0, 1}, "node1 node3"},
		"a job with a writer": {job, true, [3]int64{1, 1, 1}, "node2"},
	} {
		w := newDataWorld(t)
		if !tc.hasWriter {
			w.removeDB()
		}
		for i, size := range tc.sizes {
			w.hasData(fmt.Sprint("node", i+1), size)
		}
		w.deploy(reads, tc.mode)
		var nodes []string
		for task := range w.Snapshot().TasksOfService(w.Snapshot().ServiceNamed("reader").ID) {
			nodes = append(nodes, w.Snapshot().NodeName(task.NodeID))
		}
		if slices.Sort(nodes); strings.Join(slices.Compact(nodes), " ") != tc.want {
			t.Errorf("%s: the readers are on %v, want %s", name, nodes, tc.want)
		}
	}
}

func TestADataSetTakesNoReplicaFromWhatItWrites(t *testing.T) {
	both := func(s *swarm.ServiceSpec) {
		c := s.TaskTemplate.ContainerSpec
		c.Mounts[0].ReadOnly = true
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: "own", Target: "/own"})
	}
	w := newDataWorld(t)
	w.removeDB()
	w.hasData("node2", 1024)
	if text := w.deploy(both, replicas(3)); !strings.Contains(text, "on node1") || !strings.Contains(text, "on node3") {
		t.Errorf("the replicas share the volume that they write:\n%s", text)
	}
	force := func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }
	if text := w.deploy(both, replicas(3), force); strings.Contains(text, "wait") {
		t.Errorf("a replica does not return to its node:\n%s", text)
	}
}

func TestDryRunsTellOfVolumes(t *testing.T) {
	drain := func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityDrain }
	force := func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }
	startFirst := func(s *swarm.ServiceSpec) { s.UpdateConfig = &swarm.UpdateConfig{Order: "start-first"} }
	options := func(size string) edit {
		return func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions = &mount.VolumeOptions{
				DriverConfig: &mount.Driver{Options: map[string]string{"type": "tmpfs", "o": "size=" + size}},
			}
		}
	}
	// The parts of each want are separated by "|". One that begins with "!" must not be in the text.
	for name, tc := range map[string]struct {
		do   func(dataWorld) string
		want string
	}{
		"deployed again": {
			func(w dataWorld) string { w.removeDB(); return w.deploy() },
			"start  db.1 on node2: assigned to node2, which has its volume data|!note:",
		},
		"updated": {func(w dataWorld) string { return w.deploy(force) }, "start  db.1 on node2|!note:"},
		"sent to another node": {
			func(w dataWorld) string { return w.deploy(constrain("node.hostname==node3")) },
			"db.1 will not start: waits for node node2|volume move data|!start  ",
		},
		"deployed again for another node": {
			func(w dataWorld) string { w.removeDB(); return w.deploy(constrain("node.hostname==node3")) },
			"db.1 will not start: waits for node node2|!start  ",
		},
		"deployed again for another node, without data": {
			func(w dataWorld) string {
				w.removeDB()
				w.hasData("node2", 0)
				return w.deploy(constrain("node.hostname==node3"))
			},
			"start  db.1 on node3|!note:",
		},
		"another service on another node": {
			func(w dataWorld) string { return w.deploy(named("standby"), constrain("node.hostname==node3")) },
			"starts with an empty volume, not with the data of volume data on node2|start  standby.1 on node3",
		},
		"a constraint on labels": {
			func(w dataWorld) string { return w.deploy(constrain("node.labels.disk!=ssd")) },
			"db.1 will not start: waits for node node2|would have to wait: waits for node node2|!stop  ",
		},
		"copied by hand to the node that gets the label": {
			func(w dataWorld) string {
				w.hasData("node3", 1024)
				return w.deploy(constrain("node.labels.disk!=ssd"))
			},
			"db.1 will not start|continue with the volume of that name on node3 (1 KiB)|volume move --from-copy --force data",
		},
		"the name on two nodes": {
			func(w dataWorld) string { w.hasData("node3", 1024); w.removeDB(); return w.deploy() },
			"db.1 will not start: cannot tell|each of node2, node3 (1 KiB)|!start  ",
		},
		"set free": {
			func(w dataWorld) string {
				return w.deploy(func(s *swarm.ServiceSpec) {
					s.Labels = map[string]string{cluster.LabelStayWithVolumes: "false"}
				})
			},
			"db can start on any node, without the data of volume data on node2",
		},
		"a new site with two replicas": {
			func(w dataWorld) string { return w.deploy(named("blog"), site(2)) }, "each node has its own volume data",
		},
		"active again after its data has moved": {
			func(w dataWorld) string {
				w.deploy(constrain("node.hostname==node3"))
				w.hasData("node3", 1024)
				old := cluster.OutdatedVolume{Node: w.node("node2").ID, MovedTo: w.node("node3").ID}
				w.must(w.Commit(cluster.CreateOf(&cluster.Volume{Name: "data", Outdated: []cluster.OutdatedVolume{old}})))
				w.changeNode2(drain)
				return w.changeNode2(func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityActive })
			},
			"node node2 would be updated|!Warning|!volume move",
		},
		"a job": {
			func(w dataWorld) string {
				return w.deploy(named("dump"), func(s *swarm.ServiceSpec) { s.Mode.ReplicatedJob = &swarm.ReplicatedJob{} })
			},
			"start  dump.0 on node2|!note:",
		},
		"start-first": {func(w dataWorld) string { return w.deploy(startFirst) }, "write to volume data at the same time"},
		"start-first without a change": {
			func(w dataWorld) string { w.deploy(startFirst); return w.deploy(startFirst) }, "!note:",
		},
		"new driver options": {
			func(w dataWorld) string { w.deploy(options("1m")); return w.deploy(options("9m")) },
			"volume data keeps its old driver options on |docker volume rm data",
		},
		"drained": {
			func(w dataWorld) string { return w.changeNode2(drain) },
			"Warning: db.1 cannot run: its volume data is on node2, which is drained|--move-volumes",
		},
		"drained again": {
			func(w dataWorld) string { w.changeNode2(drain); return w.changeNode2(drain) }, "Warning: db.1 cannot run",
		},
		"paused": {
			func(w dataWorld) string {
				return w.changeNode2(func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityPause })
			},
			"!Warning",
		},
		"its label is removed": {
			func(w dataWorld) string { return w.changeNode2(func(s *swarm.NodeSpec) { s.Labels = nil }) },
			"which no longer meets the service's constraints|volume move data|db.1 from node2 must wait",
		},
		"its node is removed": {
			func(w dataWorld) string { return w.changeNode2(nil) },
			"db.1 waits for the data of its volume data|volume rm --force --node 000|deploy it again|db.1 from node2 must wait",
		},
		"its node is removed, and there is a spare copy": {
			func(w dataWorld) string {
				standby := cluster.StandbyCopy{From: w.node("node2").ID, Node: w.node("node3").ID, Taken: w.Now()}
				w.must(w.Commit(cluster.CreateOf(&cluster.Volume{Name: "data", Copies: []cluster.StandbyCopy{standby}})))
				return w.changeNode2(nil)
			},
			"; to recover from the standby copy, run 'miniswarm volume move --from-copy data node3'",
		},
		"the node of a removed service is removed": {
			func(w dataWorld) string { w.removeDB(); return w.changeNode2(nil) }, "forgets the volumes|: data\n",
		},
		"forced after the removal": {
			func(w dataWorld) string { w.changeNode2(nil); return w.deploy(force) },
			"db.1 will not start: its volume data was on node|!start  ",
		},
		"a name that depends on the removed node": {
			func(w dataWorld) string {
				w.deploy(constrain("node.hostname==node2"), func(s *swarm.ServiceSpec) {
					s.TaskTemplate.ContainerSpec.Mounts[0].Source = "data-{{.Node.Hostname}}"
				})
				return w.changeNode2(nil)
			},
			"must wait|--stay-with-volumes=false db",
		},
		"a job is forced after the removal": {
			func(w dataWorld) string {
				job := func(s *swarm.ServiceSpec) { s.Mode.ReplicatedJob = &swarm.ReplicatedJob{} }
				w.removeDB()
				w.deploy(job)
				for t := range w.Snapshot().Tasks() {
					done := swarm.TaskStatus{State: swarm.TaskStateComplete, Timestamp: w.Now()}
					w.must(w.Commit(cluster.PatchTask(t.ID, cluster.TaskPatch{Status: &done, AppliedAt: w.Now()})))
				}
				w.changeNode2(nil)
				return w.deploy(job, force)
			},
			"db will not start: its volume data was on node|!start  ",
		},
		"a service of a stack joins a volume that a later one mounts beside its own": {
			func(w dataWorld) string {
				return w.deploy(named("app"), func(s *swarm.ServiceSpec) {
					s.TaskTemplate.ContainerSpec.Mounts[0].Source = "files"
					s.Labels = map[string]string{volumeplace.LabelLinked: "data,files"}
				})
			},
			"start  app.1 on node2: assigned to node2",
		},
		"a service of a stack comes before one that shares its volume": {
			func(w dataWorld) string {
				files := func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts[0].Source = "files" }
				return w.deploy(named("app"), files, func(s *swarm.ServiceSpec) {
					s.Labels = map[string]string{volumeplace.LabelSharers: `[["node.hostname==node3"]]`}
				})
			},
			"start  app.1 on node3|!note:",
		},
	} {
		t.Run(name, func(t *testing.T) {
			text := tc.do(newDataWorld(t))
			for part := range strings.SplitSeq(tc.want, "|") {
				if part, absent := strings.CutPrefix(part, "!"); strings.Contains(text, part) == absent {
					t.Errorf("%q is in the text: %t\n%s", part, absent, text)
				}
			}
		})
	}
}

func TestAConstraintOnTheNodeThatAVolumeHasLeft(t *testing.T) {
	w := newDataWorld(t)
	moved := cluster.OutdatedVolume{Node: w.node("node1").ID, MovedTo: w.node("node2").ID}
	w.must(w.Commit(cluster.CreateOf(&cluster.Volume{Name: "data", Outdated: []cluster.OutdatedVolume{moved}})))
	text := w.deploy(constrain("node.hostname==node1"))
	if !strings.Contains(text, "will not start") || !strings.Contains(text, "volume move data") ||
		strings.Contains(text, "empty volume") || strings.Contains(text, "no node can run more") {
		t.Error(text)
	}
}
