package agent

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// showListensUnhealthy reports that a starting container listens on a port but is not healthy yet. The leader can then
// tell a slow start from a member of a replicated store, such as etcd, that may be waiting for its peers. It uses the
// status message, because the error and the cause describe the health check.
func (r *runner) showListensUnhealthy() {
	r.update(func(st *swarm.TaskStatus) {
		if st.State == swarm.TaskStateStarting {
			st.Message, r.listened = statuscode.ListensUnhealthy.Text(), true
		}
	})
}

// awaitsHealth reports whether the status of a starting task is about the wait for its health check. r.mu is held.
func (r *runner) awaitsHealth(c *docker.Controller, st swarm.TaskStatus) bool {
	if st.Err == "" {
		return r.listened
	}
	return c.ShowsHealth(st.Err)
}
