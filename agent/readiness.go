package agent

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// A service's baseline records the ports on which its last good version listened, and how its domains responded. This
// file serves the leader's probes of running replicas, from which the baseline is made. It also passes the resulting
// readiness criteria to each new task's controller, and shows in the task's status why it is not ready yet.

// serveProbe probes a replica's ports and domains for the leader.
func serveProbe(runnerOf func(taskID string) *runner) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		var list []protocol.Expectation
		c := runnerOf(req.PathValue("task")).container()
		if err := json.NewDecoder(req.Body).Decode(&list); err != nil || c == nil {
			http.Error(w, "the request is invalid, or the task has no container", http.StatusBadRequest)
			return
		}
		limit, err := time.ParseDuration(req.URL.Query().Get("limit"))
		if err != nil {
			limit = outcome.SlowestPage
		}
		ctx, cancel := context.WithTimeout(req.Context(), limit)
		defer cancel()
		_ = json.NewEncoder(w).Encode(c.Probe(ctx, list)) // the leader asks another replica
	}
}

// serveExposed returns the exposed ports on which a replica without published ports and domains listens.
func serveExposed(runnerOf func(taskID string) *runner) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		var exposed []protocol.Expectation
		r := runnerOf(req.PathValue("task"))
		if c := r.container(); c != nil {
			_, st := r.current()
			exposed = c.Exposed(st.State == swarm.TaskStateRunning)
		}
		_ = json.NewEncoder(w).Encode(exposed) // the leader asks another replica
	}
}

// container returns the controller of the task's container, nil if there is none. r may be nil.
func (r *runner) container() (c *docker.Controller) {
	if r != nil {
		c, _ = r.ctl.(*docker.Controller)
	}
	return c
}

// readiness returns the readiness criteria that the leader has sent for the task, or nil.
func (r *runner) readiness() *protocol.Readiness {
	if c := r.container(); c != nil {
		if now, known := c.Readiness.Get(); known {
			return &now
		}
	}
	return nil
}

// setReadiness applies the task's readiness criteria from the leader's assignments, and reports whether it did. If
// complete assignments have no criteria for a task that awaits them, none will come, so the task stops waiting.
func (r *runner) setReadiness(a *protocol.Assignments, taskID string) bool {
	next, said := a.Readiness[taskID]
	before := r.readiness()
	awaitsLeader := before != nil && before.Pending
	if a.Complete && awaitsLeader {
		said = true
	}
	c := r.container()
	if said && c != nil {
		c.Readiness.Set(next)
	}
	return said && c != nil
}

// showProblem sets the task's status error to the reason why its container is not ready; "" clears it. A starting task
// on a network other than ingress also reports its process, which adds the task to the DNS records of tasks.NAME for
// peer discovery; see [outcome.Held].
func (r *runner) showProblem(text string) {
	t, _ := r.current()
	named := slices.ContainsFunc(t.NetworksAttachments, func(a swarm.NetworkAttachment) bool {
		return !a.Network.Spec.Ingress
	})
	shows := func(st swarm.TaskStatus) bool {
		unlisted := named && st.State == swarm.TaskStateStarting && !outcome.Held(&swarm.Task{Status: st})
		isOutdated := st.Err != text || unlisted
		return isOutdated && !cluster.Terminal(st.State) && !protocol.Unhealthy(st)
	}
	if _, st := r.current(); shows(st) {
		r.update(func(st *swarm.TaskStatus) {
			if shows(*st) {
				st.Err = text
			}
		})
	}
}

// dialInside is [docker.DialInside] for [docker.Runtime].
func dialInside(ctx context.Context, containerID string, pid int, port uint16) (net.Conn, error) {
	conn, err := docker.DialInside(ctx, containerID, pid, port)
	if err != nil {
		return nil, err
	}
	return conn, nil
}
