package docker

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// announcements is how often a running container's addresses are announced, a second apart. A packet may get lost, and
// a node that is new on a network may not reach its peers yet.
const announcements = 3

// announce tells the overlay networks where the container's addresses are. They may have been inherited from a task on
// another node, to which the peers would keep sending. Engines before 28 announce nothing themselves.
func (c *Controller) announce() {
	var addrs []netip.Addr
	for _, a := range c.task.NetworksAttachments {
		if addr := bridges.AddressOf(a); addr.IsValid() && !a.Network.Spec.Ingress {
			addrs = append(addrs, addr)
		}
	}
	st, _ := c.Status()
	if c.rt.Announce == nil || st.PID == 0 || len(addrs) == 0 {
		return
	}
	if err := c.rt.Announce(st.ContainerID, st.PID, addrs); err != nil {
		c.log.Debug("cannot announce container's addresses", "err", err,
			"effect", "peers find the container when their neighbor entries expire; no action is needed")
	}
}

// repeatAnnouncement announces in the background. Call stop afterwards.
func (c *Controller) repeatAnnouncement(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for range announcements {
			c.announce()
			if !retry.Sleep(ctx, time.Second) {
				return
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}
