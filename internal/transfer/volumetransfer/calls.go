package volumetransfer

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file makes the leader's calls to nodes for each step of a volume transfer: a move, a standby copy, or a restore
// (a failover to a copy). movesteps.go decides which step is due. A group has the volumes of one transfer, work is the
// state of the current step, and a leftover is what an earlier transfer has left on a node.

// Nodes are the calls to the nodes. [volumecopy.Client] implements and describes them.
type Nodes interface {
	Inspect(ctx context.Context, node, volume string) (volumecopy.Info, error)
	InspectPath(ctx context.Context, node string, p volumecopy.HostPath, replace bool) (volumecopy.Info, error)
	Precopy(context.Context, volumecopy.Transfer, func(volumecopy.Progress)) (volumecopy.Result, error)
	Finish(context.Context, volumecopy.Transfer, func(volumecopy.Progress)) (volumecopy.Result, error)
	CopyTogether(context.Context, []volumecopy.Transfer, func(volumecopy.Progress)) ([]volumecopy.Result, error)
	Activate(ctx context.Context, node string, a volumecopy.Activation) error
	Discard(ctx context.Context, node, volume, id string) (activated bool, err error)
	RemoveOutdated(ctx context.Context, node, volume string) (directoryGone bool, err error)
	Expiring(ctx context.Context, node string, needed, adopted []string) (replicadata.Expiring, error)
	Expire(ctx context.Context, node, volume string) error
	RemoveCopy(ctx context.Context, node, volume string) error
	PullImage(ctx context.Context, node string, image volumecopy.Image) error
}

// maxResumes is how often a step may fail and make progress again. A step that fails at the same place must end.
const maxResumes = 10

var errUncleaned = errors.New("the target has not yet deleted what an earlier transfer has left there")

// callStep makes the calls of a transfer's step once.
func (c *Coordinator) callStep(ctx context.Context, w *work, g group) error {
	switch g.Step {
	case cluster.StepFinish:
		return c.copyEach(ctx, w, g, c.cfg.Nodes.Finish)
	case cluster.StepActivate:
		return c.activate(ctx, g)
	}
	snap := c.cfg.Store.Snapshot()
	for _, v := range g.volumes {
		if hasLeftovers(snap.Volume(v.Name), g.To) { // they go first, so that cleaning never deletes what is new
			return errUncleaned
		}
	}
	if g.Kind == cluster.TransferRestore {
		return c.pullImages(ctx, snap, g)
	}
	select {
	case c.copies <- struct{}{}:
	default:
		c.updateAttempt(w, func(a *attempt) { a.err = nil }) // waiting for a turn is no failure
		select {
		case c.copies <- struct{}{}:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	defer func() { <-c.copies }()
	if g.Kind == cluster.TransferCopy {
		return c.copyToStandby(ctx, w, g)
	}
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error { return c.pullImages(ctx, snap, g) })
	both.Go(func() error { return c.copyEach(ctx, w, g, c.cfg.Nodes.Precopy) })
	return both.Wait()
}

func (c *Coordinator) transferOf(g group, v *cluster.Volume) volumecopy.Transfer {
	path, _ := volumecopy.FindHostPath(c.cfg.Store.Snapshot(), v.Name)
	return volumecopy.Transfer{ID: g.ID, Volume: v.Name, From: g.From, To: g.To, Host: path}
}

// copyEach makes a call for one volume after the other. The progress is that of all.
func (c *Coordinator) copyEach(
	ctx context.Context, w *work, g group,
	call func(context.Context, volumecopy.Transfer, func(volumecopy.Progress)) (volumecopy.Result, error),
) error {
	var before, after int64
	for _, v := range g.volumes {
		after += v.Transfer.Size
	}
	for _, v := range g.volumes {
		after -= v.Transfer.Size
		t := c.transferOf(g, v)
		t.Replace = v.OutdatedOn(g.To)
		_, err := call(ctx, t, func(p volumecopy.Progress) {
			p.Done, p.Total = before+p.Done, before+p.Total+after
			c.advanced(w, p)
		})
		if err != nil {
			return ofVolume(g, v, err)
		}
		before += v.Transfer.Size
	}
	return nil
}

// advanced notes progress. Earlier errors no longer count once data travels again.
func (c *Coordinator) advanced(w *work, p volumecopy.Progress) {
	c.updateAttempt(w, func(a *attempt) {
		if a.progress = p; a.err != nil && p.Done > 0 && a.resumed < maxResumes {
			a.err, a.resumed = nil, a.resumed+1
		}
	})
}

func ofVolume(g group, v *cluster.Volume, err error) error {
	if len(g.volumes) == 1 {
		return err
	}
	return fmt.Errorf("volume %s: %w", v.Name, err)
}

func (c *Coordinator) copyToStandby(ctx context.Context, w *work, g group) error {
	var transfers []volumecopy.Transfer
	snap := c.cfg.Store.Snapshot()
	for _, v := range g.volumes {
		// A renewal has no preflight, and must not replace a whole copy.
		info, err := c.inspect(ctx, snap, g.From, v.Name)
		if err != nil {
			return err
		}
		if err := checkWhole(snap, info, cluster.TransferCopy); err != nil {
			return volumecopy.Refuse(volumecopy.Unsupported, "the copy %v", err)
		}
		t := c.transferOf(g, v)
		t.Replace = v.Transfer.Replace
		if standby := standbyOn(v, g.To); standby != nil {
			t.MaxPause = standby.MaxPause
		}
		transfers = append(transfers, t)
	}
	results, err := c.cfg.Nodes.CopyTogether(ctx, transfers, func(p volumecopy.Progress) { c.advanced(w, p) })
	switch volumecopy.CodeOf(err) {
	case volumecopy.TooBusy:
		return fmt.Errorf("%w; 'miniswarm volume copy --max-pause' allows a longer pause", err)
	case volumecopy.OtherVolume:
		return fmt.Errorf("%w; %s", err, otherVolumeAdvice(g.volumes[0].Name, snap.NodeName(g.To)))
	}
	if err != nil {
		return err
	}
	byVolume := map[string]volumecopy.Result{}
	for i, r := range results {
		byVolume[transfers[i].Volume] = r
	}
	c.updateAttempt(w, func(a *attempt) { a.results = byVolume })
	return nil
}

// pullImages brings the images of the replicas to the target, so that they do not stop for a node that lacks them.
func (c *Coordinator) pullImages(ctx context.Context, snap *cluster.Snapshot, g group) error {
	pulled := map[volumecopy.Image]bool{}
	for _, u := range usersOfTransfer(snap, g) {
		image := volumecopy.Image{Name: u.task.Spec.ContainerSpec.Image, Auth: u.service.RegistryAuth}
		if u.active && !pulled[image] {
			switch err := c.cfg.Nodes.PullImage(ctx, g.To, image); {
			case volumecopy.CodeOf(err) != "":
				return fmt.Errorf("cannot get the image of %s: %w; %s", u.name(), err, advice.ProvideImage)
			case err != nil:
				return fmt.Errorf("cannot get the image of %s: %w", u.name(), err)
			}
			pulled[image] = true
		}
	}
	return nil
}

func (c *Coordinator) activate(ctx context.Context, g group) error {
	for _, v := range g.volumes {
		if v.Transfer.InPlace {
			continue
		}
		err := c.cfg.Nodes.Activate(ctx, g.To, volumecopy.Activation{
			ID: g.ID, Volume: v.Name, FromCopy: g.Kind == cluster.TransferRestore,
			Replace: v.Transfer.Replace || v.OutdatedOn(g.To),
		})
		if err != nil {
			return ofVolume(g, v, err)
		}
	}
	return nil
}

// clean deletes a leftover.
func (c *Coordinator) clean(ctx context.Context, w *work, volume string, left cluster.VolumeLeftover) error {
	if left.Copy {
		return c.cfg.Nodes.RemoveCopy(ctx, left.Node, volume)
	}
	activated, err := c.cfg.Nodes.Discard(ctx, left.Node, volume, left.Transfer)
	if err != nil || !activated {
		return err
	}
	c.updateAttempt(w, func(a *attempt) { a.activated = true })
	snap, err := c.cfg.Store.Read(ctx)
	if err != nil || !removesVolume(snap.Volume(volume), left) {
		return err
	}
	_, err = c.cfg.Nodes.RemoveOutdated(ctx, left.Node, volume)
	return err
}
