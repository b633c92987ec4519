package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// faultyConnection adds faults to the writes of a command, which faults at random times would rarely hit. It also
// records what the checks need.
type faultyConnection struct {
	connection
	crashes *sync.WaitGroup
	// killed is set once the command has got SIGKILL, and so sends nothing.
	killed atomic.Bool
	// atLastWrite is the cluster when the command sent its last write, the report that ends its release. Afterwards the
	// stack may be another command's.
	atLastWrite atomic.Pointer[cluster.Snapshot]
	// target is the release that the leader has chosen for a rollback.
	target atomic.Pointer[cluster.Release]

	mu     sync.Mutex
	random *rand.Rand // guarded by mu; nil: no faults
}

func (s *stackRun) connect(h *host) *faultyConnection {
	return &faultyConnection{connection: connection{h: h}, crashes: &s.crashes}
}

func (c *faultyConnection) oneIn(n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.random != nil && c.random.IntN(n) == 0
}

func (c *faultyConnection) RoundTrip(req *http.Request) (*http.Response, error) {
	w := c.h.w
	switch {
	case c.killed.Load():
		return nil, errRefused
	case req.Method == http.MethodGet:
		return c.connection.RoundTrip(req)
	case w.bugs.lostRemovals && req.Method == http.MethodDelete:
		return responseTo(req, httptest.NewRecorder()), nil
	case c.oneIn(10): // lets another command in between
		_ = pause(req.Context(), 2*time.Second)
	}
	before := w.newestSnapshot()
	c.atLastWrite.Store(before)
	resp, err := c.connection.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if leader := w.leader(); c.oneIn(40) && leader != nil {
		crash := []fault{{kind: kill, host: leader.h, lasts: 3 * time.Second}}
		c.crashes.Go(func() { w.injectFaults(context.WithoutCancel(req.Context()), crash) })
	}
	if c.oneIn(40) {
		w.trace("the response to %s %s is lost", req.Method, req.URL.Path)
		return nil, errReset
	}
	if strings.HasSuffix(req.URL.Path, api.RollBackStack.Path(stackName)) {
		c.recordTarget(resp, before)
	}
	return resp, nil
}

func (c *faultyConnection) recordTarget(resp *http.Response, before *cluster.Snapshot) {
	body, _ := io.ReadAll(resp.Body) // it is in memory
	resp.Body = io.NopCloser(bytes.NewReader(body))
	var response api.RollbackResponse
	_ = json.Unmarshal(body, &response) // the command reports an error
	for _, snap := range []*cluster.Snapshot{before, c.h.w.newestSnapshot()} {
		if r, ok := snap.Object(cluster.KindRelease, response.To.ID).(*cluster.Release); ok {
			c.target.Store(r)
		}
	}
}

// newestSnapshot returns the latest state that any manager has had, also while none leads or runs.
func (w *world) newestSnapshot() *cluster.Snapshot {
	w.mu.Lock()
	stores := w.stores
	w.mu.Unlock()
	newest := stores[0].Snapshot()
	for _, store := range stores {
		if snap := store.Snapshot(); snap.Index() > newest.Index() {
			newest = snap
		}
	}
	return newest
}
