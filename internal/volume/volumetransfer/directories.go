package volumetransfer

import (
	"context"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/volumecopy"
)

// This file has the rules for transferring host data: directories and files that are registered as volumes with bind
// options, and keep their path on the target node.

func (c *Carrier) inspect(ctx context.Context, snap *cluster.Snapshot, node, volume string) (volumecopy.Info, error) {
	if path, ok := volumecopy.FindHostPath(snap, volume); ok {
		return c.cfg.Nodes.InspectPath(ctx, node, path, snap.Volume(volume).OutdatedOn(node))
	}
	return c.cfg.Nodes.Inspect(ctx, node, volume)
}

// dataText names volumes as their user wrote them: a directory by its path.
func (p *preflight) dataText(volumes ...string) string {
	var parts, named []string
	for _, name := range volumes {
		if path, ok := volumecopy.FindHostPath(p.snap, name); ok {
			parts = append(parts, path.String())
		} else {
			named = append(named, name)
		}
	}
	if len(named) > 0 {
		parts = slices.Insert(parts, 0, volumesText(named))
	}
	return strings.Join(parts, " and ")
}

// checkVersions refuses a transfer of host data that one of the nodes, or a manager, is too old for.
func (p *preflight) checkVersions(volume string, kind cluster.TransferKind, nodes ...string) error {
	path, ok := volumecopy.FindHostPath(p.snap, volume)
	if worksIn07 := path.Created && kind == cluster.TransferMove; !ok || worksIn07 {
		return nil
	}
	for _, node := range nodes {
		if p.snap.Node(node).FeatureLevel() < cluster.FeatureAllData.Level {
			return apierror.Conflict("on %s, %s", p.name(node), path.TooOld())
		}
	}
	if err := p.snap.CheckFeature(cluster.FeatureAllData); err != nil {
		return apierror.Conflict("%v", err)
	}
	return nil
}

// checkMovesUnasked refuses host data that backups leave out. It may be a media library, which a drain must not copy.
func (p *preflight) checkMovesUnasked(volumes []string) error {
	choices := map[string]hostdata.Choice{}
	for s := range p.snap.Services() {
		for _, h := range hostdata.Of(&s.Spec) {
			choices[h.Volume] = max(choices[h.Volume], hostdata.BackupChoice(&s.Spec, h))
		}
	}
	for _, name := range volumes {
		if choice, isListed := choices[name]; isListed && choice != hostdata.Included {
			return apierror.Conflict("backups leave out the %s, so it moves only if you name it; "+
				"run 'miniswarm volume move %s NODE'", p.dataText(name), name)
		}
	}
	return nil
}

// notePath says what a move does to the path of host data on its target.
func (p *preflight) notePath(path volumecopy.HostPath, to string, kind cluster.TransferKind) {
	v := p.snap.Volume(path.Volume)
	staysInPlace := kind == cluster.TransferRestore && standbyOn(v, to) == nil
	switch {
	case staysInPlace || !v.OutdatedOn(to):
		p.notef("Volume %s is the %s, which has the same path on %s.", path.Volume, path, p.name(to))
	case path.Created:
		p.notef("Volume %s is the %s. The move replaces its outdated files on %s.", path.Volume, path, p.name(to))
	default:
		p.notef("Volume %s is the %s. If you created or changed the outdated one on %s, it is kept as %s.",
			path.Volume, path, p.name(to), path.KeptAs("TIME"))
	}
}
