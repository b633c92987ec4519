package challenge

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/strategy"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
	"github.com/miniswarm/miniswarm/scheduler"
)

const testedSeeds = 100

func each(t *testing.T, test func(*testing.T, *Challenge)) {
	all, err := All()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range all {
		t.Run(c.ID, func(t *testing.T) { test(t, c) })
	}
}

// play plays a seed with a built-in strategy or a script. It also returns the frames.
func play(t *testing.T, c *Challenge, player string, seed uint64) (Outcome, []simulate.Frame) {
	t.Helper()
	var w *simulate.World
	if strings.Contains(player, "def score") {
		script, err := strategy.Compile("test", []byte(player))
		if err != nil {
			t.Fatal(err)
		}
		w = simulate.New(simulate.Options{})
		w.SetScorer(script)
	} else {
		w = simulate.New(simulate.Options{Strategy: scheduler.Strategy(player)})
	}
	var frames []simulate.Frame
	out, err := c.Play(w, seed, func(f simulate.Frame) bool { frames = append(frames, f); return true })
	if err != nil {
		t.Fatal(err)
	}
	if out.Waiting == 0 && out.Figure < out.Bound {
		t.Errorf("%+v is below the bound, with %s", out, player)
	}
	return out, frames
}

// With -v this prints the table of the challenges.
func TestOnlyTheSolutionHolds(t *testing.T) {
	each(t, func(t *testing.T, c *Challenge) {
		for _, p := range [][2]string{{"spread", "spread"}, {"pack", "pack"}, {"solution", c.Solution}} {
			var figures []float64
			var sum, bounds float64
			passes, inARow := 0, 0
			for _, seed := range testseed.Range(t, testedSeeds) {
				out, _ := play(t, c, p[1], seed+1)
				figures, sum, bounds = append(figures, out.Figure), sum+out.Figure, bounds+out.Bound
				if inARow++; out.Passed {
					passes++
				} else if inARow = 0; p[0] == "solution" {
					t.Errorf("the solution fails: %+v", out)
				}
				if inARow == Seeds && p[0] != "solution" {
					t.Errorf("%s solves the challenge on the seeds up to %d", p[0], out.Seed)
				}
			}
			t.Logf("%-8s mean %.1f (%.1f to %.1f), bound %.1f, passes %d of %d", p[0], sum/testedSeeds,
				slices.Min(figures), slices.Max(figures), bounds/testedSeeds, passes, testedSeeds)
		}
	})
}

// No new seeds: these are the seeds that the product plays.
func TestRememberingOneSeedIsNoSolution(t *testing.T) {
	each(t, func(t *testing.T, c *Challenge) {
		_, frames := play(t, c, c.Solution, 1)
		script, seen := "places = [", map[string]bool{}
		for _, f := range frames {
			for task := range f.Snapshot.Tasks() {
				if name := simulate.TaskName(f.Snapshot, task); task.Running() && !seen[name] {
					seen[name] = true
					script += fmt.Sprintf("(%q, %q), ", task.ServiceAnnotations.Name, simulate.NodeName(f.Snapshot, task.NodeID))
				}
			}
		}
		script += "]\ndef score(task, node):\n" +
			"  return len([p for p in places if p == (task.service, node.name)]) > node.service_tasks\n"
		var passed []uint64
		for seed := range uint64(Seeds) {
			if out, _ := play(t, c, script, seed+1); out.Passed {
				passed = append(passed, out.Seed)
			}
		}
		if !slices.Contains(passed, 1) || len(passed) > Seeds/2 {
			t.Errorf("it passes the seeds %v; want the one that it remembers, and few others", passed)
		}
	})
}

func TestLeavingTasksOutIsNoSolution(t *testing.T) {
	each(t, func(t *testing.T, c *Challenge) {
		for _, service := range []string{"web", "mail"} {
			script := strings.Replace(c.Solution, ":\n", fmt.Sprintf(":\n    if task.service == %q: return None\n", service), 1)
			if out, _ := play(t, c, script, 1); out.Passed || out.Waiting == 0 || math.IsNaN(out.Figure) {
				t.Errorf("without %s: %+v", service, out)
			}
		}
	})
}

// play compares each outcome with its bound.
func TestArbitraryPlacementsStayAboveTheBound(t *testing.T) {
	each(t, func(t *testing.T, c *Challenge) {
		for _, seed := range testseed.Range(t, 50) {
			play(t, c, fmt.Sprintf(`def score(task, node):
				return (node.tasks > 0 and %d, hash(node.name + task.service) * %d %% 101)`, seed%2, seed+7), seed)
		}
	})
}

// Two bounds are zero, and one is the least time of the model. This one is checked against all sets of machines.
func TestFewerMachinesThanTheBoundAreTooSmall(t *testing.T) {
	for _, seed := range testseed.Range(t, testedSeeds) {
		l := mixedSizes(randomSource{rand.New(rand.NewPCG(seed, 0))})
		fewest := len(l.machines)
		for set := range 1 << len(l.machines) {
			var left swarm.Resources
			n := 0
			for i, m := range l.machines {
				if r := m.Description.Resources; set>>i&1 == 1 {
					n, left.NanoCPUs, left.MemoryBytes = n+1, left.NanoCPUs+r.NanoCPUs, left.MemoryBytes+r.MemoryBytes
				}
			}
			for _, s := range l.services {
				left.NanoCPUs -= int64(s.replicas) * s.reserves.NanoCPUs
				left.MemoryBytes -= int64(s.replicas) * s.reserves.MemoryBytes
			}
			if left.NanoCPUs >= 0 && left.MemoryBytes >= 0 {
				fewest = min(fewest, n)
			}
		}
		if float64(fewest) != l.bound {
			t.Errorf("seed %d: the bound is %v, but it takes %d machines to have enough", seed, l.bound, fewest)
		}
	}
}

// The metric is computed before the zone fails. It must be what then happens.
func TestTheZoneTakesTheServicesThatTheFigureCounts(t *testing.T) {
	each(t, func(t *testing.T, c *Challenge) {
		if c.ID != "zone" {
			return
		}
		for _, seed := range testseed.Range(t, 20) {
			out, frames := play(t, c, "spread", seed)
			f, lost := frames[slices.IndexFunc(frames, func(f simulate.Frame) bool { return len(f.Silent) > 0 })], 0.0
			for s := range f.Snapshot.Services() {
				if !slices.ContainsFunc(slices.Collect(f.Snapshot.TasksOfService(s.ID)), f.Serves) {
					lost++
				}
			}
			if lost != out.Figure {
				t.Errorf("seed %d: %v services are lost, but the figure is %v", seed, lost, out.Figure)
			}
		}
	})
}
