package volumetransfer

import (
	"cmp"
	"context"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file validates and begins 'volume move'; movesteps.go then carries it out. A [preflight] checks one request
// against a snapshot and collects its changes. A user is a replica or job with data in a volume, and volumes are tied
// if they have a user in common, so that they must move together (users.go).

// Move begins to move a volume, and all that is tied to it. It refuses what is bound to fail, before anything stops.
func (c *Coordinator) Move(ctx context.Context, volume string, req api.TransferRequest) (api.TransferPlans, error) {
	return c.request(ctx, req.DryRun, planMove(volume, req))
}

func planMove(volume string, req api.TransferRequest) func(*preflight) error {
	return func(p *preflight) error {
		to, err := p.findNode(req.Node)
		if err != nil {
			return err
		}
		if req.FromCopy {
			return p.restore(volume, to, req.Force)
		}
		return p.move(volume, req.From, to)
	}
}

func (p *preflight) move(volume, fromRef, to string) error {
	v := p.snap.Volume(volume)
	if p.joinUnderway(v, cluster.TransferMove, to) {
		return nil
	}
	if from, err := p.findNode(fromRef); err == nil && from != to && v.Follow(from) == to {
		return p.arrived(volume, to)
	}
	from, err := p.source(volume, fromRef)
	if err != nil {
		return err
	}
	if from == to {
		return p.settled(volume, to)
	}
	c, err := p.movable(volume, from)
	if err != nil {
		return err
	}
	if err := p.checkMovesUnasked(c.volumes); err != nil && !p.isLeftOut(volume) {
		return err
	}
	free, err := p.checkMoveTarget(c, to)
	if err != nil {
		return err
	}
	p.beginMove(c, cluster.TransferMove, to, free)
	return nil
}

// arrived responds that the data is on the node already. The command then waits for the replicas of the last move.
func (p *preflight) arrived(volume, to string) error {
	if p.snap.VolumeMissing(volume, to) {
		return apierror.Conflict("%s", missingText(p.snap, volume, to))
	}
	if !slices.Contains(p.snap.VolumeNodes(volume), to) && len(usersOf(p.snap, to, []string{volume})) == 0 {
		_, err := p.measure(volume, to, usersOn(p.snap, to))
		if err != nil {
			return err
		}
	}
	plan := api.TransferPlan{Kind: cluster.TransferMove, Volumes: []string{volume}, To: p.name(to), Done: true}
	if v := p.snap.Volume(volume); v != nil {
		if v.Transfer != nil && v.Transfer.Kind != cluster.TransferCopy && v.Transfer.From == to {
			return p.checkNoOtherTransfer([]string{volume}, cluster.TransferMove) // the data is about to leave
		}
		for _, t := range v.Ended {
			if t.Kind != cluster.TransferCopy && t.To == to && t.Error == "" && !p.dry {
				plan.ID = t.ID
			}
		}
	}
	p.response.Plans = append(p.response.Plans, plan)
	return nil
}

// movable returns a volume with all that is tied to it, unless something keeps them on their node.
func (p *preflight) movable(volume, from string) (volumeSet, error) {
	c, err := p.measure(volume, from, moversOn(p.snap, from))
	if err != nil {
		return c, err
	}
	if err := p.checkNoOtherTransfer(c.volumes, cluster.TransferMove); err != nil {
		return c, err
	}
	for _, name := range c.volumes {
		if why := cmp.Or(c.infos[name].Unsupported, c.infos[name].Directory.CannotLeave); why != "" {
			return c, apierror.Conflict("on %s, %s", p.name(from), why)
		}
		if err := checkWhole(p.snap, c.infos[name], cluster.TransferMove); err != nil {
			return c, apierror.Conflict("a move from %s %v", p.name(from), err)
		}
		for _, u := range c.infos[name].Running() {
			if u.Task == "" {
				return c, apierror.Conflict("container %[1]s on %[2]s uses volume %[3]s and belongs to no service, "+
					"so the cluster cannot stop it; run 'docker stop %[1]s' there first", u.Name, p.name(from), name)
			}
		}
	}
	return c, p.withoutGlobal(c)
}

func (p *preflight) withoutGlobal(c volumeSet) error {
	for _, u := range c.users {
		if u.global() {
			return apierror.Conflict("the global service %s uses volume %s, and its task cannot leave %s; to take the "+
				"data elsewhere, use 'miniswarm volume export' and 'volume import'", u.name(), u.volumes[0], p.name(c.from))
		}
	}
	return nil
}

// checkMoveTarget refuses a target to which the set of volumes cannot move. It returns the free space there.
func (p *preflight) checkMoveTarget(c volumeSet, to string) (free int64, err error) {
	if err := p.usable(to); err != nil {
		return 0, err
	}
	if slices.Contains(p.draining, to) {
		return 0, apierror.Conflict("%s is being drained; choose another node, or interrupt that command", p.name(to))
	}
	if err := p.checkBindSources(c, to); err != nil {
		return 0, err
	}
	for _, name := range c.volumes {
		switch taken, err := p.occupied(name, to); {
		case err != nil:
			return 0, err
		case taken:
			return 0, apierror.Conflict("%[1]s has a volume %[2]s of its own; choose another node, or, if its data "+
				"is not needed, run 'miniswarm volume rm %[2]s --node %[1]s' first", p.name(to), name)
		}
		if standby := standbyOn(p.snap.Volume(name), to); standby != nil && standby.From == c.from { // the move ends it
			if err := p.checkStandby(c, name, to); err != nil {
				return 0, err
			}
		}
	}
	if err := p.runsUsers(c.users, to); err != nil {
		return 0, err
	}
	return p.checkSpace(c, to, cluster.TransferMove)
}

// occupied reports whether the node has current data under the name, or a replica that is about to write some.
func (p *preflight) occupied(volume, node string) (bool, error) {
	info, err := p.inspect(node, volume)
	if err != nil {
		return false, err
	}
	for _, u := range info.Running() {
		if u.Task == "" {
			return false, apierror.Conflict("container %[1]s on %[2]s uses volume %[3]s and belongs to no service; "+
				"run 'docker rm -f %[1]s' there first", u.Name, p.name(node), volume)
		}
	}
	inUse := len(writers(p.snap, node, []string{volume})) > 0
	return !p.snap.Volume(volume).OutdatedOn(node) && (!info.Empty || inUse), nil
}

// runsUsers refuses a node that cannot run the users besides those of the request's other transfers.
func (p *preflight) runsUsers(users []user, to string) error {
	accounts := scheduler.FromSnapshot(p.snap)
	for _, t := range p.planned {
		misfit(p.snap, accounts, t.users, t.to, p.now)
	}
	if name, why := misfit(p.snap, accounts, users, to, p.now); why != "" {
		return apierror.Conflict("%s cannot run on %s: %s; choose another node, or change the service or the node first",
			name, p.name(to), why)
	}
	return nil
}

// beginMove is begin for the kinds that end with a switch.
func (p *preflight) beginMove(c volumeSet, kind cluster.TransferKind, to string, free int64) *api.TransferPlan {
	for _, name := range c.volumes {
		if standby := standbyOn(p.snap.Volume(name), to); standby != nil {
			schedule := ""
			if standby.Schedule != "" {
				schedule = ", and so does its schedule"
			}
			p.notef("The standby copy of %s on %s ends with the move%s. To keep one, "+
				"run 'miniswarm volume copy %[1]s NODE'.",
				name, p.name(to), schedule)
		}
		isInPlace := kind == cluster.TransferRestore && standbyOn(p.snap.Volume(name), to) == nil
		replaces := !isInPlace && p.snap.Volume(name).OutdatedOn(to)
		switch path, isHostData := volumecopy.FindHostPath(p.snap, name); {
		case p.brief && !replaces:
		case p.brief:
			p.notef("Outdated data on %s is set aside if it may have writes of its own, or is a path that you created. "+
				"'miniswarm doctor' then lists it.", p.name(to))
		case isHostData:
			p.notePath(path, to, kind)
		case replaces && !p.dry: // nothing is lost, and doctor lists what is kept
		case replaces:
			p.notef("If outdated data on %s may have writes of its own, it is kept as volume %s, "+
				"which 'miniswarm doctor' then lists.", p.name(to), replicadata.NameBeforeMove("NAME", "ID"))
		}
	}
	for _, u := range c.users {
		if kind == cluster.TransferMove {
			p.noteStayingPaths(c, u, to)
		}
		if note := slowCheckNote(u, p.snap.Node(to)); note != "" {
			p.notef("%s", note)
		}
	}
	return p.begin(c, kind, to, free)
}

// Cancel gives up the volume's transfer.
func (c *Coordinator) Cancel(ctx context.Context, volume string) (api.Transfer, error) {
	var id string
	_, err := c.cfg.Store.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		v := snap.Volume(volume)
		if v == nil || v.Transfer == nil {
			return nil, apierror.Conflict(
				"no move or copy of volume %s is in progress; 'miniswarm volume ls' shows where its data is", volume)
		}
		id = v.Transfer.ID
		now := c.cfg.Now()
		return &cluster.Txn{Time: now, Changes: abandon(groupOf(snap, v), "it was canceled", now)}, nil
	})
	if err != nil {
		return api.Transfer{}, err
	}
	c.wake.Send()
	return c.Status(ctx, id)
}
