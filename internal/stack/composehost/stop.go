package composehost

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
)

// stop performs the steps of a takeover. Each may be repeated.
func (h Host) stop(ctx context.Context, req api.TakeOverRequest) error {
	defer h.Records.lock(req.Stack)()
	found, err := h.find(ctx, api.ComposeQuery{Names: []string{req.Project}})
	if err != nil {
		return err
	}
	if len(found) == 0 || !isAsPlanned(found[0], req) {
		return errors.New("the project has changed since the deployment began, so nothing was stopped")
	}
	if err := h.record(ctx, found[0], req); err != nil {
		return fmt.Errorf("nothing was stopped, because the way back cannot be recorded: %w", err)
	}
	for _, l := range req.Loans {
		if err := h.Replicas.Lend(ctx, l); err != nil {
			return fmt.Errorf("pass on the anonymous volume at %s to %s: %w", l.Target, l.Service, err)
		}
	}
	for _, group := range req.Stop {
		if err := ctx.Err(); err != nil {
			return err
		}
		var g errgroup.Group
		for _, id := range group {
			// The engine finishes a canceled stop, which the way back must not overtake.
			g.Go(func() error { return h.stopForGood(context.WithoutCancel(ctx), id) })
		}
		if err := g.Wait(); err != nil {
			return fmt.Errorf("stop containers: %w", err)
		}
	}
	return h.removeNetworks(ctx, takeover.ReplacedNetworks(found[0], req.KeptNetworks))
}

// stopForGood keeps the restart policy until the last moment. If a crashing container exited before the stop, the
// engine would not note that it was stopped, which [takeover.DormantPolicy] relies on.
func (h Host) stopForGood(ctx context.Context, id string) error {
	if err := h.Engine.DisableRestart(ctx, id); err != nil {
		return fmt.Errorf("turn off the restart policy of container %.12s: %w", id, err)
	}
	return h.Engine.Stop(ctx, id, nil)
}

func (h Host) removeNetworks(ctx context.Context, networks []api.ComposeNetwork) error {
	for _, n := range networks {
		if err := h.Engine.RemoveNetwork(ctx, n.ID); err != nil {
			return fmt.Errorf("remove network %s: %w", n.Name, err)
		}
	}
	_ = h.ReportRoutes(ctx) // the periodic report follows
	return nil
}

// isAsPlanned reports whether the request covers exactly this project. Builds and pulls may have taken minutes.
func isAsPlanned(p api.ComposeProject, req api.TakeOverRequest) bool {
	var ids []string
	isAnonymous := make(map[string]bool)
	for _, c := range p.Containers {
		if c.Running || !c.OneOff {
			ids = append(ids, c.ID)
		}
		for _, m := range c.Mounts {
			isAnonymous[m.Source] = m.Anonymous
		}
	}
	planned := slices.Concat(req.Stop...)
	slices.Sort(ids)
	slices.Sort(planned)
	hasGuests := takeover.HasGuests(takeover.ReplacedNetworks(p, req.KeptNetworks))
	lendsOther := slices.ContainsFunc(req.Loans, func(l api.VolumeLoan) bool { return !isAnonymous[l.Volume] })
	return slices.Equal(ids, planned) && !hasGuests && !lendsOther
}
