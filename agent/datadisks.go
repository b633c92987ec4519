package agent

import (
	"context"
	"slices"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// awaitDisks makes a task wait for the disks of its host data. It checks before any directory is created, and again
// before the start, which may be much later.
func (w *worker) awaitDisks(ctl *docker.Controller, t *cluster.Task) {
	mayStart := ctl.MayStart
	ctl.MayPrepare = func() error { return w.copies.CheckDisks(t) }
	ctl.MayStart = func(ctx context.Context) error {
		if err := w.copies.CheckDisks(t); err != nil {
			return err
		}
		return mayStart(ctx)
	}
}

// withoutUnmounted leaves out this node's host data whose disk is absent. A deployment that took it for missing or
// empty would give the service a new volume, or another node.
func (a *Agent) withoutUnmounted(ctx context.Context, paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		if a.copies.AbsentDisk(path) == "" {
			return false
		}
		registered := a.registeredPaths(ctx)
		return slices.ContainsFunc(hostdata.Enclosing(path), func(dir string) bool { return registered[dir] })
	})
}
