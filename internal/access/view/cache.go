package view

import (
	"sync"

	"github.com/miniswarm/miniswarm/cluster"
)

// A view is a copy of the cluster's state with only what a grant, the permissions of a deploy key or read-only key, may
// see. With others, it also has the other stacks, without their private values (view.go).

// maxCached bounds the memory of a [Cache].
const maxCached = 8

// Cache keeps the views of the last snapshot, because tools such as Traefik send a request for each service and task.
// The zero value is ready. It is safe for concurrent use.
type Cache struct {
	mu    sync.Mutex
	snap  *cluster.Snapshot
	views map[cacheKey]func() *cluster.Snapshot
}

type cacheKey struct {
	grantID string // a grant that is changed gets a new one
	others  bool
}

// Of is like the function [Of].
func (c *Cache) Of(snap *cluster.Snapshot, g *cluster.Grant, others bool) *cluster.Snapshot {
	key := cacheKey{g.ID, others}
	c.mu.Lock()
	if c.snap != snap || c.views[key] == nil && len(c.views) == maxCached {
		c.snap, c.views = snap, map[cacheKey]func() *cluster.Snapshot{}
	}
	view := c.views[key]
	if view == nil {
		view = sync.OnceValue(func() *cluster.Snapshot { return Of(snap, g, others) })
		c.views[key] = view
	}
	c.mu.Unlock()
	return view()
}
