package volumehost

import "github.com/miniswarm/miniswarm/internal/transfer/volumecopy"

// A synchronized export reads volumes on several nodes for one consistent backup. This file makes a node wait for the
// others at each [volumecopy.Stage], so that all of them have their writing containers paused at the same time.

// waitAt waits for the other nodes if the request is a synchronized export.
func (c *conversation) waitAt(stage volumecopy.Stage) error {
	if !c.req.Synchronized {
		return nil
	}
	_, err := c.link.WaitAt(volumecopy.Barrier{Stage: stage})
	return err
}

// withOtherNodes repeats an attempt as often as the client asks, because a retry must include all nodes.
func (c *conversation) withOtherNodes(attempt func() error) error {
	for attempts := 1; ; attempts++ {
		failure := attempt()
		busy := volumecopy.CodeOf(failure) == volumecopy.TooBusy
		if failure != nil && !busy {
			return failure
		}
		switch retry, err := c.link.WaitAt(volumecopy.Barrier{Stage: volumecopy.StageCaptured, TooBusy: busy}); {
		case err != nil:
			return err
		case retry:
		case busy:
			return volumecopy.Refuse(volumecopy.TooBusy, "no consistent copy in %d attempts: %v", attempts, failure)
		default:
			return nil
		}
	}
}

// synchronizedCopy is a local copy that pauses the writers when all nodes are ready to.
type synchronizedCopy struct{ *localCopy }

func (s synchronizedCopy) Capture() error {
	if err := s.c.waitAt(volumecopy.StageCopied); err != nil {
		return err
	}
	// The pause would wait for this too, but with the other nodes paused.
	if err := s.c.awaitStarted(s.c.ctx, s.volumes); err != nil {
		return err
	}
	if _, err := s.Pass(); err != nil {
		return err
	}
	if err := s.c.waitAt(volumecopy.StageReady); err != nil {
		return err
	}
	return s.localCopy.Capture()
}
