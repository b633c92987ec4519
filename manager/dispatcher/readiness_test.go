package dispatcher

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// The old replica of a backend is on n1, and the new one on n2.
func TestAnUpdateBesideAnEarlierVersionIsNotedAsUnchecked(t *testing.T) {
	checksNothing := protocol.Hello{DataPlane: true}
	checksPorts := protocol.Hello{DataPlane: true, Readiness: true}
	checksAll := protocol.Hello{DataPlane: true, Readiness: true, ExposedReadiness: true}
	for i, c := range []struct {
		n1, n2    protocol.Hello
		unchecked bool
	}{
		{checksAll, checksAll, false}, {checksNothing, checksAll, true},
		{checksAll, checksNothing, true}, {checksAll, checksPorts, true},
	} {
		inWorld(t, func(w *world) {
			w.back(swarm.ResolutionModeVIP)
			a, b := w.connectWithHello("n1", c.n1), w.connectWithHello("n2", c.n2)
			defer a.close()
			defer b.close()
			w.assignBack("old", "n1", "10.0.1.5")
			a.report("old", swarm.TaskStateRunning)
			svc, next := *w.store.Snapshot().Service(backService), *w.task("old")
			svc.SpecVersion.Index, svc.UpdateStatus = 9, &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
			next.ID, next.NodeID, next.Replaces, next.SpecVersion = "new", "n2", "old", svc.SpecVersion
			next.Status.State = swarm.TaskStateAssigned
			w.commit(cluster.UpdateOf(&svc), cluster.CreateOf(&next))
			time.Sleep(time.Second)
			if id := a.requested(); id != "" {
				conn, in, _ := w.open("n1", id)
				defer conn.Close()
				if req, err := http.ReadRequest(in); err == nil {
					_, _ = io.Copy(io.Discard, req.Body)
					fmt.Fprint(conn, "HTTP/1.1 200 OK\r\n\r\n",
						`[{"Target": {"Port": 9000}, "Response": 1, "Exposed": true}]`)
				}
				time.Sleep(time.Second)
			}
			if w.d.Unchecked("new") != c.unchecked || w.d.Unchecked("old") {
				t.Errorf("row %d: the new task: %t, the old one: %t", i, w.d.Unchecked("new"), w.d.Unchecked("old"))
			}
			w.commit(cluster.RemoveOf(w.task("new")))
			if time.Sleep(time.Second); w.d.Unchecked("new") {
				t.Error("a removed task is remembered")
			}
		})
	}
}
