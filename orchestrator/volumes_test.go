package orchestrator

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// reportVolumes returns the report of a node whose tasks have created volumes.
func (s *sim) reportVolumes(n *cluster.Node) []cluster.Change {
	if !n.ReportsVolumes() {
		return nil
	}
	d := n.Description
	for t := range s.state.Snapshot().TasksOfNode(n.ID) {
		if t.Live() && !cluster.Before(t.Status.State, swarm.TaskStateReady) {
			for _, name := range volumeplace.Names(t, n) {
				d = withVolume(d, cluster.NodeVolume{Name: name, Size: cluster.UnknownSize})
			}
		}
	}
	if len(cluster.VolumesOf(d)) == len(n.Volumes()) {
		return nil
	}
	return []cluster.Change{cluster.PatchNode(n.ID, cluster.NodePatch{Description: &d})}
}

// awaitsReport reports whether the task's node has yet to report a volume, which it does before the task starts.
func (s *sim) awaitsReport(t *cluster.Task) bool {
	n := s.state.Snapshot().Node(t.NodeID)
	return n.ReportsVolumes() && slices.ContainsFunc(volumeplace.Names(t, n), func(name string) bool {
		_, reported := n.Volume(name)
		return !reported
	})
}

// withVolume adds a volume to a description that lacks it.
func withVolume(d swarm.NodeDescription, v cluster.NodeVolume) swarm.NodeDescription {
	list := cluster.VolumesOf(d)
	if slices.ContainsFunc(list, func(o cluster.NodeVolume) bool { return o.Name == v.Name }) {
		return d
	}
	return cluster.WithVolumes(d, append(list, v))
}

// volumeCommand does what users and the leader's loop for transfers do:
//
//	volume has NAME NODE BYTES, volume rm|give-up NAME NODE, volume copy|hold NAME FROM TO, volume moved|failed NAME
func (s *sim) volumeCommand(args []string) error {
	name, old := args[1], s.state.Snapshot().Volume(args[1])
	v, store := cluster.Volume{Name: name}, cluster.CreateOf
	if old != nil {
		v, store = *old, cluster.UpdateOf
		v.Outdated = slices.Clone(v.Outdated)
	}
	forget := func(node string) {
		v.Outdated = slices.DeleteFunc(v.Outdated, func(o cluster.OutdatedVolume) bool { return o.Node == node })
	}
	switch args[0] {
	case "has", "rm":
		s.editNode(args[2], func(n *cluster.Node) {
			list := slices.DeleteFunc(n.Volumes(), func(o cluster.NodeVolume) bool { return o.Name == name })
			if args[0] == "has" {
				size, _ := strconv.ParseInt(args[3], 10, 64)
				list = append(list, cluster.NodeVolume{Name: name, Size: size})
			}
			n.Description = cluster.WithVolumes(n.Description, list)
		})
		if old == nil {
			return nil
		}
		forget(args[2])
	case "give-up":
		s.commit(volumeplace.GiveUp(s.state.Snapshot(), volumeplace.Place{Volume: name, Node: args[2]})...)
		if old == nil {
			return nil
		}
	case "copy":
		v.Copies = []cluster.StandbyCopy{{From: args[2], Node: args[3], Taken: s.now}}
	case "hold":
		v.Transfer = &cluster.VolumeTransfer{From: args[2], To: args[3], Hold: true, Held: s.now}
	case "moved", "failed":
		m := *v.Transfer
		m.Ended = s.now
		v.Transfer, v.Ended = nil, []cluster.VolumeTransfer{m}
		if args[0] == "moved" {
			forget(m.To)
			for i := range v.Outdated {
				if v.Outdated[i].MovedTo == m.From {
					v.Outdated[i].MovedTo = m.To
				}
			}
			v.Outdated = append(v.Outdated, cluster.OutdatedVolume{Node: m.From, MovedTo: m.To, Since: s.now})
		}
	default:
		return fmt.Errorf("unknown volume command %s", args[0])
	}
	s.commit(store(&v))
	return nil
}

// keeper changes a cluster with volumes at random, and knows where their data really is.
type keeper struct {
	*chaos
	// data has for each name the node on which a task has first run with it, or to which it was moved.
	data map[string]string
	// started has the tasks that were checked when they began to start.
	started map[string]bool
}

var keeperServices = map[string]string{
	"db":    "volume=orders",
	"app":   "volume=orders constraint=node.labels.zone!=b",
	"dump":  "job=2/2 image=work:1 volume=orders",
	"parts": "replicas=2 volume=part{{.Task.Slot}}",
}

// checkData is the invariant: no task starts without the data of its volume, for none of the changes gives it up.
func (k *keeper) checkData() {
	snap := k.state.Snapshot()
	for t := range snap.Tasks() {
		if t.Status.State != swarm.TaskStateStarting || k.started[t.ID] {
			continue
		}
		k.started[t.ID] = true
		for _, name := range volumeplace.Names(t, nil) {
			if k.data[name] == "" {
				k.data[name] = t.NodeID
			}
			if k.data[name] != t.NodeID {
				k.t.Fatalf("%s starts, but %s is on %s:\n%s", k.describe(t), name, k.data[name], tail(k.log.String()))
			}
		}
	}
}

func (k *keeper) act() {
	snap := k.state.Snapshot()
	var nodes []string
	for n := range snap.Nodes() {
		nodes = append(nodes, n.ID)
	}
	node, name := pick(k.rand, nodes...), pick(k.rand, "db", "app", "dump", "parts")
	switch exists := snap.ServiceNamed(name) != nil; k.rand.IntN(10) {
	case 0, 1:
		if exists {
			k.do("service rm %s", name)
		} else if snap.Service(name) == nil && !k.hasTasks(name) { // names are ids here
			k.do("service %s monitor=1h %s", name, keeperServices[name])
		}
	case 2:
		if exists && name != "dump" {
			k.do("service %s image=app:%d", name, k.rand.IntN(3))
		}
	case 3:
		k.do("node %s %s", pick(k.rand, "down", "drain", "pause"), node)
	case 4, 5:
		k.do("node up %s; node active %[1]s", node)
	case 6:
		k.do("node set %s %s", node, pick(k.rand, "zone=a", "zone=a", "zone=b"))
	case 7:
		k.do("%s", pick(k.rand, "leader", "hang "+name, "heal "+name, "heal "+name))
	default:
		k.advanceMove(pick(k.rand, "orders", "part1"), node)
	}
}

func (k *keeper) hasTasks(service string) bool {
	for range k.state.Snapshot().TasksOfService(service) {
		return true
	}
	return false
}

// advanceMove begins a move of a volume to a node, or ends the move that is going on once its users have stopped.
func (k *keeper) advanceMove(name, to string) {
	snap := k.state.Snapshot()
	v := snap.Volume(name)
	if v == nil || v.Transfer == nil {
		if from := k.data[name]; from != "" && from != to {
			k.do("volume hold %s %s %s", name, from, to)
		}
		return
	}
	for t := range snap.Tasks() {
		if v.Held(t.NodeID) && t.Live() && slices.Contains(volumeplace.Names(t, nil), name) &&
			(t.Wanted() || !k.down[t.NodeID]) {
			return
		}
	}
	if k.rand.IntN(3) == 0 {
		k.do("volume failed %s", name)
		return
	}
	k.data[name] = v.Transfer.To
	k.do("volume moved %s", name)
	if k.down[v.Transfer.From] && k.rand.IntN(2) == 0 && !k.needed(v.Transfer.From) {
		k.nodes++
		k.do("node rm %s; node add n%d", v.Transfer.From, k.nodes)
	}
}

// needed reports whether a node has a volume with current data, or is about to get one.
func (k *keeper) needed(node string) bool {
	return slices.ContainsFunc([]string{"orders", "part1", "part2"}, func(name string) bool {
		return k.data[name] == "" || k.data[name] == node || k.state.Snapshot().Volume(name).Held(node)
	})
}

// TestNoTaskStartsWithoutItsData removes and deploys services, drains and kills nodes and moves volumes at random. Each
// plan must also equal that of a new leader, and in the end everything must run.
func TestNoTaskStartsWithoutItsData(t *testing.T) {
	seeds := 20
	if testAll {
		seeds = 200
	}
	// Seed 88 drains the node of a job that has not started yet.
	for _, seed := range append(testseed.Range(t, seeds), 88) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			k := &keeper{newChaos(t, seed), make(map[string]string), make(map[string]bool)}
			k.cut, k.compare, k.loose = seed%2 == 1, true, true
			k.check = func() { k.invariants(); k.checkData() }
			k.do("finish work:1")
			for range 200 {
				k.act()
				for range 1 + k.rand.IntN(3) {
					k.pass()
				}
			}
			for v := range k.state.Snapshot().Volumes() {
				if v.Transfer != nil {
					k.do("volume failed %s", v.Name)
				}
			}
			for n := range k.state.Snapshot().Nodes() {
				k.do("node up %s; node active %[1]s; node set %[1]s zone=a", n.ID)
			}
			clear(k.hung)
			k.run(3 * time.Hour)
			for task := range k.state.Snapshot().Tasks() {
				if unassigned(task) {
					t.Errorf("%s waits", k.describe(task))
				}
			}
			if len(k.data) == 0 {
				t.Error("no task has started")
			}
		})
	}
}
