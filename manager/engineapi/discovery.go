package engineapi

import (
	"net/http"

	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
)

// Discovery returns the handler of the socket that containers with miniswarm.socket=discover get.
func (s *Server) Discovery() http.Handler {
	next := s.auditLog.Handler(gate{s}.authorize(s.socket, s.awaitStartup(s.socket)))
	return s.engine.WithHeaders(s.recoverPanics(apiversion.Strip(http.HandlerFunc(
		func(w http.ResponseWriter, r *http.Request) {
			r = r.WithContext(caller.With(r.Context(), caller.Caller{Grant: grants.Discovery}))
			r.Header.Del(headerForwarded)
			next.ServeHTTP(w, r)
		}))))
}
