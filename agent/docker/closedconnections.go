package docker

import (
	"context"
	"net/netip"
	"time"

	"github.com/miniswarm/miniswarm/internal/dualstack"
)

// forgetLimit is how long a stop waits for forgetClosed. A busy node tracks many connections.
const forgetLimit = 2 * time.Second

// forgetClosed removes the closed connections to a running container from conntrack. After a failure the engine
// removes them.
func (c *Controller) forgetClosed(ctx context.Context) {
	var addrs []netip.Addr
	for _, a := range c.task.NetworksAttachments {
		for _, addr := range []netip.Addr{addressOf(a), dualstack.Of(&a.Network).To6(addressOf(a))} {
			if addr.IsValid() {
				addrs = append(addrs, addr)
			}
		}
	}
	if st, _ := c.Status(); c.rt.ForgetClosed == nil || st.PID == 0 || len(addrs) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, forgetLimit)
	defer cancel()
	if err := c.rt.ForgetClosed(ctx, addrs); err != nil {
		c.log.Debug("closed connections stay in conntrack", "err", err)
	}
}
