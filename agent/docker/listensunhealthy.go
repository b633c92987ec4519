package docker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
)

// unhealthyListenerPoll is how often the ports of a container are read while it waits for its health check.
const unhealthyListenerPoll = time.Second

// watchUnhealthyListener calls ListensUnhealthy once the container has listened for [members.HealthWait] between start
// and stop. The leader then knows that a member of a replicated store, such as etcd, is not slow, but may be waiting
// for its peers. Both returned functions may be called repeatedly.
func (c *Controller) watchUnhealthyListener(ctx context.Context) (start, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	watch := func() {
		for c.ListensUnhealthy != nil && retry.Sleep(ctx, unhealthyListenerPoll) {
			if c.listensForClients() && retry.Sleep(ctx, members.HealthWait) && c.listensForClients() {
				c.ListensUnhealthy()
				return
			}
		}
	}
	return sync.OnceFunc(func() { wg.Go(watch) }), func() { cancel(); wg.Wait() }
}

// listensForClients reports whether a published or exposed port is open, or any port if there are no such ports. One
// is enough, because a store may open the others only once it has a quorum.
func (c *Controller) listensForClients() bool {
	st, _ := c.Status()
	if c.rt.Listeners == nil || st.PID == 0 {
		return false
	}
	open, _ := c.rt.Listeners(st.PID) // a process that has exited listens on nothing
	declared := append(c.servedPorts(), c.allExposedPorts()...)
	for port := range open {
		if len(declared) == 0 || slices.Contains(declared, port) {
			return true
		}
	}
	return false
}
