package volumetransfer

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/service/jobschedule"
)

// This file validates and begins 'volume copy', which keeps a standby copy of a volume on another node for a failover.
// A [preflight] checks one request against a snapshot and collects its changes. Volumes are tied if the same replicas
// use them, and are then copied together.

// Copy begins to make or renew a standby copy of a volume and all that is tied to it, or ends its schedule.
func (c *Coordinator) Copy(ctx context.Context, volume string, req api.TransferRequest) (api.TransferPlans, error) {
	plan, err := planCopy(volume, req)
	if err != nil {
		return api.TransferPlans{}, err
	}
	return c.request(ctx, req.DryRun, plan)
}

func planCopy(volume string, req api.TransferRequest) (func(*preflight) error, error) {
	var schedule *jobschedule.Schedule
	if req.Schedule != nil {
		var err error
		if schedule, err = parseSchedule(strings.TrimSpace(*req.Schedule), req.Timezone); err != nil {
			return nil, apierror.BadRequest("%v", err)
		}
	}
	return func(p *preflight) error {
		to, err := p.findNode(req.Node)
		switch {
		case err != nil:
			return err
		case req.Schedule != nil && schedule == nil:
			return p.endSchedule(volume, to)
		}
		volumes, err := p.planStandbyCopy(volume, to, req)
		if err == nil && schedule != nil {
			p.setSchedule(volumes, to, schedule)
		}
		return err
	}, nil
}

// planStandbyCopy plans a copy, and returns its volumes.
func (p *preflight) planStandbyCopy(volume, to string, req api.TransferRequest) ([]string, error) {
	v := p.snap.Volume(volume)
	if p.joinUnderway(v, cluster.TransferCopy, to) {
		return groupOf(p.snap, v).names(), nil
	}
	ref := req.From
	if standby := standbyOn(v, to); ref == "" && standby != nil && len(p.snap.VolumeNodes(volume)) > 1 &&
		p.snap.Node(standby.From) != nil {
		ref = standby.From
	}
	from, err := p.source(volume, ref)
	if err != nil {
		return nil, err
	}
	if from == to {
		return nil, apierror.Conflict("volume %s is on %s itself; choose another node for the copy", volume, p.name(to))
	}
	c, err := p.measure(volume, from, usersOn(p.snap, from))
	if err != nil {
		return nil, err
	}
	if err := p.checkNoOtherTransfer(c.volumes, cluster.TransferCopy); err != nil {
		return nil, err
	}
	if err := p.reachable(to); err != nil {
		return nil, err
	}
	c.volumes = slices.DeleteFunc(c.volumes, func(name string) bool { return name != volume && p.skipsCopy(name, to) })
	for _, name := range c.volumes {
		if err := checkWhole(p.snap, c.infos[name], cluster.TransferCopy); err != nil {
			return nil, apierror.Conflict("a copy from %s %v", p.name(from), err)
		}
		standby := standbyOn(p.snap.Volume(name), to)
		if standby != nil && standby.From != from && !standby.Taken.IsZero() && !req.Force {
			return nil, apierror.Conflict("the copy of volume %s on %s has the data of %s, not of %s; "+
				"choose another node, or add --force to overwrite it", name, p.name(to), p.name(standby.From), p.name(from))
		}
		if err := p.checkStandby(c, name, to); err != nil && !req.Force {
			return nil, err
		}
	}
	free, err := p.checkSpace(c, to, cluster.TransferCopy)
	if err != nil {
		return nil, err
	}
	p.begin(c, cluster.TransferCopy, to, free)
	for _, name := range c.volumes {
		v := p.edit(name)
		if standbyOn(v, to) == nil {
			v.Copies = append(v.Copies, cluster.StandbyCopy{Node: to})
		}
		v.Transfer.Replace = req.Force
		standby := standbyOn(v, to)
		standby.MaxPause = cmp.Or(max(0, req.MaxPause), standby.MaxPause)
		if standby.Tried = p.now; standby.Taken.IsZero() {
			standby.From = from // otherwise when the new copy is complete
		}
	}
	return c.volumes, nil
}

// checkStandby refuses to overwrite a standby copy with a volume that it was not made of.
func (p *preflight) checkStandby(c volumeSet, name, to string) error {
	there, err := p.inspect(to, name)
	if err == nil && there.Copy.OfOther(c.infos[name]) {
		return apierror.Conflict(
			"the standby copy on %s is of an earlier volume %s, not of the one that %s has now; %s",
			p.name(to), name, p.name(c.from), otherVolumeAdvice(name, p.name(to)))
	}
	return err
}

func (p *preflight) setSchedule(volumes []string, to string, s *jobschedule.Schedule) {
	for _, name := range volumes {
		if standby := standbyOn(p.edit(name), to); standby != nil {
			standby.Schedule, standby.Timezone, standby.Tried = s.Expression, s.Zone.String(), p.now
		}
	}
	p.notef("The copy is renewed on the schedule %s, next at %s.", s, s.Next(p.now).Format(time.DateTime))
}

// endSchedule needs neither node, so it also works when one is gone.
func (p *preflight) endSchedule(volume, to string) error {
	first := standbyOn(p.snap.Volume(volume), to)
	if first == nil {
		return apierror.Conflict("%s has no copy of volume %s; 'miniswarm volume ls' shows the copies", p.name(to), volume)
	}
	names, _ := tied(usersOn(p.snap, first.From), volume)
	for _, name := range names {
		if standbyOn(p.snap.Volume(name), to) == nil {
			continue
		}
		v := p.edit(name)
		standby := standbyOn(v, to)
		if standby.Schedule, standby.Timezone, standby.Error = "", "", ""; standby.Taken.IsZero() && v.Transfer == nil {
			dropStandby(v, to)
		}
		p.notef("The copy of volume %s on %s has no schedule from now on. What was copied stays there.", name, p.name(to))
	}
	return nil
}
