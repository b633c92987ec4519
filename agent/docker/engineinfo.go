package docker

import (
	"context"
	"sync"

	"github.com/docker/docker/api/types/system"
)

// cachedInfo has the engine's settings, which decide the owners and labels of files for containers. The engine is asked
// again after it was restarted.
type cachedInfo struct {
	mu    sync.Mutex
	known bool   // guarded by mu, like all fields below
	epoch uint64 // of the watcher when the engine was asked
	info  system.Info
}

func (r *cachedInfo) get(ctx context.Context, e Engine, epoch uint64) (system.Info, error) {
	r.mu.Lock()
	info := r.info
	known := r.known && r.epoch == epoch
	r.mu.Unlock()
	if known {
		return info, nil
	}
	// The lock is not held here, so that an engine that hangs does not block other tasks.
	info, err := e.Info(ctx)
	if err != nil {
		return info, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.known, r.epoch, r.info = true, epoch, info
	return info, nil
}
