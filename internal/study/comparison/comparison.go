// Package comparison simulates a scenario with several placement strategies and seeds, and tabulates their metrics for
// "miniswarm simulate".
package comparison

import (
	"context"
	"fmt"
	"slices"

	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
)

// Outcome is how one strategy has fared with one workload.
type Outcome struct {
	Seed uint64
	simulate.Figures
	// Answered and Failed count the requests to all services with a load. MeanSeconds is the mean time of the answered
	// ones, WorstP95Seconds the highest P95 that a service had in any second.
	Answered, Failed, MeanSeconds, WorstP95Seconds float64
}

// OutcomeOf returns the outcome of a played scenario.
func OutcomeOf(r *scenario.Result) Outcome {
	o := Outcome{Figures: r.Figures}
	for _, l := range r.Loads {
		o.Answered, o.Failed = o.Answered+l.Answered, o.Failed+l.Failed
		o.MeanSeconds += float64(l.MeanSeconds * l.Answered) // the conversion rounds alike on all platforms
		o.WorstP95Seconds = max(o.WorstP95Seconds, l.WorstP95Seconds)
	}
	if o.Answered > 0 {
		o.MeanSeconds /= o.Answered
	}
	return o
}

// Column has the outcomes of one strategy, in the order of the seeds.
type Column struct {
	Strategy string
	Outcomes []Outcome
}

// Run plays the scenario with each seed and each strategy. Its questions are not asked. An error of a script is
// a [*strategy.Error].
func Run(ctx context.Context, s scenario.Scenario, seeds []uint64, strategies []scenario.RunOptions) ([]Column, error) {
	columns := make([]Column, len(strategies))
	for _, seed := range seeds {
		s.Seed, s.Questions = seed, nil
		for i, opts := range strategies {
			r, err := s.Run(ctx, opts)
			if err != nil {
				return nil, fmt.Errorf("with seed %d, %w", seed, err)
			}
			o := OutcomeOf(r)
			o.Seed = seed
			columns[i] = Column{string(r.Strategy), append(columns[i].Outcomes, o)}
		}
	}
	return columns, nil
}

// Spread is a metric over all seeds.
type Spread struct{ Mean, Min, Max float64 }

// Spread returns the spread of a metric. The column must have an outcome.
func (c Column) Spread(metric func(Outcome) float64) Spread {
	var values []float64
	sum := 0.0
	for _, o := range c.Outcomes {
		v := float64(metric(o)) // rounded, so that no platform fuses a product in it with the sum
		values, sum = append(values, v), sum+v
	}
	return Spread{sum / float64(len(values)), slices.Min(values), slices.Max(values)}
}
