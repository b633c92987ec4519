package dispatcher

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// The service does not change here, so only its tasks can make the leader tell the node again.
func TestAReplicaIsSparedWhileNoOtherRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		w.back(swarm.ResolutionModeVIP)
		a := w.connectWithHello("n1", protocol.Hello{DataPlane: true, Readiness: true})
		defer a.close()
		expect := func(when string, want bool) {
			a.locked(func() {
				if got := a.readiness["new"].Spared; got != want {
					t.Errorf("%s, the node is told that the replica is spared: %t", when, got)
				}
			})
		}
		w.assignBack("old", "n1", "10.0.1.5")
		a.report("old", swarm.TaskStateRunning)
		w.assignBack("new", "n1", "10.0.1.6")
		notReady := swarm.TaskStatus{
			State: swarm.TaskStateStarting, Err: "not ready", ContainerStatus: &swarm.ContainerStatus{PID: 7},
		}
		w.commit(cluster.PatchTask("new", cluster.TaskPatch{Status: &notReady}))
		time.Sleep(time.Second)
		expect("beside another replica", false)

		w.commit(cluster.RemoveOf(w.task("old")))
		time.Sleep(time.Second)
		expect("as the only one", true)
	})
}

// serveObservation responds for a replica on n1 that listens on an exposed port, if the leader asks.
func serveObservation(w *world, requested func() string, port int) {
	served := ""
	for id := requested(); id != "" && id != served; id = requested() {
		conn, in, _ := w.open("n1", id)
		if req, err := http.ReadRequest(in); err == nil {
			_, _ = io.Copy(io.Discard, req.Body)
			body := "[]"
			if req.Method == http.MethodGet {
				body = fmt.Sprintf(`[{"Target": {"Port": %d}, "Response": 1, "Exposed": true}]`, port)
			}
			fmt.Fprint(conn, "HTTP/1.1 200 OK\r\n\r\n", body)
		}
		time.Sleep(100 * time.Millisecond)
		conn.Close()
		served = id
	}
}

func TestAnUpdateIsObservedUntilItsBaselineIsConfirmed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.back(swarm.ResolutionModeVIP)
		a := w.connectWithHello("n1", protocol.Hello{DataPlane: true, Readiness: true, ExposedReadiness: true})
		defer a.close()
		w.assignBack("old", "n1", "10.0.1.5")
		a.report("old", swarm.TaskStateRunning)
		svc := *w.store.Snapshot().Service(backService)
		svc.SpecVersion.Index, svc.UpdateStatus = 9, &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
		svc.Spec.TaskTemplate.ForceUpdate++
		w.commit(cluster.UpdateOf(&svc))
		next := &cluster.Task{SpecVersion: svc.SpecVersion}
		for _, port := range []int{9000, 9001, 9001} {
			go w.d.baselines.observe(w.t.Context(), backService, next)
			time.Sleep(time.Second)
			serveObservation(w, a.requested, port)
			if got := w.d.baselines.of(w.store.Snapshot(), backService); len(got) != 1 || int(got[0].Port) != port {
				w.t.Fatalf("the baseline is %v, want port %d", got, port)
			}
		}
		if _, ok := w.d.baselines.observe(w.t.Context(), backService, next); !ok { // nothing responds now
			w.t.Error("a confirmed baseline is observed again")
		}
	})
}

func TestBaselineFollowsItsService(t *testing.T) {
	inWorld(t, func(w *world) {
		w.back(swarm.ResolutionModeVIP)
		a := w.connectWithHello("n1", protocol.Hello{DataPlane: true, Readiness: true, ExposedReadiness: true})
		defer a.close()
		w.assignBack("t1", "n1", "10.0.1.5")
		a.report("t1", swarm.TaskStateRunning)
		version := w.store.Snapshot().Service(backService).Version
		time.Sleep(5 * time.Second)
		serveObservation(w, a.requested, 9000)
		time.Sleep(time.Second)
		snap := w.store.Snapshot()
		if got := w.d.baselines.of(snap, backService); len(got) != 1 {
			t.Fatalf("the baseline is %v", got)
		}

		time.Sleep(3 * time.Second)
		serveObservation(w, a.requested, 9001)
		time.Sleep(time.Second)
		snap = w.store.Snapshot()
		if got := (&baselines{}).of(snap, backService); len(got) != 1 || got[0].Port != 9001 {
			t.Errorf("the next leader finds %v, want the port that opened later", got)
		}
		if snap.Service(backService).Version != version {
			t.Error("the service's version has changed")
		}

		w.commit(cluster.RemoveOf(w.task("t1")), cluster.RemoveOf(snap.Service(backService)))
		time.Sleep(2 * time.Second)
		if w.store.Snapshot().Baseline(backService) != nil {
			t.Error("the baseline has outlived its service")
		}
	})
}

func TestAVersionKeepsItsBaselineWhileItCanBeRestored(t *testing.T) {
	inWorld(t, func(w *world) {
		w.back(swarm.ResolutionModeVIP)
		a := w.connectWithHello("n1", protocol.Hello{DataPlane: true, Readiness: true, ExposedReadiness: true})
		defer a.close()
		w.assignBack("t1", "n1", "10.0.1.5")
		a.report("t1", swarm.TaskStateRunning)
		stored := func() (ports []uint16) {
			for b := range w.store.Snapshot().Objects(cluster.KindBaseline) {
				ports = append(ports, b.(*cluster.Baseline).Ports[0].Port)
			}
			slices.Sort(ports)
			return ports
		}
		for port := 9001; port <= 9003; port++ {
			svc, task := *w.store.Snapshot().Service(backService), *w.task("t1")
			svc.PreviousSpec, svc.SpecVersion.Index = new(svc.Spec), uint64(port)
			svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: fmt.Sprint("app:", port)}
			task.Spec, task.SpecVersion = svc.Spec.TaskTemplate, svc.SpecVersion
			w.commit(cluster.UpdateOf(&svc), cluster.UpdateOf(&task))
			time.Sleep(4 * time.Second)
			serveObservation(w, a.requested, port)
			time.Sleep(time.Second)
		}
		if got := stored(); !slices.Equal(got, []uint16{9002, 9003}) {
			t.Errorf("the store has baselines with the ports %v, want those of the last two versions", got)
		}

		snap, nextLeader := w.store.Snapshot(), &baselines{}
		svc, task := *snap.Service(backService), *w.task("t1")
		svc.Spec, task.Spec = *svc.PreviousSpec, svc.PreviousSpec.TaskTemplate
		for state, want := range map[swarm.UpdateState]uint16{
			swarm.UpdateStateRollbackStarted: 9002, swarm.UpdateStateUpdating: 9003,
		} {
			svc.UpdateStatus = &swarm.UpdateStatus{State: state}
			if got := nextLeader.forTask(snap, &svc, &task, nextLeader.of(snap, svc.ID)); got[0].Port != want {
				t.Errorf("%s: the next leader expects %v, want port %d", state, got, want)
			}
		}
		if changes := nextLeader.unstored(snap); len(changes) > 0 {
			t.Errorf("the next leader changes the baselines: %v", changes)
		}

		w.commit(cluster.RemoveOf(w.task("t1")), cluster.RemoveOf(snap.Service(backService)))
		if time.Sleep(2 * time.Second); len(stored()) > 0 {
			t.Errorf("baselines outlive their service: %v", stored())
		}
	})
}
