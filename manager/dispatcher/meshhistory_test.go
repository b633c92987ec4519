package dispatcher

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// takeUpdates returns the mesh messages since the last call.
func (a *fakeAgent) takeUpdates() (updates []*protocol.Mesh) {
	synctest.Wait()
	a.locked(func() { updates, a.updates = a.updates, nil })
	return updates
}

func TestOnlyChangedReplicasAreSent(t *testing.T) {
	inWorld(t, func(w *world) {
		for i := range 500 {
			w.run(fmt.Sprint("t", i), "n2")
		}
		a := w.connect("n1")
		defer a.close()
		a.takeUpdates()
		w.run("new", "n1")
		synctest.Wait()
		w.commit(cluster.PatchTask("new", cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
		synctest.Wait()
		a.report("new", swarm.TaskStateShutdown)
		var got []string
		for _, u := range a.takeUpdates() {
			got = append(got, fmt.Sprintf("%d entry, ack %t", entries(u), !u.NoAck))
		}
		if want := []string{"1 entry, ack false", "1 entry, ack true", "1 entry, ack false"}; !slices.Equal(got, want) {
			t.Errorf("start, drain and end of a replica were sent as %q, want %q", got, want)
		}
	})
}

func TestNewSessionResumesTheTable(t *testing.T) {
	for missed, resumes := range map[int]bool{0: true, 3: true, minHistory: false} {
		inWorld(t, func(w *world) {
			w.run("t", "n2")
			a := w.connect("n1")
			a.close()
			if next := newMeshTable(w.store.Snapshot()); next.current.Digest != a.table.Digest {
				t.Error("the next leader would not recognise the table")
			}
			for i := range missed {
				w.run(fmt.Sprint("t", i), "n2")
				synctest.Wait()
				w.commit(cluster.PatchTask(fmt.Sprint("t", i), cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
				synctest.Wait()
			}
			b := w.connectWithHello("n1", protocol.Hello{DataPlane: true, BackendChanges: true, MeshDigest: a.table.Digest})
			defer b.close()
			table, updates := a.table, b.takeUpdates()
			if first := updates[0]; first.Resumed != resumes || first.Complete == resumes {
				t.Errorf("%d tasks missed: resumed %t, complete %t", missed, first.Resumed, first.Complete)
			}
			for _, u := range updates {
				table = table.Apply(u)
			}
			if d := cmp.Diff(w.d.meshes.Load().table.Mesh, table, cmpopts.EquateEmpty()); d != "" {
				t.Errorf("%d tasks missed (-leader +agent):\n%s", missed, d)
			}
		})
	}
}

// After any changes, agents of both releases have the table that a new leader computes from the store.
func TestUpdatesAddUpToTheTable(t *testing.T) {
	for _, seed := range testseed.Range(t, 5) {
		inWorld(t, func(w *world) {
			r := rand.New(rand.NewPCG(seed, 0))
			w.back(swarm.ResolutionModeVIP)
			w.commit(cluster.CreateOf(node("n3")))
			current, other := w.connect("n1"), w.connect("n2")
			defer current.close()
			defer other.close()
			for step := range 60 {
				w.changeAtRandom(r, step)
				if r.IntN(2) == 0 {
					continue
				}
				synctest.Wait()
				want := newMeshTable(w.store.Snapshot()).current
				for _, a := range []*fakeAgent{current, other} {
					if d := cmp.Diff(meaning(want), meaning(a.table)); d != "" {
						w.t.Fatalf("seed %d, step %d (-want +got):\n%s", seed, step, d)
					}
				}
			}
		})
	}
}

func (w *world) changeAtRandom(r *rand.Rand, step int) {
	tasks := slices.Collect(w.store.Snapshot().TasksOfService(webService))
	switch n := r.IntN(8); {
	case n < 3 || len(tasks) == 0:
		w.run(fmt.Sprint("t", step), fmt.Sprint("n", 1+r.IntN(3)))
	case n == 3:
		w.commit(cluster.PatchTask(tasks[r.IntN(len(tasks))].ID, cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
	case n == 4:
		w.commit(cluster.RemoveOf(tasks[r.IntN(len(tasks))]))
	case n == 5:
		w.editWeb(publish(80, 8000+r.Uint32N(2)))
	case n == 6:
		w.editWeb(attach([]string{"", "x", "y"}[r.IntN(3)]))
	default:
		state := []swarm.NodeState{swarm.NodeStateDown, swarm.NodeStateReady}[r.IntN(2)]
		w.commit(cluster.PatchNode("n3", cluster.NodePatch{Status: &swarm.NodeStatus{State: state}}))
	}
}

// meaning returns what a table says, in a form that does not depend on the order of aliases.
func meaning(m *protocol.Mesh) (lines []string) {
	for _, s := range m.Services {
		for _, b := range s.Backends {
			lines = append(lines, fmt.Sprint(b.TaskID, b.Draining, b.Networks, b.Target(s.Ports[0])))
			for _, n := range s.Networks {
				for _, alias := range n.Aliases {
					lines = append(lines, fmt.Sprint(b.TaskID, alias, b.HasAlias(n.NetworkID, alias)))
				}
			}
		}
	}
	slices.Sort(lines)
	return append(lines, fmt.Sprint(m.Peers))
}
