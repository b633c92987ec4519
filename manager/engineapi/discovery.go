package engineapi

import (
	"net/http"

	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
)

// Discovery returns the handler of the read-only API socket for service discovery, which containers labeled
// miniswarm.socket=discover get in place of the daemon's own. Every request runs with the fixed permissions
// grants.Discovery, which the gate (gate.go) enforces as for a read-only key.
func (s *Server) Discovery() http.Handler {
	next := s.auditLog.Handler(gate{s}.authorize(s.socket, s.awaitStartup(s.socket)))
	return s.engine.WithHeaders(s.recoverPanics(apiversion.Strip(http.HandlerFunc(
		func(w http.ResponseWriter, r *http.Request) {
			r = r.WithContext(caller.With(r.Context(), caller.Caller{Grant: grants.Discovery}))
			r.Header.Del(headerForwarded)
			next.ServeHTTP(w, r)
		}))))
}
