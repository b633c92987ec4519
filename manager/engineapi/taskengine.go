package engineapi

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/manager/dispatcher"
)

// taskEngine handles /miniswarm/tasks/{id}/engine/...: the part of the Engine API that is about a task's container, on
// any node. Docker's own client uses it to run commands (exec) and to copy files. The leader reaches the node through a
// stream that the node opens. Other managers forward the request to the leader.
//
// The body may be a large file and is not kept. A request with a body is therefore not retried when the leader changes,
// as [forwarder.onLeader] would do.
func (s *Server) taskEngine(w http.ResponseWriter, r *http.Request) error {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		s.forwarder.onLeaderWithoutLimit(s.taskEngineOnLeader).ServeHTTP(w, r)
		return nil
	}
	c, err := s.forwarder.control(r)
	if err != nil {
		return err
	}
	self, id, addr, err := s.forwarder.awaitLeader(time.Now(), c, r)
	switch {
	case err != nil:
		return err
	case self:
		return s.taskEngineOnLeader(c, w, r)
	}
	if err = s.forwarder.forward(c, id, addr, w, httpapi.FullDuplex(w, r)); mayRetry(err) {
		return apierror.Unavailable("the leader changed or is unreachable; try again")
	}
	return err
}

func (s *Server) taskEngineOnLeader(c Manager, w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), managerTimeout)
	snap, err := c.Read(ctx)
	cancel()
	if err != nil {
		return err
	}
	t, err := objects.FindTask(snap, r.PathValue("id"))
	if err == nil {
		err = admitExec(snap, t, r)
	}
	switch {
	case err != nil:
		return err
	case t.NodeID == "":
		return apierror.Conflict("task %s has no node yet: it is %s; "+
			"see 'miniswarm task explain %[1]s'", t.ID, t.Status.State)
	}
	node := snap.NodeName(t.NodeID)
	if n := snap.Node(t.NodeID); n != nil && n.Status.State == swarm.NodeStateDown {
		return apierror.Unavailable(
			"node %s of task %s is down; run 'miniswarm doctor' there, or choose a task on another node", node, t.ID)
	}
	if t.OneOff != nil && strings.HasSuffix(r.URL.Path, "/attach") { // the client also follows the task's status
		r = r.WithContext(dispatcher.WithLastingStreams(r.Context()))
	}
	proxy := s.nodeProxy(c, t.NodeID, fmt.Sprintf("cannot reach task %s on node %s", t.ID, node))
	proxy.FlushInterval = -1 // the output of a command must not wait for a full buffer
	proxy.Rewrite = func(p *httputil.ProxyRequest) {
		p.SetURL(&url.URL{Scheme: "http", Host: t.NodeID})
		p.Out.URL.Path, p.Out.URL.RawPath = "/tasks/"+t.ID+"/"+r.PathValue("rest"), ""
		p.Out.URL.RawQuery = p.In.URL.RawQuery
		p.Out.Header.Del(headerForwarded)
	}
	proxy.ServeHTTP(w, httpapi.FullDuplex(w, r)) // the node may respond before it has read the whole body
	return nil
}
