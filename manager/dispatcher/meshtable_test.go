package dispatcher

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestJobTaskGetsTrafficUntilItEnds(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		w.commit(cluster.PatchTask("t1", cluster.TaskPatch{DesiredState: swarm.TaskStateComplete}))
		a := w.connect("n1")
		defer a.close()
		a.report("t1", swarm.TaskStateRunning)
		if got := a.routes(); got != "t1 " {
			t.Errorf("routes to %q while the task runs", got)
		}
		a.report("t1", swarm.TaskStateComplete)
		if got := a.routes(); got != "" {
			t.Errorf("routes to %q after the task has ended", got)
		}
	})
}

func TestStoppingReplicaGetsNoNewConnections(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		w.assign("t2", "n2", 2)
		a, b := w.connect("n1"), w.connect("n2")
		defer b.close()
		a.report("t1", swarm.TaskStateRunning)
		b.report("t2", swarm.TaskStateRunning)
		w.commit(cluster.PatchTask("t2", cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
		a.close() // the only replica that stays is on a node that has fallen silent
		time.Sleep(1100 * time.Millisecond)
		if got := b.routes(); got != "t1 t2(draining) " {
			t.Errorf("routes to %q, want new connections to the silent node only", got)
		}
	})
}

func TestPeerChangesAreSent(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		defer a.close()
		w.commit(cluster.CreateOf(node("n3")), cluster.Change{Action: cluster.Remove, Kind: cluster.KindNode, ID: "n2"})
		synctest.Wait()
		a.locked(func() {
			if _, old := a.peers["n2"]; old || len(a.peers) != 2 || a.peers["n3"].Addr != "192.0.2.1" {
				t.Errorf("peers %v, want n1 and n3", a.peers)
			}
		})
	})
}

// A service without published ports is in the table for its names. Its replicas are withdrawn before they stop.
func TestServicesAreReachedByName(t *testing.T) {
	for mode, vip := range map[swarm.ResolutionMode]string{
		swarm.ResolutionModeVIP:   "10.0.1.2",
		swarm.ResolutionModeDNSRR: "",
	} {
		t.Run(string(mode), func(t *testing.T) {
			inWorld(t, func(w *world) {
				a, other := w.connect("n1"), w.connect("n2")
				defer a.close()
				defer other.close()
				w.back(mode)
				w.assignBack("t1", "n1", "10.0.1.11")
				synctest.Wait()
				network := "back-network vip=" + vip + " as [data]"
				if got := other.backEndpoints(); got != network {
					t.Errorf("before it runs: %q", got)
				}
				a.report("t1", swarm.TaskStateRunning)
				want := "back-network vip=" + vip + " as [data dbhost]; t1 [{back-network 10.0.1.11}] [db.1.t1]"
				if got := other.backEndpoints(); got != want {
					t.Errorf("once it runs: %q, want %q", got, want)
				}
				// Both nodes stop sending before the task is told to stop.
				other.mu.Lock()
				other.acks = false
				other.mu.Unlock()
				w.commit(cluster.PatchTask("t1", cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
				synctest.Wait()
				if got := other.backEndpoints(); !strings.HasSuffix(got, "draining") {
					t.Errorf("when it is to stop: %q", got)
				}
				if got := a.desired("t1"); got != swarm.TaskStateRunning {
					t.Errorf("told %q before every node routes around it", got)
				}
				w.commit(cluster.RemoveOf(w.store.Snapshot().Service(backService)))
				synctest.Wait()
				if got := other.backEndpoints(); got != "nothing" {
					t.Errorf("after the service is gone: %q", got)
				}
			})
		})
	}
}

// While an attached container runs, other nodes find it by its names, also in sessions that begin later.
func TestAttachedContainersHaveNames(t *testing.T) {
	inWorld(t, func(w *world) {
		w.back(swarm.ResolutionModeVIP)
		a := w.connect("n1")
		attached := &cluster.Task{}
		attached.ID, attached.NodeID = "attached", "n1"
		attached.DesiredState, attached.Status.State = swarm.TaskStateRunning, swarm.TaskStateAssigned
		attached.Spec.NetworkAttachmentSpec = &swarm.NetworkAttachmentSpec{}
		attached.Spec.Networks = []swarm.NetworkAttachmentConfig{{Target: backID, Aliases: []string{"mine", "alias"}}}
		attached.NetworksAttachments = []swarm.NetworkAttachment{{
			Network:   swarm.Network{ID: backID},
			Addresses: []string{"10.0.1.9/24"},
		}}
		w.commit(cluster.CreateOf(attached))
		knows := func(a *fakeAgent) string {
			synctest.Wait()
			a.mu.Lock()
			defer a.mu.Unlock()
			s, ok := a.mesh["attached"]
			if !ok {
				return "nothing"
			}
			return fmt.Sprint(s.Name, s.Networks, s.Backends, len(s.Ports))
		}
		if got := knows(a); got != "nothing" {
			t.Errorf("before it runs: %s", got)
		}
		a.report("attached", swarm.TaskStateRunning)
		const want = "mine[{back-network  [alias] {  }}] " +
			"[{attached n1  [{back-network 10.0.1.9}] [mine] false false false false <nil>   0 [] []}] 0"
		if got := knows(a); got != want {
			t.Errorf("while it runs: %s, want %s", got, want)
		}
		if got := knows(w.connect("n2")); got != want {
			t.Errorf("a new session: %s, want %s", got, want)
		}
		a.report("attached", swarm.TaskStateComplete)
		if got := knows(a); got != "nothing" {
			t.Errorf("after it has gone: %s", got)
		}
	})
}

// A node without a data plane is not a peer, and its tasks get no traffic. This changes with each session of the node.
func TestNodeWithoutDataPlaneGetsNoTraffic(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		w.assign("t2", "n2", 2)
		a, b := w.connect("n1"), w.connect("n2")
		defer a.close()
		a.report("t1", swarm.TaskStateRunning)
		b.report("t2", swarm.TaskStateRunning)
		look := func(when, routes string, isPeer bool) {
			t.Helper()
			synctest.Wait()
			a.mu.Lock()
			_, is := a.peers["n2"]
			a.mu.Unlock()
			if got := a.routes(); got != routes || is != isPeer {
				t.Errorf("%s: routes to %q, n2 is a peer: %t", when, got, is)
			}
		}
		look("both have one", "t1 t2 ", true)
		b.close()
		b = w.connectWithHello("n2", protocol.Hello{Epoch: w.epoch})
		look("the other came back without", "t1 ", false)
		b.close()
		b = w.connect("n2")
		defer b.close()
		look("and with one again", "t1 t2 ", true)
	})
}
