package ui

import (
	"context"
	"iter"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/leaderwork"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
)

// A sandbox is a simulated cluster that the user can change at any step of its timeline. The simulator (a world) yields
// one frame for each step, and a source stores them. A moment is the cluster at one step. To change the past, the world
// is restored from a checkpoint, and the later steps are discarded.

// After a change, a cluster is simulated until it settles or reaches one of these limits. Traffic and tasks that crash
// may never settle, so they get maxRunTime.
const (
	maxRunTime    = time.Minute
	maxRunSteps   = 5000
	maxRunChanges = 500_000
)

// copyID is the id of a sandbox that began as a copy.
const copyID = "copy"

// maxCheckpoints limits the memory of a sandbox: each checkpoint is as large as the cluster.
const maxCheckpoints = 16

// checkpoint is the world of a sandbox at a step. It has what frames lack, such as which tasks are to crash.
type checkpoint struct {
	step  int
	world *simulate.World
}

// newSandbox returns a simulated cluster with a few services, which reserve about half of it. The script or the
// strategy of t places them, if it has one.
func newSandbox(ctx context.Context, nodes int, t strategyRun) (*source, error) {
	world, err := scenario.Sandbox(nodes)
	if err == nil && t.Strategy != "" {
		err = world.SetStrategy(t.Strategy)
	} else if err == nil {
		err = useScript(ctx, world, t.Script)
	}
	if err != nil {
		return nil, err
	}
	s := newSource(sourceInfo{ID: kindSandbox, Kind: kindSandbox, Title: "Sandbox", CanChange: true})
	if t.Script != "" {
		s.Title = "Sandbox with your strategy"
	}
	s.add(world.Frame())
	perFiveNodes := func(n int) string { return strconv.Itoa(max(1, n*nodes/5)) }
	for _, f := range []form{
		{"name": "web", "replicas": perFiveNodes(8), "cpus": "0.25", "memory": "512M"},
		{"name": "api", "replicas": perFiveNodes(6), "cpus": "0.5", "memory": "1G", "spread": "zone"},
		{"name": "db", "replicas": perFiveNodes(2), "cpus": "1", "memory": "4G", "constraint": "node.labels.zone!=c"},
		{"name": "queue", "replicas": perFiveNodes(3), "cpus": "0.5", "memory": "2G"},
	} {
		f["kind"], f["image"] = "deploy", f["name"]+":1"
		c, err := f.change(world.Snapshot())
		if err != nil {
			return nil, err
		}
		frame, err := world.Do(c)
		if err != nil {
			return nil, err
		}
		s.add(frame)
		s.run(ctx, world, 0)
	}
	if err := budgetOf(ctx).Err; err != nil {
		return nil, err
	}
	s.link.nodes, s.link.script = nodes, t.Script
	s.publishLink()
	return s, nil
}

// copyToSandbox returns a sandbox that has the history up to the moment.
func (m *moment) copyToSandbox() *source {
	title := "Sandbox (copy of " + m.source.Title + ")"
	s := newSource(sourceInfo{ID: copyID, Kind: kindSandbox, Title: title, CanChange: true})
	s.status.First = m.number + 1 - len(m.frames)
	for i := range m.frames {
		s.add(m.frames[i])
	}
	world := m.newWorld()
	_, stepped := world.StepBefore(world.Now().Add(maxRunTime))
	s.status.Unsettled = stepped || !world.Settled()
	if m.source.Kind == kindLesson {
		s.link = link{lesson: m.source.ID, at: m.number}
	}
	s.publishLink()
	m.source.mu.Lock()
	defer m.source.mu.Unlock()
	s.colors = maps.Clone(m.source.colors)
	if len(m.frames) == len(m.source.frames) {
		s.Exercise = m.source.Exercise
	}
	return s
}

// world returns a simulation that continues from the moment. The caller holds source.simulating.
func (m *moment) world(ctx context.Context) (*simulate.World, error) {
	for _, c := range slices.Backward(m.source.checkpoints) {
		if c.step <= m.number {
			world := setWorldBudget(c.world.Clone(), nil) // replayed steps do not count against the script's budget
			for range m.number - c.step {
				if ended(ctx) {
					return nil, ctx.Err()
				}
				world.Step() // a simulation repeats itself exactly
			}
			return world, nil
		}
	}
	return m.newWorld(), nil
}

// ended reports whether a context has ended. WebAssembly has one thread, which the context's timer needs too.
func ended(ctx context.Context) bool {
	runtime.Gosched()
	return ctx.Err() != nil
}

func (m *moment) newWorld() *simulate.World {
	return leaderwork.Add(simulate.FromFrame(m.frame(), simulate.Options{}))
}

// apply makes a change in a sandbox after a step. What follows from it replaces the later steps.
func (s *source) apply(ctx context.Context, number int, c *change) error {
	s.simulating.Lock()
	defer s.simulating.Unlock()
	m := s.at(number)
	world, err := m.world(ctx)
	if err != nil {
		return err
	}
	frame, err := world.Do(c)
	if err != nil {
		return err
	}
	if err := m.recordInLink(c, frame); err != nil {
		return err
	}
	defer s.publishLink()
	s.truncate(m.number)
	s.checkpoints = slices.DeleteFunc(s.checkpoints, func(c checkpoint) bool { return c.step > m.number })
	s.checkpoints = append(s.checkpoints, checkpoint{s.add(frame), world})
	s.checkpoints = slices.Delete(s.checkpoints, 0, max(0, len(s.checkpoints)-maxCheckpoints))
	s.run(ctx, continuation(ctx, world), c.lasts)
	return nil
}

// continuation returns the world in which the steps after a change are simulated. A clone has a new orchestrator, so
// only a clone's steps can be repeated by another one.
func continuation(ctx context.Context, changed *simulate.World) *simulate.World {
	return setWorldBudget(changed.Clone(), budgetOf(ctx))
}

// run adds the next steps of a world.
func (s *source) run(ctx context.Context, world *simulate.World, lasts time.Duration) {
	for frame := range consequences(ctx, world, lasts) {
		s.add(frame)
	}
	budget := budgetOf(ctx)
	s.update(func() {
		s.status.Unsettled, s.status.Mistake = budget.Spent() || !world.Settled(), scriptErrorIn(budget.Err)
	})
}

// consequences yields the steps after a change that lasts for some time. A preview and a sandbox both end with them.
func consequences(ctx context.Context, world *simulate.World, lasts time.Duration) iter.Seq[simulate.Frame] {
	return func(yield func(simulate.Frame) bool) {
		end, budget := world.Now().Add(max(maxRunTime, lasts)), budgetOf(ctx)
		maySettle := world.Traffic() == nil
		for steps, changes := 0, 0; steps < maxRunSteps && changes < maxRunChanges; steps++ {
			frame, ok := stepOn(ctx, world, end)
			cutShort := ctx.Err() != nil || budget.Spent() // such a step could not be repeated
			if !ok || cutShort || !yield(frame) {
				return
			}
			changes += len(frame.Changes)
			maySettle = maySettle && !slices.ContainsFunc(frame.Changes, isFailure)
			if later := frame.Time.Add(maxRunTime); maySettle && later.After(end) {
				end = later
			}
		}
	}
}

func isFailure(ev cluster.Event) bool {
	t, isTask := ev.New.(*cluster.Task)
	return isTask && failed(t)
}

// stepOn returns the next step of a run that ends at a time. Without traffic, the last step may lie far beyond that
// time, because waiting costs nothing. Traffic is played second by second, for hours if the autoscaler waits to shrink.
func stepOn(ctx context.Context, world *simulate.World, end time.Time) (simulate.Frame, bool) {
	const slice = 10 * time.Second
	for limit := world.Now(); !ended(ctx); {
		if world.Traffic() == nil && world.Now().Before(end) {
			return world.Step()
		}
		if limit = limit.Add(slice); world.Traffic() == nil || limit.After(end) {
			limit = end
		}
		if frame, ok := world.StepBefore(limit); ok || limit.Equal(end) {
			return frame, ok
		}
	}
	return simulate.Frame{}, false
}
