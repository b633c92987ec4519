// Package eventstream serves "docker events". [MessageFor] converts a committed change of the cluster to an event,
// [Hub.Publish] sends it to all open streams, and [Hub.Serve] merges those events with the local engine's.
package eventstream

import (
	"sync"

	"github.com/docker/docker/api/types/events"

	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
)

const (
	// maxPastEvents is how many past events are kept for requests with since, as in Docker.
	maxPastEvents = 256
	// maxReaderLag is how many events a reader may lag behind. Then its stream ends, so that the client notices that
	// events are missing.
	maxReaderLag = 1024
)

// Hub keeps the latest events of the cluster and sends new events to its readers.
type Hub struct {
	engine *localengine.Engine

	mu      sync.Mutex
	past    []events.Message             // guarded by mu; the latest, oldest first
	readers map[chan events.Message]bool // guarded by mu
}

// NewHub returns a Hub whose streams also have the events of engine.
func NewHub(engine *localengine.Engine) *Hub {
	return &Hub{engine: engine, readers: map[chan events.Message]bool{}}
}

// Publish sends an event to all readers. It closes the channel of a reader that lags.
func (h *Hub) Publish(m events.Message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.past) == maxPastEvents {
		h.past = append(h.past[:0], h.past[1:]...)
	}
	h.past = append(h.past, m)
	for ch := range h.readers {
		select {
		case ch <- m:
		default:
			delete(h.readers, ch)
			close(ch)
		}
	}
}

// subscribe returns the past events and a channel for new ones, which is closed if its reader lags. stop ends the
// subscription.
func (h *Hub) subscribe() (past []events.Message, next <-chan events.Message, stop func()) {
	ch := make(chan events.Message, maxReaderLag)
	h.mu.Lock()
	defer h.mu.Unlock()
	past = append(past, h.past...)
	h.readers[ch] = true
	return past, ch, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.readers, ch)
	}
}
