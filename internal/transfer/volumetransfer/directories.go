package volumetransfer

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file has the rules for transferring host data: directories and files that are registered as volumes with bind
// options, and keep their path on the target node.

func (c *Coordinator) inspect(
	ctx context.Context, snap *cluster.Snapshot, node, volume string,
) (volumecopy.Info, error) {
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

// isLeftOut reports whether a volume is host data that its services exclude from backups. It may be a media library,
// so it is only transferred by a command that names it.
func (p *preflight) isLeftOut(volume string) (isExcluded bool) {
	for s := range p.snap.Services() {
		for _, h := range hostdata.Of(&s.Spec) {
			if h.Volume != volume {
				continue
			}
			if isExcluded = hostdata.IsExcluded(&s.Spec, h); !isExcluded {
				return false
			}
		}
	}
	return isExcluded
}

func (p *preflight) checkMovesUnasked(volumes []string) error {
	for _, name := range volumes {
		if p.isLeftOut(name) {
			return apierror.Conflict("backups leave out the %s, so it moves only if you name it; "+
				"run 'miniswarm volume move %s NODE'", p.dataText(name), name)
		}
	}
	return nil
}

// checkBindSources refuses a target that lacks a path which the users mount, and which the move does not bring.
func (p *preflight) checkBindSources(c volumeSet, to string) error {
	for _, u := range c.users {
		for _, path := range bindsource.Needed(p.snap, u.service, &u.task.Spec) {
			if u.active && !c.hasPath(path) && bindsource.Is(bindsource.Missing, p.snap.Node(to), path) {
				return apierror.Conflict("%s mounts %s, which %s lacks; copy it there, or choose another node",
					u.name(), path, p.name(to))
			}
		}
	}
	return nil
}

// hasPath reports whether a host path is within the volumes.
func (c volumeSet) hasPath(path string) bool {
	return slices.ContainsFunc(c.users, func(u user) bool {
		return slices.ContainsFunc(u.task.HostData, func(h cluster.HostData) bool {
			return pathname.Within(path, h.Path) && slices.Contains(c.volumes, h.Volume)
		})
	})
}

// checkWhole refuses a move or standby copy of a volume that would lack data. info is from the source.
func checkWhole(snap *cluster.Snapshot, info volumecopy.Info, kind cluster.TransferKind) error {
	for s := range snap.Services() {
		for _, gap := range info.Gaps(&s.Spec) {
			text := fmt.Sprintf("%s in service %s: %s", gap.Target, s.Spec.Name, gap.Why)
			switch {
			case gap.IsMount && kind == cluster.TransferMove: // the replica cannot start without it
				return fmt.Errorf("would leave behind %s", text)
			case gap.Exclusion == "":
				return fmt.Errorf("would leave behind %s; %s", text, hostdata.HowToExclude(gap.Target, s.Spec.Name))
			}
		}
	}
	return nil
}

// noteStayingPaths names the host paths to which a user can write, and which a move does not take along.
func (p *preflight) noteStayingPaths(c volumeSet, u user, to string) {
	for _, m := range bindsource.Mounts(u.task.Spec.ContainerSpec) {
		source := filepath.Clean(m.Source)
		mayHaveData := !hostdata.IsSystemPath(source) || hostdata.IsOnMedia(source)
		if !m.ReadOnly && mayHaveData && !c.hasPath(source) {
			p.notef("The host path %s does not move, so %s in service %s gets what %s has at that path.",
				source, m.Target, u.service.Spec.Name, p.name(to))
		}
	}
}

// notePath says what a move does to the path of host data on its target.
func (p *preflight) notePath(path volumecopy.HostPath, to string, kind cluster.TransferKind) {
	v := p.snap.Volume(path.Volume)
	staysInPlace := kind == cluster.TransferRestore && standbyOn(v, to) == nil
	switch {
	case staysInPlace || !v.OutdatedOn(to):
		p.notef("Volume %s is the %s, which has the same path on %s.", path.Volume, path, p.name(to))
	default:
		p.notef("Volume %s is the %s. If you created the outdated one on %s, or it may have writes of its own, it is "+
			"kept as %s.", path.Volume, path, p.name(to), path.KeptAs("TIME"))
	}
}

// hasOwnPath reports whether a node has the user's directory or file at its path, other than as outdated data.
func (p *preflight) hasOwnPath(path volumecopy.HostPath, node string) bool {
	info, _ := p.inspect(node, path.Volume) // other checks report the error
	isReadable := info.Directory.Known && info.Directory.CannotRead == ""
	return isReadable && !p.snap.Volume(path.Volume).OutdatedOn(node)
}

// skipsCopy reports whether the standby copy of a volume that is only tied to the requested one is not made.
func (p *preflight) skipsCopy(volume, to string) bool {
	switch path, _ := volumecopy.FindHostPath(p.snap, volume); {
	case standbyOn(p.snap.Volume(volume), to) != nil:
		return false
	case p.isLeftOut(volume):
		p.notef("The %s is not copied, because backups leave it out. To copy it, run 'miniswarm volume copy %s %s'.",
			path, volume, p.name(to))
		return true
	default:
		return path.ReadOnly && p.hasOwnPath(path, to)
	}
}

// withoutCopy returns what a failover uses in place of the missing copy of a user's path, nil for other volumes.
// Unlike a volume, a bind mount cannot start empty by itself.
func (p *preflight) withoutCopy(volume, to string, force bool) (*restorableCopy, error) {
	path, _ := volumecopy.FindHostPath(p.snap, volume)
	if !path.IsUsers() {
		return nil, nil
	}
	if info, _ := p.inspect(to, volume); info.Directory.CannotRead != "" {
		return nil, apierror.Conflict("%s has no copy of the %s, and the replicas cannot start without it; "+
			"create or restore it there first", p.name(to), path)
	}
	if isEquivalent := path.ReadOnly && p.hasOwnPath(path, to); !isEquivalent && !force {
		return nil, apierror.Conflict("%s has no copy of the %s; to use what it has at that path, add --force",
			p.name(to), path)
	}
	p.notef("%s has no copy of the %s, so the replicas use what it has at that path.", p.name(to), path)
	return &restorableCopy{inPlace: true}, nil
}

// distributedFiles returns the user's read-only project files that a person has since copied to other nodes. Each
// node's copy stays, and must not block a move.
func distributedFiles(snap *cluster.Snapshot, u user) (names []string) {
	for _, h := range u.task.HostData {
		if h.ReadOnly && len(snap.VolumeNodes(h.Volume)) > 1 {
			names = append(names, h.Volume)
		}
	}
	return names
}
