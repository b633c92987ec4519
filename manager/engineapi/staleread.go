package engineapi

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/transfer/volumetransfer"
)

// HeaderStale with the value "true" asks for the state of the manager that gets the request, without the leader. The
// query parameter stale=true does the same. In the response the header says how old that state may be: "index=N, age=S"
// has the log index, and for how many seconds the manager has known no leader ("unknown" if it has not known one since
// its start).
const HeaderStale = api.StaleHeader

// wantsStale reports whether the request accepts a state that may be out of date. Only requests that read can do so.
func wantsStale(r *http.Request) bool {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false
	}
	for _, v := range []string{r.URL.Query().Get("stale"), r.Header.Get(HeaderStale)} {
		if yes, _ := strconv.ParseBool(v); yes {
			return true
		}
	}
	return false
}

// withStaleReads returns a Manager that reads this manager's own state, and says in the response's header how old the
// state may be.
func withStaleReads(c Manager, w http.ResponseWriter) Manager {
	snap, age, known := c.Stale()
	text := "unknown"
	if known {
		text = strconv.FormatFloat(age.Round(time.Millisecond).Seconds(), 'f', -1, 64)
	}
	w.Header().Set(HeaderStale, fmt.Sprintf("index=%d, age=%s", snap.Index(), text))
	return staleControl{c, snap}
}

// staleControl always reads the same snapshot.
type staleControl struct {
	Manager
	snap *cluster.Snapshot
}

// Read implements Manager.
func (c staleControl) Read(context.Context) (*cluster.Snapshot, error) { return c.snap, nil }

// Transfers implements Manager. Only the leader knows how far a transfer is.
func (staleControl) Transfers() *volumetransfer.Coordinator { return nil }

// Reachability implements Manager. Only the leader knows which managers are unreachable: the others hear from the
// leader alone.
func (c staleControl) Reachability(nodeID string) swarm.Reachability {
	r := c.Manager.Reachability(nodeID)
	if self, _, _ := c.Leader(); !self && r == swarm.ReachabilityUnreachable {
		r = swarm.ReachabilityUnknown
	}
	return r
}
