package agent

import (
	"net/http"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// Compose creates the new container while the old one has the address, and removes the old one afterwards.
func TestContainersOfOneNodeShareAnAddress(t *testing.T) {
	withWorld(t, func(w *world) {
		t := w.T
		w.manager("a").complete()
		task := w.attaching()
		settle := func() {
			for range 10 {
				w.settle()
			}
		}
		at, err := w.agent.Attach(t.Context(), protocol.AttachRequest{Network: "front", Address: "10.0.1.9"})
		if err != nil {
			t.Fatal(err)
		}
		old := w.createContainer(t, at)
		at.Done()
		settle()
		w.stop()
		w.start()
		settle()

		var asked protocol.AttachRequest
		w.manager("a").set(func() {
			w.manager("a").attach = func(req protocol.AttachRequest) (int, string) {
				if asked = req; req.ID != task().ID {
					return http.StatusInternalServerError, `{"message":"the address is not free"}`
				}
				return http.StatusNoContent, ""
			}
		})
		at, err = w.agent.Attach(t.Context(),
			protocol.AttachRequest{Network: "n1", Address: "10.0.1.9", Names: []string{"next"}})
		if err != nil || at.Network != "front" || !slices.Equal(asked.Names, []string{"next", "mine"}) {
			t.Fatalf("got %+v, %v with the names %q", at, err, asked.Names)
		}
		if err := w.engine.Remove(t.Context(), old); err != nil {
			t.Fatal(err)
		}
		settle()
		next := w.createContainer(t, at)
		at.Done()
		settle()
		if s := w.stateOf(task().ID); s != swarm.TaskStateRunning {
			t.Errorf("with the second container the attachment is %s", s)
		}
		if err := w.engine.Remove(t.Context(), next); err != nil {
			t.Fatal(err)
		}
		settle()
		if s := w.stateOf(task().ID); s != swarm.TaskStateComplete {
			t.Errorf("without containers the attachment is %s", s)
		}
	})
}
