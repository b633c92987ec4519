package dispatcher

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

func TestSamplesStayOutOfTheStoreAndBadOnesEndNoSession(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		time.Sleep(time.Second)
		index, good := w.store.Snapshot().Index(), usage.Report{Node: usage.Node{CPUs: usage.Known(2)}}.Encode()
		for _, data := range [][]byte{nil, good[:5], append(good, make([]byte, 45*(maxSamplesSize/45+1))...), good} {
			a.send(protocol.FromAgent{Usage: &protocol.Usage{Samples: data}})
			time.Sleep(400 * time.Millisecond)
		}
		w.d.Usage(func(h *usage.History) {
			if got := h.Node("n1", h.Began()); len(got) != 1 || got[0].Use.CPUs != usage.Known(2) {
				t.Errorf("got %+v", got)
			}
		})
		if !w.d.NodeConnected("n1") || w.store.Snapshot().Index() != index {
			t.Error("the session has ended, or the store has changed")
		}
	})
}
