package engineapi

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// nodePages are the node health endpoints and diagnostics, called pages here, that a manager serves for any node.
var nodePages = map[string]bool{"metrics": true, "healthz": true, "readyz": true, "doctor": true}

// addNodePages adds the pages about nodes. Docker's API has none of these paths.
func (s *Server) addNodePages() {
	if s.cfg.About == nil {
		return
	}
	for _, page := range []string{"/metrics", "/healthz", "/readyz"} {
		s.socket.Handle("GET "+page, s.cfg.About)
	}
	s.socket.Handle(string(api.Doctor), http.StripPrefix(api.Prefix, s.cfg.About))
	s.socket.Handle(string(api.DoctorNetwork), http.StripPrefix(api.Prefix, s.cfg.About))
	clusterDoctor := func(_ Manager, w http.ResponseWriter, r *http.Request) error {
		http.StripPrefix(api.Prefix, s.cfg.About).ServeHTTP(w, r)
		return nil
	}
	s.handleBoth(api.DoctorCluster, s.forwarder.onLeaderWithoutLimit(clusterDoctor))
	s.handleBoth(api.Problems, s.forwarder.onLeaderWithoutLimit(clusterDoctor))
	s.handleBoth(api.Versions, s.forwarder.onLeader(clusterDoctor))
	s.swarm.Handle(string(api.NodePage), s.forwarder.onLeaderWithoutLimit(s.remotePage))
	s.socket.Handle(string(api.NodePage), handler(s.nodePage))
}

// nodePage shows a page of any node. For the pages of this node no leader is needed.
func (s *Server) nodePage(w http.ResponseWriter, r *http.Request) error {
	page := r.PathValue("page")
	if id := s.cfg.Local.Info().NodeID; id == "" || id != r.PathValue("id") || !nodePages[page] {
		s.forwarder.onLeaderWithoutLimit(s.remotePage).ServeHTTP(w, r)
		return nil
	}
	http.StripPrefix(api.NodePage.Path(r.PathValue("id")), s.cfg.About).ServeHTTP(w, r)
	return nil
}

// remotePage shows a page of another node. The leader reaches the node through a stream that the node opens, because
// workers have no open port.
func (s *Server) remotePage(c Manager, w http.ResponseWriter, r *http.Request) error {
	page := r.PathValue("page")
	if !nodePages[page] {
		return notFoundPage(w, r)
	}
	ctx, cancel := context.WithTimeout(r.Context(), managerTimeout)
	snap, n, err := readObject[*cluster.Node](ctx, c, cluster.KindNode, r.PathValue("id"))
	cancel()
	switch {
	case err != nil:
		return err
	case n.Status.State == swarm.NodeStateDown:
		return apierror.Unavailable(
			"node %s is down; start that machine, or run 'miniswarm doctor' on it", snap.NodeName(n.ID))
	}
	proxy := s.nodeProxy(c, n.ID, "cannot reach node "+snap.NodeName(n.ID))
	proxy.Rewrite = func(p *httputil.ProxyRequest) {
		p.SetURL(&url.URL{Scheme: "http", Host: n.ID})
		p.Out.URL.Path, p.Out.URL.RawPath = protocol.PathNode+"/"+page, ""
		p.Out.Header.Del(headerForwarded)
	}
	proxy.ServeHTTP(w, r)
	return nil
}

// nodeProxy returns a proxy to a node's agent, without Rewrite. Errors begin with operation.
func (s *Server) nodeProxy(c Manager, nodeID, operation string) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Transport: &http.Transport{
			DisableKeepAlives: true, DisableCompression: true, // no stream outlives its request
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return c.Dial(ctx, nodeID) },
		},
		ErrorLog: slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelDebug),
		ModifyResponse: func(resp *http.Response) error {
			httpapi.CloseAfterResponse(resp.Header, resp.Request)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			httpapi.CloseAfterResponse(w.Header(), r)
			if r.Context().Err() == nil {
				// The operation has the node's name. Its id would read like a second node.
				cause := strings.ReplaceAll(err.Error(), "node "+nodeID, "the node")
				httpapi.WriteError(w, apierror.Unavailable(
					"%s: %s; try again, and if this repeats, run 'miniswarm doctor'", operation, cause))
			}
		},
	}
}
