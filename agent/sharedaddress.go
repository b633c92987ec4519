package agent

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// An attachment is the task that reserves an IP address on a cluster network for a standalone container. Containers of
// one node that ask for the same address share its attachment, because 'docker compose up' creates a new container
// before it removes the old one. They are on one bridge, so the engine refuses to run two of them at a time.

// share returns the attachment that has the requested address, or nil if this node has none. Like creationBegins, it
// keeps the attachment from ending while the new container is being created.
func (c *attachedContainers) share(req protocol.AttachRequest) *attachmentTask {
	addr, err := netip.ParseAddr(req.Address)
	if err != nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for t := range c.waiting {
		n := t.task.NetworksAttachments[0].Network
		if req.Network != n.ID && req.Network != n.Spec.Name {
			continue
		}
		if addr == t.address() || addr == t.address6() {
			c.creating[t.task.ID]++
			t.shares.Add(1)
			return t
		}
	}
	return nil
}

// release lets an attachment end. It returns false if another container has begun to share the address since the caller
// read the counter shares.
func (c *attachedContainers) release(t *attachmentTask, shares int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.shares.Load() != shares {
		return false
	}
	delete(c.waiting, t)
	return true
}

// withNamesOfHolders appends to a new container's DNS names the names of the containers that already have its address,
// because any of these containers may be the running one.
func (t *attachmentTask) withNamesOfHolders(ctx context.Context, names []string) ([]string, error) {
	if err := t.Prepare(ctx); err != nil { // a restarted agent has not done that yet
		return nil, err
	}
	t.all.invalidate()
	on, err := t.endpoints(ctx)
	names = slices.Clone(names)
	for _, e := range on {
		have, err := t.all.engine.Inspect(ctx, e.ContainerID)
		if err != nil || have.NetworkSettings == nil || have.NetworkSettings.Networks[e.Network] == nil {
			continue // it is being removed
		}
		own := append([]string{strings.TrimPrefix(have.Name, "/"), have.Config.Hostname},
			have.NetworkSettings.Networks[e.Network].Aliases...)
		for _, name := range own {
			if !strings.HasPrefix(have.ID, name) && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names, err
}
