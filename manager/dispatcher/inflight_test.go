package dispatcher

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestLargeUpdatesTakeTurns(t *testing.T) {
	answer := func(err string) func(*fakeAgent) {
		return func(a *fakeAgent) {
			a.locked(func() { a.send(protocol.FromAgent{MeshAck: &protocol.MeshAck{Seq: a.seq, Err: err}}) })
		}
	}
	for name, endTurn := range map[string]func(*fakeAgent){
		"acknowledgement": answer(""),
		"failure":         answer("no memory"),
		"end of session":  (*fakeAgent).close,
		"timeout":         func(*fakeAgent) { time.Sleep(time.Millisecond) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				const room = 2*largeUpdate - 1 // for one update
				w.d.inFlight.TryAcquire(maxInFlight - room)
				first, second := w.connect("n1"), w.connect("n2")
				first.locked(func() { first.acks = false })
				second.locked(func() { second.acks = false })
				w.run(strings.Repeat("x", largeUpdate), "n1")
				time.Sleep(inFlightTimeout - time.Millisecond)
				if first.routes() == "" {
					first, second = second, first
				}
				if first.routes() == "" || second.routes() != "" {
					t.Error("want the update on exactly one node")
				}
				second.locked(func() {
					if second.acks = true; second.responses != 3 {
						t.Errorf("%d of 3 heartbeats of the waiting node were answered", second.responses)
					}
				})
				endTurn(first)
				if synctest.Wait(); second.routes() == "" {
					t.Error("the second node still waits")
				}
				if !w.d.inFlight.TryAcquire(room) {
					t.Error("an update still counts")
				}
				w.run("small", "n1")
				if synctest.Wait(); !strings.Contains(second.routes(), "small") {
					t.Error("a small update waits")
				}
			})
		})
	}
}
