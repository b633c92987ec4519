package volumetransfer

import (
	"context"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file plans moving all volumes off a node, as when it is drained. A [preflight] validates the request and
// collects its changes. A user is a replica or job with data on the node, and volumes are tied if they have a user in
// common, so that they must move together (users.go).

// maxReasons is how many nodes a refusal names.
const maxReasons = 5

// MoveAll begins to move the volumes that services use on a node, and chooses the targets.
// The response includes the moves from the node that are going on already. Clients repeat the request
// until it has no moves, so it fails only when all that is left cannot move.
func (c *Coordinator) MoveAll(ctx context.Context, node string, dry bool) (response api.TransferPlans, err error) {
	if n, _ := objects.FindLiveNode(c.cfg.Store.Snapshot(), strings.TrimSpace(node)); n != nil && !dry {
		planned := c.beginDrain(ctx, n)
		defer func() { planned(response, err) }()
	}
	return c.request(ctx, dry, func(p *preflight) error {
		from, err := p.findNode(node)
		if err != nil {
			return err
		}
		trial := *p
		_ = trial.moveAll(from) // only counts the moves; the next call has the same error
		p.brief = !dry && len(trial.response.Plans) > 1
		if err := p.moveAll(from); err == nil {
			p.turnAway(from)
		} else if len(p.response.Plans) == 0 {
			return err
		}
		return nil
	})
}

// PreviewAll returns the changes that take snap to the end of the moves that MoveAll would begin. It fails if
// something would stay.
func (c *Coordinator) PreviewAll(ctx context.Context, snap *cluster.Snapshot, node string) ([]cluster.Change, error) {
	p := c.preflights(ctx, true)(snap)
	if err := p.moveAll(node); err != nil {
		return nil, err
	}
	for _, g := range groups(snap) {
		for _, name := range g.names() {
			p.edit(name)
		}
	}
	for _, v := range p.changed {
		if t := v.Transfer; t != nil && t.From == node && t.Kind != cluster.TransferCopy {
			switchVolume(v, p.now)
		}
	}
	return p.txn().Changes, nil
}

// moveAll plans the moves that are possible. Its error names what stays.
func (p *preflight) moveAll(from string) error {
	stays := volumeplace.PinnedTo(p.snap, from)
	var handled []string
	for _, g := range groups(p.snap) {
		if g.From == from && g.Kind != cluster.TransferCopy {
			p.joinUnderway(g.volumes[0], g.Kind, g.To)
			handled = append(handled, g.names()...)
		}
	}
	all := moversOn(p.snap, from)
	for _, u := range all {
		if overlap(u.volumes, handled) {
			continue
		}
		volumes, users := tied(all, u.volumes[0])
		handled = append(handled, volumes...)
		if !slices.ContainsFunc(users, func(u user) bool { return !u.global() }) {
			p.notef("The %s of the global service %s will stay on %s.", volumesText(volumes), u.name(), p.name(from))
			continue
		}
		before := len(p.changed)
		if err := p.moveAway(volumes, users, from); err != nil {
			p.changed = p.changed[:before] // a standby copy that the move would have replaced goes on
			if areUnwritten(users, volumes) {
				continue
			}
			what := p.dataText(volumes...) + " of " + servicesText(users)
			p.notef("The %s cannot move, and will stay on %s.", what, p.name(from))
			stays = append(stays, what+": "+err.Error())
		}
	}
	p.noteMembers(slices.DeleteFunc(all, func(u user) bool {
		return !slices.ContainsFunc(p.response.Plans, func(t api.TransferPlan) bool { return overlap(t.Volumes, u.volumes) })
	}))
	var unused []string
	for _, e := range volumelist.Of(p.snap, p.now).Volumes {
		isUnused := e.State == volumelist.Current && len(e.Services) == 0 && !slices.Contains(handled, e.Name)
		if e.NodeID == from && isUnused && !e.Gone {
			unused = append(unused, e.Name)
		}
	}
	if len(unused) > 0 {
		p.notef("The %s, which no service uses, will stay on %s. To move one, run 'miniswarm volume move VOLUME NODE'.",
			volumesText(unused), p.name(from))
	}
	if len(stays) > 0 {
		return apierror.Conflict("some data cannot move, and stays on %s:\n  %s", p.name(from), strings.Join(stays, "\n  "))
	}
	return nil
}

func servicesText(users []user) string {
	var names []string
	for _, u := range users {
		names = append(names, u.service.Spec.Name)
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// moveAway plans the move of volumes that are tied together, to the best node that takes them.
func (p *preflight) moveAway(volumes []string, users []user, from string) error {
	if i := slices.IndexFunc(users, func(u user) bool { return u.pinnedBy != "" }); i >= 0 {
		return apierror.Conflict("the placement group stays with the directory %s", users[i].pinnedBy)
	}
	if err := p.checkMovesUnasked(volumes); err != nil {
		return err
	}
	if err := p.reachableSource(volumes[0], from); err != nil {
		return err
	}
	for _, name := range volumes {
		switch info, err := p.inspect(from, name); {
		case err != nil:
			return err
		case !info.Exists: // its users have not run yet
			continue
		}
		c, err := p.movable(name, from)
		if err != nil {
			return err
		}
		var reasons []string
		for _, to := range p.candidates(c) {
			free, err := p.checkMoveTarget(c, to)
			if err == nil {
				p.beginMove(c, cluster.TransferMove, to, free)
				return nil
			}
			reasons = append(reasons, "\n    "+err.Error())
		}
		return apierror.Conflict("no other node can take the data%s",
			strings.Join(reasons[:min(len(reasons), maxReasons)], ""))
	}
	return nil
}

// candidates returns the other nodes in the scheduler's order. Nodes with a standby copy come last, to keep that copy.
// Keeping the members of a replicated store apart matters more than both.
func (p *preflight) candidates(c volumeSet) []string {
	accounts := scheduler.FromSnapshot(p.snap)
	for _, t := range p.planned {
		misfit(p.snap, accounts, t.users, t.to, p.now)
	}
	first := max(0, slices.IndexFunc(c.users, func(u user) bool { return u.active }))
	var nodes, standbys []string
	for _, row := range accounts.Explain(c.users[first].task, p.now).Table {
		switch {
		case row.NodeID == c.from:
		case standbyOn(p.snap.Volume(c.volumes[0]), row.NodeID) != nil:
			standbys = append(standbys, row.NodeID)
		default:
			nodes = append(nodes, row.NodeID)
		}
	}
	nodes = append(nodes, standbys...)
	members := p.membersByNode(c.users)
	slices.SortStableFunc(nodes, func(a, b string) int { return members[a] - members[b] })
	return nodes
}
