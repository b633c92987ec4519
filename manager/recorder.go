package manager

import (
	"context"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/raftstore"
)

// A recording is a sequence of frames ([simulate.Frame]). The first is a full frame, with the cluster's whole state.
// Each later frame has one pass of the orchestrator and the changes that followed it.

// frameBuffer is how many frames a subscriber may lag behind before it is dropped. The leader never waits for one.
const frameBuffer = 4096

// subscriber gets the frames of the orchestrator loop.
type subscriber struct {
	frames     chan simulate.Frame
	done       <-chan struct{}
	replayable bool
	started    bool // it has got its full frame
}

// Frames returns what the orchestrator sees and decides, beginning with a full frame. The frames have no managers, and
// nothing in them is masked. The channel is closed when the term ends or the reader lags, and some time after ctx ends.
//
// The orchestrator remembers more than a snapshot has. If replayable is set, it starts anew from the first frame, as it
// does in a new term, so that a replay can start from the same point.
func (m *Manager) Frames(ctx context.Context, replayable bool) (<-chan simulate.Frame, error) {
	s := &subscriber{frames: make(chan simulate.Frame, frameBuffer), done: ctx.Done(), replayable: replayable}
	for {
		select {
		case m.subscribe <- s:
			return s.frames, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(retryPause):
			if self, _, _ := m.Leader(); !self {
				return nil, &raftstore.ErrNotLeader{}
			}
		}
	}
}

// recorder makes frames of the passes of one orchestrator loop. It costs nothing without subscribers.
type recorder struct {
	subscribers []*subscriber
	// frame has the latest pass and the changes since. It is sent before the next pass, with the effects of its decisions.
	frame simulate.Frame
}

func (r *recorder) observe(batch []cluster.Event) {
	if r.frame.Pass != nil {
		r.frame.Changes = append(r.frame.Changes, batch...)
	}
}

func (r *recorder) scaled(step autoscale.Step) {
	if r.frame.Pass != nil {
		r.frame.Autoscaling = append(r.frame.Autoscaling, step)
	}
}

// plan runs a pass of the planner and records it.
func (r *recorder) plan(
	p *orchestrator.Planner, snap *cluster.Snapshot, now time.Time, ids cluster.IDs,
) orchestrator.Plan {
	last := r.frame
	last.Time, last.Snapshot, r.frame = now, snap, simulate.Frame{}
	anew := slices.ContainsFunc(r.subscribers, func(s *subscriber) bool { return s.replayable && !s.started })
	if anew {
		p.Resume(snap, p.Failures())
	}
	r.subscribers = slices.DeleteFunc(r.subscribers, func(s *subscriber) bool {
		if s.started && !s.send(last) {
			return true
		}
		if s.started && !(anew && s.replayable) {
			return false
		}
		s.started = true
		return !s.send(simulate.Frame{
			Time: now, Before: snap, Snapshot: snap, Full: true, Replayable: s.replayable, Failures: p.Failures(),
		})
	})
	if len(r.subscribers) == 0 {
		return p.Next(snap, now, ids)
	}
	drawn := &recordedIDs{source: ids}
	plan := p.Next(snap, now, drawn)
	r.frame = simulate.Frame{Before: snap, Decisions: plan.Decisions, Pass: &simulate.Pass{Time: now, IDs: drawn.ids}}
	return plan
}

// send passes a frame on. It ends the subscription and returns false if the subscriber has left or lags.
func (s *subscriber) send(f simulate.Frame) bool {
	select {
	case <-s.done:
	default:
		select {
		case s.frames <- f:
			return true
		default:
		}
	}
	close(s.frames)
	return false
}

// end ends all subscriptions.
func (r *recorder) end() {
	for _, s := range r.subscribers {
		close(s.frames)
	}
	*r = recorder{}
}

// recordedIDs remembers the ids that it returns.
type recordedIDs struct {
	source cluster.IDs
	ids    []string
}

func (d *recordedIDs) Next() string {
	d.ids = append(d.ids, d.source.Next())
	return d.ids[len(d.ids)-1]
}
