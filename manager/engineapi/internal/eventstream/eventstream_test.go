package eventstream

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/goleak"

	"github.com/miniswarm/miniswarm/cluster"
)

// The engine needs a moment for its past events. The cluster's past events wait for them, but not for long.
func TestPastEventsOfBothSourcesAreInOrder(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		delay time.Duration
		want  string
	}{
		{pastDelay / 2, "web264 x web265"},
		{pastDelay * 2, "web264 web265 x"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out bytes.Buffer
			m := &eventMerger{w: &out, flush: func() error { return nil }}
			for _, second := range []int64{264, 265} {
				m.past = append(m.past, events.Message{TimeNano: second * 1e9,
					Actor: events.Actor{ID: fmt.Sprintf("web%d", second)}})
			}
			fromEngine, engine := io.Pipe()
			go func() {
				time.Sleep(c.delay)
				_, _ = io.WriteString(engine, `{"Actor":{"ID":"x"},"timeNano":264500000000}`+"\n")
				engine.Close()
			}()
			ctx, cancel := context.WithCancel(t.Context())
			m.run(ctx, cancel, fromEngine, nil)
			var ids []string
			for dec := json.NewDecoder(&out); dec.More(); {
				var ev events.Message
				if err := dec.Decode(&ev); err != nil {
					t.Fatal(err)
				}
				ids = append(ids, ev.Actor.ID)
			}
			if got := strings.Join(ids, " "); got != c.want {
				t.Errorf("with the engine's event after %s: %s, want %s", c.delay, got, c.want)
			}
		})
	}
}

func TestLaggingEventReaderIsClosed(t *testing.T) {
	t.Parallel()
	h := NewHub(nil)
	_, slow, stop := h.subscribe()
	defer stop()
	for range maxReaderLag + 1 {
		h.Publish(events.Message{})
	}
	n := 0
	for range slow {
		n++
	}
	if n != maxReaderLag || len(h.readers) != 0 {
		t.Errorf("%d events, %d readers", n, len(h.readers))
	}
}

func TestEventTimes(t *testing.T) {
	t.Parallel()
	now := time.Unix(99, 5)
	n := &cluster.Node{Node: swarm.Node{ID: "node1"}}
	n.CreatedAt, n.UpdatedAt = time.Unix(10, 0), time.Unix(20, 7)
	for _, c := range []struct {
		ev   cluster.Event
		want time.Time
	}{
		{cluster.Event{Action: cluster.Create, New: n}, n.CreatedAt},
		{cluster.Event{Action: cluster.Update, Old: n, New: n}, n.UpdatedAt},
		{cluster.Event{Action: cluster.Remove, Old: n}, now},
	} {
		m, ok := MessageFor(&c.ev, now)
		if !ok || m.Time != c.want.Unix() || m.TimeNano != c.want.UnixNano() || m.Scope != "swarm" ||
			m.Actor.ID != "node1" {
			t.Errorf("%v: %+v", c.ev.Action, m)
		}
	}
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
