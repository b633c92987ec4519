package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/lab"
	samples "github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
)

const (
	// primeLimit is the cores of one replica. With it, twelve leave the users a part of a machine with two.
	primeLimit = 0.1
	primePort  = 8080
	// Users wait for half to one and a half times think. Within warmUp, all have connected and their queues have formed.
	think  = time.Second
	warmUp = 4 * time.Second
)

// primeBenchmark puts the demo's load on the prime service, which has a published port and a domain.
type primeBenchmark struct {
	length time.Duration
	rounds int

	ours *system
	out  *table
	// cost is the CPU time of a request, as a user would find it in `service stats`.
	cost time.Duration
}

func primeFlags(f *flag.FlagSet) func(context.Context, *table) error {
	p := &primeBenchmark{}
	f.DurationVar(&p.length, "for", 10*time.Second, "how long each load is measured")
	f.IntVar(&p.rounds, "rounds", 2, "how many `times` the slowest requests are measured each way")
	parts := map[string]func(context.Context) error{"slowest": p.measureSlowest, "model": p.measureModel}
	only := f.String("parts", "slowest,model", "which `parts` to measure")
	return func(ctx context.Context, out *table) (err error) {
		names := strings.Split(*only, ",")
		if slices.ContainsFunc(names, func(name string) bool { return parts[name] == nil }) {
			return fmt.Errorf("-parts %s: use slowest and model, with a comma between them", *only)
		}
		if p.rounds < 1 || p.length < samples.Smoothing {
			return fmt.Errorf("-rounds must be at least 1, and -for at least %s", samples.Smoothing)
		}
		if err := lab.Check(); err != nil {
			return err
		}
		b, err := build(ctx)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.remove()) }()
		if p.ours, err = newMiniswarm(ctx, b, 3, 1); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, p.ours.tearDown()) }()
		p.out = out
		if err := p.start(ctx, b); err != nil {
			return err
		}
		for _, name := range names {
			if err := parts[name](ctx); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		return nil
	}
}

// start creates the service, and finds the cost of a request under a light load.
func (p *primeBenchmark) start(ctx context.Context, b built) error {
	first := p.ours.hosts[0]
	if _, err := typed(ctx, first.EngineSocket, first.DaemonSocket, b.miniswarm, "service", "create", "--name", "prime",
		"--replicas", "4", "--limit-cpu", fmt.Sprint(primeLimit), "--publish", fmt.Sprint(primePort, ":8000"),
		"--domain", siteName+":8000", p.ours.image); err != nil {
		return err
	}
	light, err := p.run(ctx, p.byPort(80))
	if err != nil {
		return err
	}
	var stats samples.Stats
	_, path, _ := strings.Cut(string(api.Stats), " ")
	if err := p.ours.call(ctx, first, http.MethodGet, path, nil, &stats); err != nil {
		return err
	}
	if len(stats.Services) != 1 || stats.Services[0].CPU.Or(0) == 0 {
		return errors.New("the cluster does not know what the service uses")
	}
	p.cost = time.Duration(stats.Services[0].CPU.Or(0) / light.AnsweredPerSecond * float64(time.Second))
	p.out.add("a request costs", p.cost.Round(10*time.Microsecond).String())
	return nil
}

// usersFor returns how many users would ask for a share of what a number of replicas can serve.
func (p *primeBenchmark) usersFor(replicas int, share float64) int {
	return int(share * float64(replicas) * primeLimit * think.Seconds() / p.cost.Seconds())
}

func (p *primeBenchmark) byPort(users int) loadgen.Config {
	c := loadgen.Config{Users: users}
	for _, h := range p.ours.hosts {
		c.Targets = append(c.Targets, fmt.Sprintf("http://%s:%d", h.Addr, primePort))
	}
	return c
}

func (p *primeBenchmark) byDomain(users int) loadgen.Config {
	c := loadgen.Config{Users: users, Transport: func(int) http.RoundTripper {
		return asSite{&http.Transport{TLSClientConfig: siteTLS()}}
	}}
	for _, h := range p.ours.hosts {
		c.Targets = append(c.Targets, "https://"+h.Addr.String())
	}
	return c
}

// asSite asks an address for siteName.
type asSite struct{ *http.Transport }

func (t asSite) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Host = siteName
	return t.Transport.RoundTrip(r)
}

// run returns the figures of a load after its beginning.
func (p *primeBenchmark) run(ctx context.Context, c loadgen.Config) (loadgen.Phase, error) {
	c.ThinkMin, c.ThinkMax, c.SpawnRate = think/2, 3*think/2, float64(c.Users)/(warmUp/2).Seconds()
	users, err := loadgen.New(c)
	if err != nil {
		return loadgen.Phase{}, err
	}
	load, cancel := context.WithTimeout(ctx, warmUp+p.length)
	defer cancel()
	defer time.AfterFunc(warmUp, func() { users.Phase("measured") }).Stop()
	result, err := users.Run(load)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return loadgen.Phase{}, err
	}
	last := result.Phases[len(result.Phases)-1]
	if last.Answered == 0 {
		return last, fmt.Errorf("no request was answered: %v", last.Examples)
	}
	return last, nil
}

func (p *primeBenchmark) scale(ctx context.Context, replicas int) error {
	if err := p.ours.scale(ctx, p.ours.hosts[0], "prime", uint64(replicas)); err != nil {
		return err
	}
	return errors.Join(p.ours.waitRunning(ctx, p.ours.hosts[0], "prime", replicas, ""), wait(ctx, time.Second))
}

// measureSlowest compares the two ways to four replicas that are 80 % busy.
func (p *primeBenchmark) measureSlowest(ctx context.Context) error {
	if err := p.scale(ctx, 4); err != nil {
		return err
	}
	full, err := p.run(ctx, p.byPort(p.usersFor(4, 2)))
	if err != nil {
		return err
	}
	users := int(0.8 * full.AnsweredPerSecond * think.Seconds())
	p.out.add("four replicas answer at most", fmt.Sprintf("%.0f/s", full.AnsweredPerSecond))
	for range p.rounds {
		for _, way := range []struct {
			name string
			load loadgen.Config
		}{{"published port", p.byPort(users)}, {"domain", p.byDomain(users)}} {
			got, err := p.run(ctx, way.load)
			if err != nil {
				return err
			}
			p.out.add("80 % of that, by "+way.name, fmt.Sprintf("%.0f/s", got.AnsweredPerSecond),
				fmt.Sprintf("median %.1f ms", got.Latency.P50), fmt.Sprintf("99th percentile %.0f ms", got.Latency.P99),
				fmt.Sprintf("%d failed", got.Failures))
		}
	}
	return nil
}

// measureModel compares the lab with the simulator. One cost serves for all loads.
func (p *primeBenchmark) measureModel(ctx context.Context) error {
	for _, replicas := range []int{1, 4, 12} {
		if err := p.scale(ctx, replicas); err != nil {
			return err
		}
		for _, share := range []float64{0.6, 2} {
			users := p.usersFor(replicas, share)
			real, err := p.run(ctx, p.byPort(users))
			if err != nil {
				return err
			}
			answered, mean, err := p.simulate(ctx, replicas, users)
			if err != nil {
				return err
			}
			p.out.add(fmt.Sprintf("%d replicas, %d users", replicas, users),
				fmt.Sprintf("lab %.0f/s in %.1f ms", real.AnsweredPerSecond, real.Latency.Mean),
				fmt.Sprintf("model %.0f/s in %.0f ms", answered, mean),
				fmt.Sprintf("rate %+.1f %%, time %.2fx", 100*(answered/real.AnsweredPerSecond-1), mean/real.Latency.Mean))
		}
	}
	return nil
}

// simulate returns the model's requests a second, and their mean time in milliseconds. The lab's hosts share this
// machine's CPUs, so they are one node.
func (p *primeBenchmark) simulate(ctx context.Context, replicas, users int) (answered, mean float64, err error) {
	s, err := scenario.Parse("the lab", fmt.Appendf(nil, `
nodes: {cpus: %d}
stack:
  services:
    prime: {image: prime, deploy: {replicas: %d, resources: {limits: {cpus: "%g"}}}}
load:
  prime: {users: %d, think: %s, cost: %s}
until: 1m
questions: [{answered: prime}, {mean_ms: prime}]
`, runtime.NumCPU(), replicas, primeLimit, users, think, p.cost))
	if err != nil {
		return 0, 0, err
	}
	result, err := s.Run(ctx, scenario.RunOptions{})
	if err != nil {
		return 0, 0, err
	}
	if answered, err = strconv.ParseFloat(result.Answers[0].Value, 64); err != nil {
		return 0, 0, err
	}
	mean, err = strconv.ParseFloat(result.Answers[1].Value, 64)
	return answered, mean, err
}
