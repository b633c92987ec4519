package engineapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
)

// statusPaths report the daemon's status, so they are served while it starts.
var statusPaths = []string{"/_ping", "/version", "/healthz", "/readyz", "/metrics", api.Doctor.Path()}

// startupTimeout is the time limit of requests in Docker, which opens its socket only after its start.
const startupTimeout = 20 * time.Second

// awaitStartup holds requests while the daemon loads its cluster state from disk. Until then, a manager would respond
// that it is not a manager.
func (s *Server) awaitStartup(next http.Handler) http.Handler {
	starting := func() bool { return s.cfg.Local.Info().LocalNodeState == swarm.LocalNodeStatePending }
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !slices.Contains(statusPaths, r.URL.Path) && starting() {
			ctx, cancel := context.WithTimeout(r.Context(), startupTimeout)
			for starting() && ctx.Err() == nil {
				time.Sleep(leaderPoll)
			}
			cancel()
		}
		next.ServeHTTP(w, r)
	})
}
