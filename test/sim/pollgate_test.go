package sim

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/releases"
)

const (
	// pollLatency is how late a command may learn of a change.
	pollLatency = 500 * time.Millisecond
	// idlePollLatency is how long a poll takes while nothing changes.
	idlePollLatency = 4 * time.Second
)

// pollGate delays the polls of a waiting command that would tell it nothing new. Ten polls a second would take many
// times the CPU time of the cluster. Writes and the probes of domains are not delayed.
type pollGate struct{ last atomic.Pointer[poll] }

// poll is a request for the results of rollouts, and the state at that time.
type poll struct {
	query url.Values
	state string
}

func (g *pollGate) pass(h *host, req *http.Request) {
	if strings.HasSuffix(req.URL.Path, api.Rollouts.Path()) {
		g.last.Store(&poll{req.URL.Query(), rolloutState(h, req.URL.Query())})
	}
	last, beginsPoll := g.last.Load(), strings.Contains(req.URL.RawQuery, "_up-to-date")
	if last == nil || !beginsPoll {
		return
	}
	for began := time.Now(); time.Since(began) < idlePollLatency && rolloutState(h, last.query) == last.state; {
		if pause(req.Context(), pollLatency) != nil {
			return
		}
	}
}

// rolloutState changes with a manager's data, and with the results, which also depend on the time.
func rolloutState(h *host, query url.Values) string {
	p := h.managerProcess()
	if p == nil {
		return ""
	}
	since, _ := time.Parse(time.RFC3339Nano, query.Get("since")) // the manager reports an error
	snap, options := p.store.Snapshot(), outcome.Options{Since: since, Rollback: query.Get("rollback") == "true"}
	options.Confirmed = p.manager.Confirmed()
	state := fmt.Sprint(snap.Index())
	for _, id := range query["service"] {
		if svc := snap.Service(id); svc != nil {
			state += fmt.Sprint(releases.Evaluate(snap, svc, options, time.Now()))
		}
	}
	return state
}
