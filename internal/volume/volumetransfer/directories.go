package volumetransfer

import (
	"context"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumecopy"
)

// This file lets a move handle host directories that miniswarm has created for a stack's bind mounts. Each is
// registered as a volume with bind options, and keeps its path on the target node.

// directoryOf returns the host directory that miniswarm created for a volume, "" for other volumes. The path comes from
// a spec, where only an administrator can put it. A source node must not choose where its target writes.
func directoryOf(snap *cluster.Snapshot, volume string) string {
	for s := range snap.Services() {
		if c := s.Spec.TaskTemplate.ContainerSpec; c != nil {
			for _, m := range c.Mounts {
				if dir := cluster.CreatedFolder(m); m.Source == volume && dir != "" {
					return dir
				}
			}
		}
	}
	return ""
}

func (c *Carrier) inspect(ctx context.Context, snap *cluster.Snapshot, node, volume string) (volumecopy.Info, error) {
	if dir := directoryOf(snap, volume); dir != "" {
		return c.cfg.Nodes.InspectDirectory(ctx, node, volume, dir)
	}
	return c.cfg.Nodes.Inspect(ctx, node, volume)
}

// dataText names volumes as their user wrote them: a directory by its path.
func (p *preflight) dataText(volumes ...string) string {
	var parts, named []string
	for _, name := range volumes {
		if dir := directoryOf(p.snap, name); dir != "" {
			parts = append(parts, "directory "+dir)
		} else {
			named = append(named, name)
		}
	}
	if len(named) > 0 {
		parts = slices.Insert(parts, 0, volumesText(named))
	}
	return strings.Join(parts, " and ")
}
