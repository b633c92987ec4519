package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/lab"
)

// clusterBenchmark has the measurements that need hosts with engines.
type clusterBenchmark struct {
	rounds, failures, swarmFailures int
	ours, swarm                     *system // swarm is nil when Docker Swarm is left out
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

// method is one way to start eight more containers; undo removes them.
type method struct {
	name     string
	do, undo func(ctx context.Context) error
}

// measureScaling compares scaling from 4 to 12 with starting eight containers without a cluster.
func (t *clusterBenchmark) measureScaling(ctx context.Context) error {
	for _, h := range t.ours.hosts {
		if _, err := docker(ctx, h, "network", "create", "bench"); err != nil {
			return err
		}
	}
	ways := []method{t.engines("8 parallel `docker run` on the engines", t.dockerRun()),
		t.engines("the same with a network and a published port", t.dockerRun("--network", "bench", "-p", "8000")),
		t.engines("8 parallel create and start by the engines' API", t.createStart)}
	service := func(s *system, name, suffix string, port uint32, networks ...string) error {
		if err := s.create(ctx, name, 4, port, networks...); err != nil {
			return err
		}
		to := func(n uint64) func(context.Context) error {
			return func(ctx context.Context) error {
				if err := s.scale(ctx, s.hosts[0], name, n); err != nil {
					return err
				}
				if n == 12 {
					return s.waitCount(ctx, name, n)
				}
				return s.waitRunning(ctx, s.hosts[0], name, int(n), "")
			}
		}
		ways = append(ways, method{s.name + ": 4 -> 12 until all run" + suffix, to(12), to(4)})
		return s.waitRunning(ctx, s.hosts[0], name, 4, "")
	}
	for _, s := range []*system{t.ours, t.swarm} {
		if s == nil {
			continue
		}
		if err := s.waitReady(ctx); err != nil {
			return err
		}
		if err := service(s, "plain", "", 0); err != nil {
			return err
		}
	}
	if err := service(t.ours, "published", ", with a published port", 8081); err != nil {
		return err
	}
	overlay := network.CreateRequest{Name: "overlay", CreateOptions: network.CreateOptions{Driver: "overlay"}}
	if err := t.ours.call(ctx, t.ours.hosts[0], http.MethodPost, "/networks/create", overlay, nil); err != nil {
		return err
	}
	if err := service(t.ours, "stacked", ", with a published port and a network", 8085, overlay.Name); err != nil {
		return err
	}
	times := make([][]time.Duration, len(ways))
	for round := range t.rounds + 1 {
		for i, w := range ways {
			begun := time.Now()
			if err := w.do(ctx); err != nil {
				return err
			}
			if took := time.Since(begun); round > 0 { // the first one warms up
				times[i] = append(times[i], took)
			}
			if err := w.undo(ctx); err != nil {
				return err
			}
			if err := wait(ctx, time.Second); err != nil {
				return err
			}
		}
	}
	for i, w := range ways {
		t.out.add(w.name, summary(times[i]),
			fmt.Sprintf("%.2fx docker run", median(times[i]).Seconds()/median(times[0]).Seconds()),
			fmt.Sprintf("%.2fx with a port", median(times[i]).Seconds()/median(times[1]).Seconds()))
	}
	for _, name := range []string{"plain", "published", "stacked"} {
		if err := t.ours.remove(ctx, name); err != nil {
			return err
		}
	}
	if t.swarm == nil {
		return nil
	}
	return t.swarm.remove(ctx, "plain")
}

// wait waits for d. It returns an error if ctx ended first.
func wait(ctx context.Context, d time.Duration) error {
	if !retry.Sleep(ctx, d) {
		return context.Cause(ctx)
	}
	return nil
}

// engines is eight containers made by run at the same time, on the engines of the hosts in turn.
func (t *clusterBenchmark) engines(name string, run func(ctx context.Context, h lab.Host, name string) error) method {
	on := func(i int) lab.Host { return t.ours.hosts[i%len(t.ours.hosts)] }
	all := func(ctx context.Context, f func(ctx context.Context, h lab.Host, name string) error) error {
		g, ctx := errgroup.WithContext(ctx)
		for i := range 8 {
			g.Go(func() error { return f(ctx, on(i), fmt.Sprint("bench", i)) })
		}
		return g.Wait()
	}
	remove := func(ctx context.Context, h lab.Host, name string) error {
		return t.ours.callAt(ctx, h.EngineSocket, http.MethodDelete, "/containers/"+name+"?force=1", nil, nil)
	}
	return method{name, func(ctx context.Context) error { return all(ctx, run) },
		func(ctx context.Context) error { return all(ctx, remove) }}
}

func (t *clusterBenchmark) dockerRun(options ...string) func(context.Context, lab.Host, string) error {
	return func(ctx context.Context, h lab.Host, name string) error {
		args := slices.Concat([]string{"run", "-d", "--name", name}, options, []string{t.ours.image})
		_, err := docker(ctx, h, args...)
		return err
	}
}

func (t *clusterBenchmark) createStart(ctx context.Context, h lab.Host, name string) error {
	if err := t.ours.callAt(ctx, h.EngineSocket, http.MethodPost, "/containers/create?name="+name,
		container.Config{Image: t.ours.image}, nil); err != nil {
		return err
	}
	return t.ours.callAt(ctx, h.EngineSocket, http.MethodPost, "/containers/"+name+"/start", nil, nil)
}
