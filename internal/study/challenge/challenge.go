// Package challenge has the exercises in which a student's strategy must beat Swarm's. Each makes a workload from a
// random seed, plays it in a simulated world, and measures one metric, of which less is better. Their texts and
// solutions are in the directory texts.
package challenge

import (
	"cmp"
	"context"
	"embed"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

//go:embed texts
var texts embed.FS

// Seeds is the number of consecutive random seeds with which a solution must pass.
const Seeds = 10

// UnseenSeed returns the first of the further seeds on which a script must pass. They change with its text, so it
// cannot be fitted to them. They lie above the first [Seeds], and are small enough for a link.
func UnseenSeed(script string) uint64 {
	return Seeds + 1 + uint64(crc32.ChecksumIEEE([]byte(script))%1_000_000)
}

// Challenge is one exercise. The exported fields come from its file.
type Challenge struct {
	ID        string `json:"id"`
	Title     string `json:"title"`
	Summary   string `json:"summary"`
	Situation string `json:"situation"`
	Question  string `json:"question"`
	// Figure names what is measured, and Bound says why no placement can get below the metric's lower bound.
	Figure string `json:"figure"`
	Bound  string `json:"bound"`
	// Slack is how far above the bound a metric still passes.
	Slack    float64 `json:"slack"`
	Solution string  `json:"solution"`
	Reasons  string  `json:"reasons"`
	// Group is the label by which the map groups the nodes, if any.
	Group string `json:"group"`

	generate func(randomSource) *workload
}

// All returns the challenges in the order in which they are taken.
func All() ([]*Challenge, error) {
	all := []*Challenge{
		{ID: "machines", generate: mixedSizes}, {ID: "room", generate: largeTaskLast},
		{ID: "zone", generate: unevenZones}, {ID: "neighbour", generate: busyNeighbour},
	}
	for _, c := range all {
		text, err := texts.ReadFile("texts/" + c.ID + ".yml")
		if err := cmp.Or(err, yaml.Unmarshal(text, c)); err != nil {
			return nil, fmt.Errorf("this build of miniswarm has an invalid challenge (report it, unless you wrote it): "+
				"internal/study/challenge/texts/%s.yml: %w", c.ID, err)
		}
	}
	return all, nil
}

// Outcome is how a strategy has done on one seed.
type Outcome struct {
	Seed   uint64  `json:"seed"`
	Figure float64 `json:"figure"`
	Bound  float64 `json:"bound"`
	// Waiting counts the tasks without a node. The bound assumes none, and nobody passes with one.
	Waiting int  `json:"waiting"`
	Passed  bool `json:"passed"`
}

// Play plays the workload of a seed in an empty world, which has the strategy to be evaluated. It hands each frame to
// observe, and gives up if that returns false.
func (c *Challenge) Play(w *simulate.World, seed uint64, observe func(simulate.Frame) bool) (Outcome, error) {
	load := c.generate(randomSource{rand.New(rand.NewPCG(seed, 0))})
	if _, err := w.Do(simulate.EventFunc(load.join)); err != nil {
		return Outcome{}, err
	}
	observe(w.Frame())
	playFor := func(span time.Duration) error {
		for f := range w.Until(w.Now().Add(span)) {
			if f.Err != nil {
				return f.Err
			} else if !observe(f) {
				return context.Canceled
			}
		}
		return nil
	}
	for _, s := range load.services {
		w.Schedule(w.Now().Add(time.Second), s)
		if err := playFor(3 * time.Second); err != nil {
			return Outcome{}, err
		}
	}
	placed := w.Frame()
	if load.finale != nil {
		w.Schedule(w.Now(), load.finale)
		if err := playFor(30 * time.Second); err != nil {
			return Outcome{}, err
		}
	}
	out := Outcome{Seed: seed, Figure: load.measure(placed, w.Frame()), Bound: load.bound, Waiting: waiting(placed)}
	out.Passed = out.Waiting == 0 && out.Figure <= out.Bound+c.Slack
	return out, nil
}

func waiting(f simulate.Frame) int {
	return len(slices.DeleteFunc(slices.Collect(f.Snapshot.Tasks()), (*cluster.Task).Running))
}
