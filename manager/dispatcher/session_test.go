package dispatcher

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestSessionMakesNodeReadyAndSendsTasks(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		a := w.connect("n1")
		defer a.close()
		if n := w.store.Snapshot().Node("n1"); n.Status.State != swarm.NodeStateReady || n.Status.Addr != "192.0.2.9" {
			t.Errorf("node is %+v, want ready at the address it came from", n.Status)
		}
		if got := a.desired("t1"); got != swarm.TaskStateRunning {
			t.Errorf("told %q, want running", got)
		}
		w.assign("t2", "n1", 2)
		synctest.Wait()
		if got := a.desired("t2"); got != swarm.TaskStateRunning {
			t.Errorf("a later task: told %q, want running", got)
		}
		a.report("t1", swarm.TaskStateRunning)
		if got := a.routes(); got != "t1 " {
			t.Errorf("routes to %q once t1 runs, want t1", got)
		}
		w.commit(cluster.Change{Action: cluster.Remove, Kind: cluster.KindTask, ID: "t2"})
		synctest.Wait()
		if got := a.desired("t2"); got != "" {
			t.Errorf("a removed task is still told as %q", got)
		}
	})
}

// Nodes and managers are upgraded one after the other, so an agent may be newer than the leader.
func TestUnknownMessagesOfNewerAgentsAreIgnored(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		a := w.connect("n1")
		defer a.close()
		for _, line := range []string{
			`{"Unknown":{"Of":["a","newer",1]}}`,
			`{"Heartbeat":{"Unknown":1}}`,
			`{"MeshAck":{"Seq":1,"Unknown":{}},"Unknown":"x"}`,
		} {
			if _, err := a.conn.Write([]byte(line + "\n")); err != nil {
				t.Fatal(err)
			}
		}
		a.report("t1", swarm.TaskStateRunning)
		if got := w.store.Snapshot().Task("t1").Status.State; got != swarm.TaskStateRunning {
			t.Errorf("the task is %s, and was reported to run", got)
		}
	})
}

func TestReportAboutAnotherNodesTaskEndsSession(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t2", "n2", 1)
		a := w.connect("n1")
		a.report("t2", swarm.TaskStateFailed)
		synctest.Wait()
		select {
		case <-a.ended:
		default:
			t.Error("the session continues after a report about another node's task")
		}
		if got := w.task("t2").Status.State; got != swarm.TaskStateAssigned {
			t.Errorf("the foreign report was stored: %s", got)
		}
		a.close()
	})
}

func TestEndOfSessionIsLoggedWithFittingAdvice(t *testing.T) {
	var log strings.Builder
	d := &Dispatcher{cfg: Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}}
	d.logEnd("n1", explainedError{ErrCannotEncrypt})
	if strings.Contains(log.String(), "todo=") {
		t.Errorf("a refused node is said to reconnect: %s", log.String())
	}
	d.logEnd("n1", io.EOF)
	if !strings.Contains(log.String(), `err="the node closed the connection" todo=`) {
		t.Errorf("a closed connection: %s", log.String())
	}
}

func TestRemovedNodeIsToldToLeave(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		w.commit(cluster.Change{Action: cluster.Remove, Kind: cluster.KindNode, ID: "n1"})
		synctest.Wait()
		a.mu.Lock()
		left := a.left
		a.mu.Unlock()
		if left == "" {
			t.Error("the node was not told that it has been removed")
		}
		a.close()
		a = w.connect("n1")
		a.mu.Lock()
		left = a.left
		a.mu.Unlock()
		if left == "" {
			t.Error("a removed node that comes back was not told so")
		}
		a.close()
		w.d.mu.Lock()
		defer w.d.mu.Unlock()
		if at, kept := w.d.heard["n1"]; kept {
			t.Errorf("the dispatcher still remembers that it heard the node at %s", at)
		}
	})
}

func TestDeposedLeaderDoesNotRemoveNodes(t *testing.T) {
	inWorld(t, func(w *world) {
		w.store.deposed = true
		a := w.connect("n-joined-under-the-next-leader")
		<-a.ended
		a.locked(func() {
			if a.left != "" {
				t.Errorf("a deposed leader told the node to leave: %q", a.left)
			}
		})
		a.close()
	})
}

func TestAgentsAreToldTheManagers(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		defer a.close()
		w.store.set(func() { w.managers = []protocol.ManagerAddr{{NodeID: "m2", Addr: "192.0.2.2:2377"}} })
		time.Sleep(2 * defaultPeriod)
		a.locked(func() {
			if len(a.managers) != 1 || a.managers[0].NodeID != "m2" {
				t.Errorf("knows managers %v, want the one that joined after the session began", a.managers)
			}
		})
	})
}

// The only manager that the agents know may be demoted as soon as there is another one.
func TestAgentsAreToldOfNewManagersAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		defer a.close()
		w.store.set(func() { w.managers = []protocol.ManagerAddr{{NodeID: "n2", Addr: "192.0.2.2:2377"}} })
		patch := cluster.NodePatch{Role: swarm.NodeRoleManager, RaftID: 2, ManagerAddr: "192.0.2.2:2377"}
		w.commit(cluster.PatchNode("n2", patch))
		time.Sleep(time.Millisecond)
		a.locked(func() {
			if len(a.managers) != 1 || a.managers[0].NodeID != "n2" {
				t.Errorf("the agent knows managers %v, want the new one", a.managers)
			}
		})
	})
}

func TestHeartbeatPeriodCanChange(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		a.locked(func() {
			if a.period != defaultPeriod/heartbeatsPerPeriod {
				t.Errorf("period %v without a setting, want %v", a.period, defaultPeriod/heartbeatsPerPeriod)
			}
		})
		for _, c := range []struct{ set, want time.Duration }{
			{8 * time.Second, 2 * time.Second},
			{1, minPeriod / heartbeatsPerPeriod},
			{8 * time.Second, 2 * time.Second},
		} {
			w.commitCluster(func(cl *cluster.Cluster) { cl.Spec.Dispatcher.HeartbeatPeriod = c.set })
			a.locked(func() {
				if a.period != c.want {
					t.Errorf("asked to beat every %v with a period of %v, want %v", a.period, c.set, c.want)
				}
			})
		}
		a.close()
		time.Sleep(20 * time.Second)
		if got := w.store.Snapshot().Node("n1").Status.State; got != swarm.NodeStateReady {
			t.Errorf("node is %s after 20 s of silence with a period of 8 s", got)
		}
		time.Sleep(6 * time.Second)
		if got := w.store.Snapshot().Node("n1").Status.State; got != swarm.NodeStateDown {
			t.Errorf("node is %s after 26 s of silence with a period of 8 s", got)
		}
	})
}

func TestTooLargeMessageEndsSession(t *testing.T) {
	inWorld(t, func(w *world) {
		w.d.maxMessage = 1 << 10
		a := w.connect("n1")
		a.send(protocol.FromAgent{Hello: &protocol.Hello{Version: strings.Repeat("x", w.d.maxMessage+1)}})
		<-a.ended
		a.close()
	})
}

// The term must end at once, also while a connection has not sent its hello.
func TestSilentConnectionDoesNotDelayStop(t *testing.T) {
	inWorld(t, func(w *world) {
		server, client := net.Pipe()
		req := httptest.NewRequest(http.MethodGet, protocol.PathSession, nil)
		go w.d.ServeSession(pipeWriter{httptest.NewRecorder(), server}, req, "n1", "192.0.2.9")
		_, _ = client.Read(make([]byte, 1024))
		before := time.Now()
		w.t.Cleanup(func() {
			if took := time.Since(before); took > time.Second {
				t.Errorf("the dispatcher took %v to stop", took)
			}
		})
	})
}

// A node that belongs to a later recovery of the cluster gets no session. It is not told to leave, because its claim
// may be wrong.
func TestNodeOfLaterRecoveryIsRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		w.commitCluster(func(c *cluster.Cluster) { c.Epoch = 7 })
		w.epoch = 8
		a := w.connect("n1")
		<-a.ended
		a.locked(func() {
			if a.left != "" || a.seq != 0 {
				t.Errorf("told to leave (%q) or to route by mesh %d", a.left, a.seq)
			}
		})
		a.close()
		if got := w.store.Snapshot().Node("n1").Status.State; got != swarm.NodeStateUnknown {
			t.Errorf("the node is %s", got)
		}
		for _, epoch := range []uint64{0, 7} { // before it has heard of the recovery, and after
			w.epoch = epoch
			a := w.connect("n2")
			if !w.d.NodeConnected("n2") {
				t.Errorf("a node that has seen epoch %d has no session", epoch)
			}
			a.close()
		}
	})
}
