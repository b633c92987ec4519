package volumehost

import (
	"context"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file decides what becomes of the data that an activation replaces. It is set aside, unless the arriving data has
// grown out of exactly these files. Keeping those too would leave one more copy with every move.

// maxAncestors is how many moves a volume remembers.
const maxAncestors = 64

// ancestors returns the [volumecopy.Info.Ancestors] with which the data of an origin has arrived.
func (p place) ancestors(origin string) []treecopy.Fingerprint {
	var a activation
	if found, _ := p.read(activationFile, &a); !found || !a.Done || a.Origin != origin {
		return nil
	}
	return a.Ancestors[max(0, len(a.Ancestors)-maxAncestors):]
}

// mayDelete reports whether the staged copy r may replace a volume's files for good. Those that the user has put at a
// host path always stay.
func (c *conversation) mayDelete(v volume, r record) bool {
	switch {
	case v.host.Created && !c.place.ownsDirectory(v), v.host.IsUsers() && !c.place.hasArrivedAt(v.dir):
		return false
	case r.Import: // the command has named the data, and needed --force
		return !v.host.IsUsers()
	}
	now := treecopy.FingerprintOf(c.ctx, v.dir)
	return slices.ContainsFunc(r.Ancestors, func(then treecopy.Fingerprint) bool { return !treecopy.Changed(then, now) })
}

// setAside makes the directory that an activation has replaced a volume of its own. It can be repeated.
func (h *Host) setAside(ctx context.Context, p place, a activation, v volume) error {
	old := a.staged(p)
	if p.has(asideDir) {
		old = p.path(asideDir)
	}
	labels := map[string]string{replicadata.LabelSetAside: v.name, cluster.LabelStack: v.labels[cluster.LabelStack]}
	kept, err := h.engine.CreateVolume(ctx, a.KeptVolume, labels)
	if err != nil {
		return err
	}
	if err := unix.Rename(old, kept.Mountpoint); err != nil && !missing(old) {
		return &os.LinkError{Op: "rename", Old: old, New: kept.Mountpoint, Err: err}
	}
	h.Filled(kept.Name)
	h.log.Info("keeping replaced data", "volume", v.name, "as", kept.Name)
	return volume{mountpoint: kept.Mountpoint}.sync()
}
