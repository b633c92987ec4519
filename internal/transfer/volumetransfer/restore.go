package volumetransfer

import (
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// This file plans the failover to a standby copy, here called a restore: a move that activates the copy which the
// target already has, instead of reading the source.

// restorableCopy is a complete copy from which a restore can go on: a standby copy, or else a volume that a move has
// left behind.
type restorableCopy struct {
	// of is the node whose data it is a copy of.
	of string
	// transfer has made the standby copy.
	transfer string
	taken    time.Time
	bytes    int64
	inPlace  bool
}

// copyOn returns the node's copy of the volume, nil if it has none.
func (p *preflight) copyOn(volume, node string) (*restorableCopy, error) {
	info, err := p.inspect(node, volume)
	v := p.snap.Volume(volume)
	if err != nil || v == nil {
		return nil, err
	}
	if isPathUnusable := info.Unsupported != "" && info.Directory.CannotArrive != ""; isPathUnusable {
		return nil, apierror.Conflict("on %s, %s", p.name(node), info.Unsupported) // an absent disk hides its copies
	}
	if standby := standbyOn(v, node); standby != nil && info.Copy != nil {
		return &restorableCopy{
			of: standby.From, transfer: info.Copy.ID, taken: info.Copy.Taken, bytes: info.Copy.Bytes,
		}, nil
	}
	doomed := slices.ContainsFunc(v.Leftovers, func(l cluster.VolumeLeftover) bool {
		return l.Node == node && removesVolume(v, l)
	})
	for _, o := range v.Outdated {
		if o.Node == node && !info.Empty && !doomed {
			return &restorableCopy{of: o.MovedTo, taken: o.Since, bytes: info.Bytes, inPlace: true}, nil
		}
	}
	return nil, nil
}

// restore plans a move that goes on from the target's copy. Whatever was written after that copy is given up.
func (p *preflight) restore(volume, to string, force bool) error {
	if p.joinUnderway(p.snap.Volume(volume), cluster.TransferRestore, to) {
		return nil
	}
	if err := p.usable(to); err != nil {
		return err
	}
	first, err := p.copyOn(volume, to)
	if err == nil && first == nil {
		first, err = p.inPlaceOfRival(volume, to)
	}
	switch {
	case err != nil:
		return err
	case first == nil && slices.Contains(p.snap.VolumeNodes(volume), to):
		return p.settled(volume, to)
	case first == nil && p.copyAdvice(volume) != "":
		return apierror.Conflict("%s has no copy of volume %s; %s", p.name(to), volume, p.copyAdvice(volume))
	case first == nil:
		return apierror.Conflict("%s has no copy of volume %s; 'miniswarm volume ls' shows the copies", p.name(to), volume)
	}
	c := volumeSet{from: p.successor(volume, first, to), infos: map[string]volumecopy.Info{}}
	c.volumes, c.users = tied(slices.Concat(usersOn(p.snap, c.from), usersOn(p.snap, to)), volume)
	own := first.transfer == ownDataID
	switch {
	case dead(p.snap, c.from) || force || p.lacks(c.from, volume):
	case own:
		return apierror.Conflict("%s is not down, and has its own data in volume %s; "+
			"to abandon that for the data on %s, add --force", p.name(c.from), volume, p.name(to))
	default:
		return apierror.Conflict("%[1]s is not down, and has newer data in volume %[2]s than the copy on %[3]s; "+
			"to keep that data, leave out --from-copy; to abandon it, add --force", p.name(c.from), volume, p.name(to))
	}
	if err := p.checkNoOtherTransfer(c.volumes, cluster.TransferRestore); err != nil {
		return err
	}
	if err := p.withoutGlobal(c); err != nil {
		return err
	}
	if err := p.runsUsers(usersOf(p.snap, c.from, c.volumes), to); err != nil {
		return err
	}
	return p.beginRestore(c, to, own, force)
}

// lacks reports whether the node says that it does not have the volume.
func (p *preflight) lacks(node, volume string) bool {
	if p.reachable(node) != nil {
		return false
	}
	info, err := p.inspect(node, volume)
	return err == nil && !info.Exists
}

// successor returns the node that has taken the place of the one whose data was copied. After the removal of a node,
// its replica may have started with an empty volume on another one.
func (p *preflight) successor(volume string, found *restorableCopy, to string) string {
	of := found.of
	if moved := p.snap.Volume(volume).Follow(of); moved != to {
		of = moved
	}
	if p.snap.Node(of) != nil || found.transfer == ownDataID {
		return of
	}
	others := slices.DeleteFunc(p.snap.VolumeNodes(volume), func(id string) bool { return id == of || id == to })
	if len(others) == 1 {
		return others[0]
	}
	return of
}

// beginRestore goes on from the target's copies. If own is set, its own data also counts as one.
func (p *preflight) beginRestore(c volumeSet, to string, own, force bool) error {
	var oldest time.Time
	var moments []string
	inPlace, replace := map[string]bool{}, false
	for _, name := range c.volumes {
		found, err := p.copyOn(name, to)
		if err == nil && found == nil && own {
			found, err = p.ownData(name, to)
		}
		if err == nil && found == nil {
			found, err = p.withoutCopy(name, to, force)
		}
		if err != nil {
			return err
		}
		taken, err := p.occupied(name, to)
		switch {
		case err != nil:
			return err
		case found == nil && !force && !p.failsOverWithout(c.users, name):
			return apierror.Conflict("volume %s is used together with %s, but %s has no copy of it; "+
				"to start without its data, add --force", name, c.volumes[0], p.name(to))
		case found == nil:
			p.notef("%s has no copy of volume %s, so its users start without its data.", p.name(to), name)
			found = &restorableCopy{taken: oldest, inPlace: true}
		case found.transfer == ownDataID:
			taken = false
			p.noteKeptCopies(name, c.from)
		case found.inPlace:
			taken = false
		case taken && !force:
			return apierror.Conflict("%[1]s has a volume %[2]s of its own besides the copy; to replace its data, "+
				"add --force; to continue with it, first delete the copy: 'miniswarm volume rm --spare --node %[1]s %[2]s'",
				p.name(to), name)
		case taken:
			p.notef("The data that %s has in volume %s now is replaced.", p.name(to), name)
		}
		if found.transfer != "" && !slices.Contains(moments, found.transfer) {
			moments = append(moments, found.transfer)
		}
		if oldest.IsZero() || !found.taken.IsZero() && found.taken.Before(oldest) {
			oldest = found.taken
		}
		c.infos[name], inPlace[name], replace = volumecopy.Info{Bytes: found.bytes}, found.inPlace, replace || taken
	}
	if len(moments) > 1 && !force {
		return apierror.Conflict("the copies of the %s on %s were taken at different times and may be inconsistent; "+
			"to recover from them anyway, add --force", volumesText(c.volumes), p.name(to))
	}
	p.beginMove(c, cluster.TransferRestore, to, 0).Taken = oldest
	for _, name := range c.volumes {
		t := p.edit(name).Transfer
		t.InPlace, t.Replace = inPlace[name], replace
	}
	return nil
}
