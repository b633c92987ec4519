package scenario

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/strategy"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file runs a scenario in a simulated cluster (the world), and collects the timeline, metrics and answers to the
// scenario's questions. A frame is the world's state and decisions at one step; a full frame lists all objects.

const (
	// maxSettle is how long a scenario without "until" goes on after its last event.
	maxSettle = 10 * time.Minute
	// maxFrames and maxChanges bound the work and the memory of a run.
	maxFrames  = 200_000
	maxChanges = 10 * simulate.MaxTasks
)

// RunIn is how long a new stack runs before it gets a load from outside the scenario. Until then the autoscaler would
// take an overload for the cost of starting.
const RunIn = 30 * time.Second

// RunOptions change how a scenario is played.
type RunOptions struct {
	// Strategy replaces the scenario's unless it is empty.
	Strategy scheduler.Strategy
	// Script replaces the scenario's strategy unless it is nil.
	Script *strategy.Script
	// Then is applied at the scenario's end, and played until the world has settled. The result's moves are counted
	// from there.
	Then Event
}

// Entry is a line of the timeline. Seconds count from the beginning.
type Entry struct {
	Seconds float64
	simulate.Line
}

// Result is what has happened in a scenario or a recording.
type Result struct {
	Strategy scheduler.Strategy
	Timeline []Entry
	// Answers are in the order of the questions.
	Answers []Answer
	// Moves is nil unless the scenario begins with a cluster, or has RunOptions.Then.
	Moves   []simulate.Move
	Nodes   []scheduler.NodeUsage
	Figures simulate.Figures
	Loads   []LoadResult `json:",omitempty"`
	// Seconds is when the last thing happened. Settled is false if more was under way at the end.
	Seconds float64
	Settled bool
	// Last is the last frame.
	Last      simulate.Frame `json:"-"`
	Questions []Question     `json:"-"`

	began time.Time
	meter simulate.Meter
	waits startWaits
	// decided has the frames that the answers may need for their reasons.
	decided         []simulate.Frame
	frames, changes int
}

// Observe adds a frame to the result. The first one must be full.
func (r *Result) Observe(f simulate.Frame) {
	if r.frames == 0 {
		r.began, r.Answers = f.Time, make([]Answer, len(r.Questions))
		r.Strategy = scheduler.StrategyOf(f.Snapshot.Cluster())
		if f.Scorer != nil {
			r.Strategy = scheduler.Strategy(f.Scorer.Name())
		}
	}
	r.Last, r.Seconds = f, f.Time.Sub(r.began).Seconds()
	r.frames, r.changes = r.frames+1, r.changes+len(f.Changes)
	r.meter.Observe(f)
	r.waits.observe(f)
	for _, l := range f.Lines() {
		l.Tasks = nil
		r.Timeline = append(r.Timeline, Entry{r.Seconds, l})
	}
	if slices.ContainsFunc(r.Questions, func(q Question) bool { return q.needs(f) }) {
		r.decided = append(r.decided, f)
	}
}

// needs reports whether the frame has a decision about the replica that the question asks for.
func (q Question) needs(f simulate.Frame) bool {
	if q.Where == "" {
		return false
	}
	for _, d := range f.Decisions {
		for _, id := range d.Tasks {
			t := f.Snapshot.Task(id)
			if t != nil && (strings.HasPrefix(id, q.Where) || strings.HasSuffix(simulate.TaskName(f.Snapshot, t), q.Where)) {
				return true
			}
		}
	}
	return false
}

// answer answers the questions with that AnswerAt.
func (r *Result) answer(at time.Duration) (err error) {
	for i, q := range r.Questions {
		if q.AnswerAt != at {
			continue
		}
		present := r.Last
		if at > 0 { // time has passed since the last frame
			present.Time = r.began.Add(at)
		}
		r.Answers[i], err = q.Answer(append(slices.Clip(r.decided), present))
		switch {
		case err != nil && q.Where != "": // also asked by --why
			return fmt.Errorf("cannot explain the placement of %q: %w", q.Where, err)
		case err != nil:
			return fmt.Errorf("cannot answer %q: %w", q.Text(), err)
		}
	}
	return nil
}

// Finish computes the metrics and the remaining answers after the last frame.
func (r *Result) Finish() error {
	r.Figures, r.Nodes, r.Loads = r.meter.Figures(), nodeUsage(r.Last), loadResults(r.Last, r.waits.longest)
	err := r.answer(0)
	r.decided, r.meter = nil, simulate.Meter{}
	return err
}

// nodeUsage returns the usage of all nodes. A node that is down has no tasks and nothing free, as in the metrics. The
// leader counts otherwise, because such a node never reports that its tasks have ended.
func nodeUsage(f simulate.Frame) []scheduler.NodeUsage {
	nodes := scheduler.Usage(f.Snapshot)
	for i, u := range nodes {
		if isDown(f, u.NodeID) {
			nodes[i] = scheduler.NodeUsage{
				NodeID: u.NodeID, Hostname: u.Hostname, Total: u.Total,
				State: string(swarm.NodeStateDown), Availability: u.Availability,
			}
		}
	}
	return nodes
}

// isDown reports whether a node is off or cut off, even if no leader has noticed that.
func isDown(f simulate.Frame, nodeID string) bool {
	n := f.Snapshot.Node(nodeID)
	return n == nil || f.Silent[nodeID] || n.Status.State == swarm.NodeStateDown
}

// Err returns an error for each answer that is not the expected one.
func (r *Result) Err() error {
	var errs []error
	for i, q := range r.Questions {
		if got := r.Answers[i].Value; !q.Accepts(got) {
			errs = append(errs, fmt.Errorf("the answer to %q is %s, but the scenario expects %s", q.Text(), got, q.Expect))
		}
	}
	return errors.Join(errs...)
}

// Run plays the scenario to its end. An event that the world refuses ends it with an error.
func (s *Scenario) Run(ctx context.Context, opts RunOptions) (*Result, error) {
	own := *s
	if own.Use(opts); own.Script != nil {
		own.Script = own.Script.WithContext(ctx)
	}
	if s.Until > 0 && !opts.Then.Empty() { // the world runs on for Then, but the scenario has ended
		own.Events = slices.DeleteFunc(slices.Clone(s.Events), func(e Event) bool { return e.At > s.Until })
	}
	w, err := own.World()
	if err != nil {
		return nil, err
	}
	r := &Result{Questions: s.Questions}
	r.Observe(w.Frame())
	var before *cluster.Snapshot
	// What is under way in a real cluster is no effect of opts.Then.
	if s.From != nil && (s.Stack != nil || s.Generate != nil || len(own.Events) > 0 || opts.Then.Empty()) {
		before = w.Snapshot()
	}
	if err := s.play(ctx, w, r); err != nil {
		return nil, err
	}
	if !opts.Then.Empty() {
		before = cmp.Or(before, w.Snapshot())
		at := w.Now()
		if opts.Then.Load != nil && s.Stack != nil && s.Until == 0 && !s.hasLoad() {
			at = at.Add(RunIn)
		}
		w.Schedule(at, opts.Then)
		if err := r.settle(ctx, w); err != nil {
			return nil, cmp.Or(r.Last.Err, err) // a refusal needs no time, because the user named none
		}
	}
	if r.Settled = w.Settled(); before != nil {
		r.Moves = append([]simulate.Move{}, simulate.Moves(before, w.Snapshot())...)
	}
	return r, cmp.Or(r.Finish(), ctx.Err()) // an interrupted script leaves wrong metrics
}

// play plays the scenario's own events, and answers the questions that have a time.
func (s *Scenario) play(ctx context.Context, w *simulate.World, r *Result) error {
	stops := []time.Duration{s.Until}
	for _, q := range s.Questions {
		if stops = append(stops, q.AnswerAt); s.Until > 0 && q.AnswerAt > s.Until {
			return fmt.Errorf("%q is answered at %s, after the end at %s: set a later \"until\" or --until",
				q.Text(), q.AnswerAt, s.Until)
		}
	}
	for _, e := range s.Events {
		if s.Until == 0 {
			stops = append(stops, e.At)
		}
	}
	slices.Sort(stops)
	for _, at := range slices.Compact(stops) {
		if at == 0 {
			continue
		}
		for f := range w.Until(r.began.Add(at)) {
			if err := r.take(ctx, f); err != nil {
				return err
			}
		}
		if err := r.answer(at); err != nil {
			return err
		}
	}
	if s.Until > 0 {
		return nil
	}
	return r.settle(ctx, w)
}

func (r *Result) settle(ctx context.Context, w *simulate.World) error {
	began := w.Now()
	limit := func() time.Time { // a load may change for longer
		return began.Add(max(0, w.Traffic().End().Sub(began)) + maxSettle)
	}
	for f, ok := w.StepBefore(limit()); ok; f, ok = w.StepBefore(limit()) {
		if err := r.take(ctx, f); err != nil {
			return err
		}
	}
	return nil
}

// take observes a simulated frame, and returns an error if the run must end.
func (r *Result) take(ctx context.Context, f simulate.Frame) error {
	r.Observe(f)
	switch at := f.Time.Sub(r.began); {
	case f.Err != nil:
		return fmt.Errorf("at %s: %w", at, f.Err)
	case r.frames > maxFrames || r.changes > maxChanges:
		return fmt.Errorf("at %s: a simulation has at most %d steps and %d changes to tasks, services and nodes: "+
			"end it earlier with --until", at, maxFrames, maxChanges)
	}
	return context.Cause(ctx)
}
