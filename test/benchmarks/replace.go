package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// composeProgram is where scripts/engines.sh unpacks Docker Compose.
const composeProgram = "/var/lib/miniswarm-compose/docker-compose"

// replaceBenchmark measures a client's longest wait while the only replica of a service is replaced.
type replaceBenchmark struct {
	built    built
	ours     *system
	image    string
	versions int
}

// deployer is a program that deploys a Compose file.
type deployer struct {
	name, program string
	port          int
	args          func(file string) []string
}

func replaceFlags(f *flag.FlagSet) func(context.Context, *table) error {
	rounds := f.Int("rounds", 3, "how many `times` the replica is replaced, the systems taking turns")
	starts := f.String("starts", "0.2s,3s,8s,25s", "the `times` that the program needs before it listens")
	return func(ctx context.Context, out *table) (err error) {
		if *rounds < 1 {
			return errors.New("-rounds must be at least 1")
		}
		var delays []time.Duration
		for text := range strings.SplitSeq(*starts, ",") {
			delay, err := time.ParseDuration(text)
			if err != nil {
				return fmt.Errorf("-starts: %w", err)
			}
			delays = append(delays, delay)
		}
		if err := lab.Check(); err != nil {
			return err
		}
		var b replaceBenchmark
		if b.built, err = build(ctx); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.built.remove()) }()
		if b.ours, err = newMiniswarm(ctx, b.built, 3, 3); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.ours.tearDown()) }()
		if b.image, err = b.ours.buildWitness(ctx, b.built); err != nil {
			return err
		}
		if err := b.ours.waitReady(ctx); err != nil {
			return err
		}
		return b.compare(ctx, out, delays, *rounds)
	}
}

func (b *replaceBenchmark) compare(ctx context.Context, out *table, delays []time.Duration, rounds int) error {
	deployers := []deployer{
		{"miniswarm", b.built.miniswarm, 8090, func(file string) []string {
			return []string{"stack", "deploy", "-c", file, "stack"}
		}},
		{"Docker Compose", composeProgram, 8091, func(file string) []string {
			return []string{"-f", file, "-p", "project", "up", "--detach"}
		}},
	}
	for _, d := range deployers {
		if err := b.deploy(ctx, d, 0); err != nil {
			return err
		}
	}
	for _, delay := range delays {
		waits := make([][]time.Duration, len(deployers))
		for range rounds {
			for i, d := range deployers {
				longest, err := longestWait(ctx, b.url(d), func() error { return b.deploy(ctx, d, delay) })
				if err != nil {
					return err
				}
				waits[i] = append(waits[i], longest)
			}
		}
		for i, d := range deployers {
			out.add(fmt.Sprintf("%s: longest wait if the program listens after %s", d.name, delay), summary(waits[i]))
		}
	}
	return nil
}

func (b *replaceBenchmark) url(d deployer) string {
	return fmt.Sprintf("http://%s:%d/", b.ours.hosts[0].Addr, d.port)
}

// deploy deploys a new version, and waits until it responds.
func (b *replaceBenchmark) deploy(ctx context.Context, d deployer, delay time.Duration) error {
	b.versions++
	file, err := b.built.write("compose.yml", fmt.Appendf(nil,
		"services: {web: {image: '%s', ports: ['%d:8000'], environment: {VERSION: v%d, LATE: %s}}}\n",
		b.image, d.port, b.versions, delay))
	if err != nil {
		return err
	}
	h := b.ours.hosts[0]
	if _, err := typed(ctx, h.EngineSocket, h.DaemonSocket, d.program, d.args(file)...); err != nil {
		return err
	}
	_, err = firstResponse(ctx, b.url(d))
	return err
}

// longestWait returns the longest time between two responses during a change. The client opens a connection for each
// request, waits as long as that takes, and tries again if it fails.
func longestWait(ctx context.Context, url string, change func() error) (longest time.Duration, err error) {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	changed := make(chan error, 1)
	go func() { changed <- change() }()
	for last := time.Now(); retry.Sleep(ctx, requestInterval); {
		isLast := len(changed) > 0
		if err = get(ctx, client, url); err == nil {
			longest, last = max(longest, time.Since(last)), time.Now()
		}
		if isLast {
			break
		}
	}
	return longest, errors.Join(<-changed, err, ctx.Err())
}
