package docker

import (
	"context"
	"net/netip"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// forgetClosed removes the closed connections to a running container from conntrack. After a failure the engine
// removes them.
func (c *Controller) forgetClosed(ctx context.Context) {
	var addrs []netip.Addr
	for _, a := range c.task.NetworksAttachments {
		for _, addr := range []netip.Addr{bridges.AddressOf(a), dualstack.Of(&a.Network).To6(bridges.AddressOf(a))} {
			if addr.IsValid() {
				addrs = append(addrs, addr)
			}
		}
	}
	if st, _ := c.Status(); c.rt.ForgetClosed == nil || st.PID == 0 || len(addrs) == 0 {
		return
	}
	if err := c.rt.ForgetClosed(ctx, addrs); err != nil {
		c.log.Debug("cannot clear container's conntrack entries early", "err", err,
			"effect", "Docker Engine clears them when the container has stopped; no action is needed")
	}
}
