package engineapi

import (
	"net/http"
	"testing"
	"time"
)

type droppedPool struct {
	http.RoundTripper
	dropped bool
}

func (p *droppedPool) CloseIdleConnections() { p.dropped = true }

func TestAChangeAfterAPauseGetsANewConnection(t *testing.T) {
	var s staleConnections
	now := time.Unix(1000, 0)
	for i, step := range []struct {
		after   time.Duration
		method  string
		dropped bool
	}{
		{0, http.MethodPost, true},
		{time.Millisecond, http.MethodPost, false},
		{time.Minute, http.MethodGet, false},
		{time.Millisecond, http.MethodDelete, true}, // the read has tried only one of the connections
	} {
		var pool droppedPool
		now = now.Add(step.after)
		if s.dropBefore(step.method, &pool, now); pool.dropped != step.dropped {
			t.Errorf("step %d: dropped is %t", i, pool.dropped)
		}
	}
}
