package volumehost

import (
	"context"
	"errors"
	"fmt"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
)

// Exclusively lets the node itself replace or remove the directory of a replica volume, which keeps its origin. It
// returns [replicastore.ErrInUse] instead of waiting for a request, because that request may be waiting for the caller.
func (h *Host) Exclusively(ctx context.Context, name string, f func() error) error {
	c := &claim{alone: true, done: make(chan struct{})}
	c.req.Volume = name
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	defer h.claims.release(c)
	if other, err := h.claims.try(c); other != nil || err != nil {
		return fmt.Errorf("%w: volume %s is being copied, exported or imported", replicastore.ErrInUse, name)
	}
	h.ends.resetSources(name)
	have, err := h.engine.InspectVolume(ctx, name)
	if err != nil || replicastore.IsHidden(have) { // no standby copy refers to it
		return f()
	}
	d, err := findDisk(ctx, h.engine)
	if err != nil || d.unsupported != "" {
		return f()
	}
	p := d.place(name)
	was, _ := p.origin(volume{dir: replicastore.Directory(have)})
	err = f()
	dir := replicastore.Directory(have)
	if is, failed := p.origin(volume{dir: dir}); failed == nil && is != was {
		// Without it, standby copies are renewed only with --force.
		_ = errors.Join(safefile.MkdirAll(string(p), 0o700), p.inherit(dir, was))
	}
	return err
}

// IsMoving reports whether a move has begun with a volume. It holds no claim between its passes.
func (h *Host) IsMoving(name string) bool {
	h.ends.mu.Lock()
	defer h.ends.mu.Unlock()
	for key := range h.ends.all {
		if key.volume == name {
			return true
		}
	}
	return false
}

// resetSources makes the next pass look for the volume's directory again. The caller has the exclusive claim.
func (es *ends) resetSources(name string) {
	es.mu.Lock()
	defer es.mu.Unlock()
	for key, e := range es.all {
		if key.volume == name && e.source != nil {
			_ = e.source.Close() // only temporary files
			e.source = nil
		}
	}
}

func (h *Host) isDisposable(ctx context.Context, v volume) bool {
	return h.Disposable != nil && h.Disposable(ctx, v.name)
}
