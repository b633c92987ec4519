package simulate

import (
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// Outcome is what events would lead to.
type Outcome struct {
	Moves []Move
	// Settled is false if the preview has reached its limit. Seconds is the time until the last change.
	Settled bool
	Seconds float64
	After   *cluster.Snapshot
}

// Limits of a preview, which end it if tasks crash again and again.
const (
	maxPreviewFrames  = 5000
	maxPreviewChanges = 4 * MaxTasks
	maxPreviewTime    = time.Hour
	// maxPreviewFailing is how long a preview goes on after the first task has failed.
	maxPreviewFailing = time.Minute
)

// Preview returns what the events would lead to, without the scheduled events, the duty and the loads. The world does
// not change.
func (w *World) Preview(events ...Event) (Outcome, error) {
	c := w.Clone()
	c.scheduledEvents, c.duty, c.traffic = nil, duty{}, nil
	for _, e := range events {
		if _, err := c.Do(e); err != nil {
			return Outcome{}, err
		}
	}
	var out Outcome
	limit := w.now.Add(maxPreviewTime)
	for frames, changes := 0, 0; frames < maxPreviewFrames && changes < maxPreviewChanges; frames++ {
		f, ok := c.StepBefore(limit)
		if !ok {
			break
		}
		changes, out.Seconds = changes+len(f.Changes), f.Time.Sub(w.now).Seconds()
		if soon := f.Time.Add(maxPreviewFailing); soon.Before(limit) && slices.ContainsFunc(f.Changes, isFailure) {
			limit = soon
		}
	}
	out.After, out.Settled = c.Snapshot(), c.Settled()
	out.Moves = Moves(w.Snapshot(), out.After)
	return out, nil
}
