package main

import (
	"context"
	"errors"
	"flag"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// clusterBenchmark has the measurements that need hosts with engines.
type clusterBenchmark struct {
	rounds, failures, swarmFailures int
	ours, swarm                     *system // swarm is nil when Docker Swarm is left out
	binary                          string  // of miniswarm
	out                             *table
}

func clusterFlags(f *flag.FlagSet) func(context.Context, *table) error {
	t := &clusterBenchmark{}
	f.IntVar(&t.rounds, "rounds", 5, "how many `times` 4 -> 12, the systems taking turns; 0 measures only what fails")
	f.IntVar(&t.failures, "failures", 3, "how many `times` a worker, a manager's process and the leader's host fail")
	f.IntVar(&t.swarmFailures, "swarm-failures", 1, "the same for Docker Swarm, which takes `times` a minute and a half")
	withSwarm := f.Bool("swarm", true, "measure Docker Swarm beside it, on hosts of its own")
	return func(ctx context.Context, out *table) (err error) {
		if err := lab.Check(); err != nil {
			return err
		}
		t.out = out
		b, err := build(ctx)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.remove()) }()
		t.binary = b.miniswarm
		// Three managers and a worker.
		if t.ours, err = newMiniswarm(ctx, b, 4, 3); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, t.ours.tearDown()) }()
		if *withSwarm {
			if t.swarm, err = newSwarm(ctx, b, 4, 3); err != nil {
				return err
			}
			defer func() {
				if t.swarm != nil {
					err = errors.Join(err, t.swarm.tearDown())
				}
			}()
		}
		if t.rounds > 0 {
			if err := t.measureScaling(ctx); err != nil {
				return err
			}
		}
		if t.swarm != nil {
			if err := t.measureFailures(ctx, t.swarm, t.swarmFailures); err != nil {
				return err
			}
			// What is measured next has the machine to itself.
			s := t.swarm
			t.swarm = nil
			if err := s.tearDown(); err != nil {
				return err
			}
		}
		for _, measure := range []func(context.Context) error{t.measurePortLatency, t.measureMaintenance} {
			if t.rounds == 0 {
				break
			}
			if err := measure(ctx); err != nil {
				return err
			}
		}
		return t.measureFailures(ctx, t.ours, t.failures)
	}
}

// wait waits for d. It returns an error if ctx ended first.
func wait(ctx context.Context, d time.Duration) error {
	if !retry.Sleep(ctx, d) {
		return context.Cause(ctx)
	}
	return nil
}
