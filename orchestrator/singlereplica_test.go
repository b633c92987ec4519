package orchestrator

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumehistory"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This test plays commands and faults against machines whose disks outlast their nodes and the cluster's state. Each
// seed has one service, created with one replica. No event deletes current data or opts out.

var dataSeeds = flag.Int("data-seeds", 0, "number of seeds for TestASingleReplicaSeesAllItsWrites; 0 means 200, "+
	"or 2000 with MINISWARM_TEST_ALL")

// Where the service keeps its data.
const (
	inNamedVolume     = "a named volume"
	inAnonymousVolume = "an anonymous volume"
	inSharedDirectory = "a directory that all machines mount"
)

// machine is a host with a disk.
type machine struct {
	hostname, node string
	// writes has how many of the service's writes each volume has.
	writes  map[string]int
	history protocol.VolumeHistory
}

type dataWorld struct {
	*chaos
	storage  string
	machines []*machine
	// acknowledged counts the service's writes. They form one sequence, so a volume has all of them or is behind.
	acknowledged int
	backup       *cluster.Snapshot
	// hasLostNodes is set if a recovery has forgotten that a machine has joined.
	hasLostNodes bool
	played       map[string]int
}

var dataEvents = map[string]func(*dataWorld, *machine){
	"release":            func(w *dataWorld, _ *machine) { w.update("image=app:%d", w.rand.IntN(3)) },
	"update --force":     func(w *dataWorld, _ *machine) { w.update("force") },
	"host constraint":    func(w *dataWorld, m *machine) { w.update("constraint=node.hostname==%s", m.hostname) },
	"no constraint":      func(w *dataWorld, _ *machine) { w.update("constraint=") },
	"scale":              (*dataWorld).scale,
	"crash":              func(w *dataWorld, _ *machine) { w.end("db", "1", swarm.TaskStateFailed, "exit 1") },
	"drain":              func(w *dataWorld, m *machine) { w.onNode(m, "drain") },
	"power cut":          func(w *dataWorld, m *machine) { w.powerOff(m, "down") },
	"repair":             func(w *dataWorld, m *machine) { w.repair(m) },
	"node rm":            (*dataWorld).removeDeadNode,
	"leave and join":     func(w *dataWorld, m *machine) { w.powerOff(m, "leave"); w.join(m) },
	"rebalance":          (*dataWorld).rebalanceDB,
	"slow stop":          (*dataWorld).drainSlowly,
	"election":           func(w *dataWorld, _ *machine) { w.do("leader") },
	"move":               (*dataWorld).move,
	"delete an old copy": (*dataWorld).deleteOldCopy,
	"recover":            (*dataWorld).recoverFromBackup,
}

// After any sequence without an explicit deletion or opt-out, a single replica sees all its acknowledged writes or does
// not run, and never has a second writer.
func TestASingleReplicaSeesAllItsWrites(t *testing.T) {
	seeds, played := 200, map[string]int{}
	if *dataSeeds > 0 {
		seeds = *dataSeeds
	} else if testAll {
		seeds = 2000
	}
	for _, seed := range testseed.Range(t, seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			w := newDataWorld(t, seed, played)
			// Each seed leaves some events out, so that the others meet more often.
			names := slices.DeleteFunc(slices.Sorted(maps.Keys(dataEvents)), func(name string) bool {
				return name != "repair" && w.rand.IntN(2) == 0
			})
			for range 30 {
				name := pick(w.rand, names...)
				fmt.Fprintln(&w.log, "#", name)
				dataEvents[name](w, pick(w.rand, w.machines...))
				w.steps(pick(w.rand, 1, 3, 30))
				if w.rand.IntN(8) == 0 {
					w.backup = w.state.Snapshot()
				}
			}
			w.expectRecovery()
		})
	}
	t.Log(played)
}

func newDataWorld(t *testing.T, seed uint64, played map[string]int) *dataWorld {
	w := &dataWorld{chaos: newChaos(t, seed), played: played}
	w.storage = pick(w.rand, inNamedVolume, inNamedVolume, inAnonymousVolume, inSharedDirectory)
	w.check = w.checkWriters
	c := *w.state.Snapshot().Cluster()
	c.FeatureLevel = cluster.CurrentFeatureLevel
	w.commit(cluster.UpdateOf(&c), cluster.CreateOf(&cluster.Release{ID: "release", Stack: "shop"}))
	for n := range w.state.Snapshot().Nodes() {
		w.machines = append(w.machines, &machine{hostname: n.ID, node: n.ID, writes: map[string]int{}})
	}
	w.do("history %d", pick(w.rand, 0, 1, 5))
	w.setService("db", func(s *cluster.Service) {
		switch w.storage {
		case inNamedVolume:
			w.must(editService(s, []string{"volume=data"}))
		case inAnonymousVolume:
			s.Spec.Labels = map[string]string{cluster.LabelStack: "shop"}
		case inSharedDirectory:
			s.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/nfs", Target: "/data"}}
		}
	})
	for w.acknowledged == 0 {
		w.steps(1)
	}
	w.backup = w.state.Snapshot()
	return w
}

func (w *dataWorld) must(err error) {
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *dataWorld) fail(format string, args ...any) {
	w.t.Fatalf("with %s, %s:\n%s\n%s", w.storage, fmt.Sprintf(format, args...), tail(w.log.String()), w.table("db"))
}

func (w *dataWorld) isUp(m *machine) bool {
	return !w.down[m.node] && w.state.Snapshot().Node(m.node) != nil
}

// writers returns the tasks whose containers run on a machine.
func (w *dataWorld) writers(m *machine) (tasks []*cluster.Task) {
	for t := range w.state.Snapshot().TasksOfNode(m.node) {
		if t.ServiceID == "db" && t.Status.State == swarm.TaskStateRunning && w.isUp(m) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// checkWriters lets a service that was scaled have several replicas, but each only once.
func (w *dataWorld) checkWriters() {
	running := map[int]bool{}
	for _, m := range w.machines {
		for _, t := range w.writers(m) {
			if running[t.Slot] {
				w.fail("%s is a second writer", w.describe(t))
			}
			running[t.Slot] = true
		}
	}
}

// steps lets the leader and the nodes act. Each running replica reads its data and writes.
func (w *dataWorld) steps(n int) {
	for range n {
		w.pass()
		for _, m := range w.machines {
			for _, t := range w.writers(m) {
				w.write(m, t)
			}
			w.report(m)
		}
	}
}

func (w *dataWorld) write(m *machine, t *cluster.Task) {
	name := "data"
	switch w.storage {
	case inSharedDirectory:
		w.acknowledged++
		return
	case inAnonymousVolume:
		if name = replicadata.Name(t, "/data"); t.Labels[replicadata.LabelWritten] == "" {
			w.reportWritten(t.ID, []string{"/data"})
		}
	}
	if m.writes[name] != w.acknowledged {
		w.fail("%s sees %d of %d writes", w.describe(t), m.writes[name], w.acknowledged)
	}
	w.acknowledged++
	m.writes[name]++
}

// described returns a node with the volumes of its machine.
func (w *dataWorld) described(m *machine) *cluster.Node {
	n := *w.state.Snapshot().Node(m.node)
	var volumes []cluster.NodeVolume
	for _, v := range n.Volumes() { // the engine has created them for a task
		if _, has := m.writes[v.Name]; !has && v.Size == cluster.UnknownSize {
			m.writes[v.Name] = 0
		}
	}
	for name, writes := range m.writes {
		volumes = append(volumes, cluster.NodeVolume{Name: name, Size: int64(min(writes, 1)*4097 - 1)})
	}
	n.Description = cluster.WithVolumes(n.Description, volumes)
	return &n
}

// report does what a node's session does.
func (w *dataWorld) report(m *machine) {
	if !w.isUp(m) {
		return
	}
	n := w.described(m)
	w.commit(volumehistory.Adopt(w.state.Snapshot(), n, m.history, w.now)...)
	if !slices.Equal(n.Volumes(), w.state.Snapshot().Node(n.ID).Volumes()) {
		w.commit(cluster.PatchNode(n.ID, cluster.NodePatch{Description: &n.Description}))
	}
	m.history = volumehistory.Merge(m.history, volumehistory.Of(w.state.Snapshot(), n))
}

// update changes the service, unless the API would refuse that.
func (w *dataWorld) update(format string, args ...any) {
	snap, words := w.state.Snapshot(), strings.Fields(fmt.Sprintf(format, args...))
	next := *snap.Service("db")
	w.must(editService(&next, words))
	if volumeplace.Split(snap, snap.Service("db"), &next, nil) != "" {
		w.played["refused"]++
		return
	}
	w.do("service db %s", strings.Join(words, " "))
}

// scale also asks for several replicas if they could share a volume, and the request is to be refused otherwise.
func (w *dataWorld) scale(*machine) {
	if w.storage != inNamedVolume {
		w.update("replicas=%d", pick(w.rand, 0, 1, 1))
	} else {
		w.update("replicas=%d", pick(w.rand, 0, 1, 1, 3))
	}
}

func (w *dataWorld) onNode(m *machine, command string) {
	if w.state.Snapshot().Node(m.node) != nil {
		w.do("node %s %s", command, m.node)
	}
}

func (w *dataWorld) powerOff(m *machine, how string) {
	if w.isUp(m) {
		w.onNode(m, how)
	}
}

// drainSlowly drains a node on which the replica takes long to stop.
func (w *dataWorld) drainSlowly(m *machine) {
	w.do("hang db")
	w.onNode(m, "drain")
	w.steps(30)
	w.do("heal db")
}

func (w *dataWorld) removeDeadNode(m *machine) {
	if !w.isUp(m) {
		w.onNode(m, "rm")
	}
}

// repair starts a machine, which has lost its containers, and makes it an active node.
func (w *dataWorld) repair(m *machine) {
	switch {
	case w.state.Snapshot().Node(m.node) == nil:
		w.join(m)
	case !w.isUp(m):
		w.endContainers(m.node)
		delete(w.down, m.node)
		w.report(m)
		w.onNode(m, "up")
	}
	w.onNode(m, "active")
}

func (w *dataWorld) endContainers(node string) {
	for t := range w.state.Snapshot().TasksOfNode(node) {
		if t.Live() {
			status := swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: w.now, Err: cluster.EndedWithEngineText}
			w.commit(cluster.PatchTask(t.ID, cluster.TaskPatch{Status: &status, AppliedAt: w.now}))
		}
	}
}

func (w *dataWorld) join(m *machine) {
	w.nodes++
	m.node = fmt.Sprint("n", w.nodes)
	w.addNode(m.node, func(n *cluster.Node) {
		n.Description = cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel)
		n.Description.Hostname, n.DataAddr = m.hostname, m.node
	})
	w.report(m)
	w.played["joined"]++
}

// rebalanceDB crowds the cluster first, so that there is something to move.
func (w *dataWorld) rebalanceDB(*machine) {
	if w.state.Snapshot().Service("other") == nil {
		w.do("service other replicas=2")
	}
	for _, m := range w.machines {
		if len(w.writers(m)) > 0 {
			w.do("service other constraint=node.id==%s", m.node)
		}
	}
	w.steps(30)
	snap := w.state.Snapshot()
	for _, move := range Rebalance(snap, w.now, []*cluster.Service{snap.Service("db")}).Moves {
		w.commit(move.Change())
		w.played["rebalanced"]++
	}
}

// current returns the volume with all writes, and the machine that has it.
func (w *dataWorld) current() (name string, _ *machine) {
	snap := w.state.Snapshot()
	for _, m := range w.machines {
		for name, writes := range m.writes {
			if writes == w.acknowledged && !snap.Volume(name).OutdatedOn(m.node) {
				return name, m
			}
		}
	}
	return "", nil
}

// move carries out a whole move.
func (w *dataWorld) move(to *machine) {
	name, from := w.current()
	if from == nil || from == to || !w.isUp(from) || !w.isUp(to) ||
		!slices.Equal(w.state.Snapshot().VolumeNodes(name), []string{from.node}) {
		return
	}
	w.do("volume hold %s %s %s", name, from.node, to.node)
	isLive := func(t *cluster.Task) bool { return t.Live() && t.ServiceID == "db" }
	for slices.ContainsFunc(slices.Collect(w.state.Snapshot().TasksOfNode(from.node)), isLive) {
		w.steps(1)
	}
	to.writes[name] = from.writes[name]
	w.now = w.now.Add(time.Second)
	w.do("volume moved %s", name)
	w.report(to)
	w.report(from)
	w.played["moved"]++
}

func (w *dataWorld) deleteOldCopy(m *machine) {
	for name := range m.writes {
		if w.isUp(m) && w.state.Snapshot().Volume(name).OutdatedOn(m.node) {
			delete(m.writes, name)
			w.editNode(m.node, func(n *cluster.Node) { n.Description = cluster.WithVolumes(n.Description, nil) })
			w.report(m)
		}
	}
}

// recoverFromBackup puts the cluster back to its last backup, after a power cut. Machines return one by one.
func (w *dataWorld) recoverFromBackup(*machine) {
	c := *w.backup.Cluster()
	c.Epoch = w.state.Snapshot().Cluster().Epoch + 1
	w.state = cluster.NewState()
	for _, kind := range cluster.Kinds() {
		for o := range w.backup.Objects(kind) {
			w.state.Restore(o)
		}
	}
	for n := range w.backup.Nodes() {
		w.down[n.ID] = true
	}
	w.commit(cluster.UpdateOf(&c))
	w.do("leader")
	for n := range w.backup.Nodes() {
		w.do("node down %s", n.ID)
	}
	for _, i := range w.rand.Perm(len(w.machines)) {
		w.hasLostNodes = w.hasLostNodes || w.backup.Node(w.machines[i].node) == nil
		w.repair(w.machines[i])
		w.steps(pick(w.rand, 0, 10))
	}
	w.played["recovered"]++
}

// expectRecovery ends all faults. Nothing was given up, so the replica must then run, unless the data has moved to a
// node that the cluster does not know. A person then says where it is.
func (w *dataWorld) expectRecovery() {
	for _, m := range w.machines {
		w.repair(m)
	}
	w.do("service db constraint= replicas=1 force")
	for before, i := w.acknowledged, 0; w.acknowledged < before+3; i++ {
		if w.steps(1); i < 500 {
			continue
		}
		if !w.hasLostNodes {
			w.fail("the replica does not run")
		}
		w.played["left waiting"]++
		return
	}
}
