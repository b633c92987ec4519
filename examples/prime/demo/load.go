package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
)

const (
	spawnTime   = 4 * time.Second // in which all users start
	userTimeout = 5 * time.Second // after which a request fails
	userPause   = 3 * time.Second // average pause between a response and the next request
)

// putLoad sends requests from all users to the targets, and returns the results from the time when all users had
// started. Users wait 1 to 5 s between a response and the next request.
func (s *demo) putLoad(ctx context.Context, name string, targets ...string) (phase, error) {
	g, err := loadgen.New(loadgen.Config{Targets: targets, Users: s.set.users,
		SpawnRate: float64(s.set.users) / spawnTime.Seconds(), Timeout: userTimeout,
		Seed: 1, FirstPhase: "arriving", Live: func(l loadgen.Live) { s.out.live("   " + l.String()) }})
	if err != nil {
		return phase{}, err
	}
	s.out.note("%d users request primes from %s, with pauses", s.set.users, strings.Join(targets, ", "))
	var v verdict
	result, err := during(ctx, g, func() (err error) {
		if err := sleep(ctx, spawnTime); err != nil {
			return err
		}
		g.Phase(name)
		if err := sleep(ctx, s.set.steady); err != nil || s.firstContainers == nil { // no service, no verdict
			return err
		}
		g.Phase("verdict")
		if err := sleep(ctx, verdictTime-s.set.steady); err != nil {
			return err
		}
		s.out.endLive()
		v, err = s.askVerdict(ctx)
		return err
	})
	s.out.endLive()
	if err != nil {
		return phase{}, err
	}
	if n := len(result.Phases); n < 2 {
		return phase{}, fmt.Errorf("the measurement %q ended before all users had started; "+
			"run the demo again when this machine is less busy", name)
	}
	p := s.report.phase(name, result.Phases[1])
	p.Verdict = v
	s.report.Phases[len(s.report.Phases)-1] = p
	s.out.note("   %.0f responses/s from %d replicas, %d of %d requests failed, p50 %.0f ms, p95 %.0f ms",
		p.RequestsPerSecond, p.Replicas, p.Failures, p.Answered+p.Failures, p.P50, p.P95)
	return p, nil
}

// during lets the users send requests until f returns.
func during(ctx context.Context, g *loadgen.Generator, f func() error) (loadgen.Result, error) {
	ctx, stop := context.WithCancel(ctx)
	failed := make(chan error, 1)
	go func() {
		defer stop()
		failed <- f()
	}()
	result, err := g.Run(ctx)
	return result, errors.Join(err, <-failed)
}

// measureLoad puts load on the targets and checks the result. It repeats a failed measurement once, because this
// machine may have been busy.
func (s *demo) measureLoad(
	ctx context.Context, name string, check func(phase) error, targets ...string,
) (phase, error) {
	p, err := s.putLoad(ctx, name, targets...)
	if err != nil {
		return p, err
	}
	failed := check(p)
	if failed == nil {
		return p, nil
	}
	s.out.note("   %v; measuring again, in case this machine was busy", failed)
	if p, err = s.putLoad(ctx, name+", again", targets...); err != nil {
		return p, err
	}
	return p, check(p)
}

// failsLessThan reports whether no request failed, or a smaller part than in the other phase.
func (p phase) failsLessThan(other phase) bool {
	return p.failureRate() == 0 || p.failureRate() < other.failureRate()
}

// failureRate returns the failed part of a phase's requests.
func (p phase) failureRate() float64 {
	if p.Answered+p.Failures == 0 {
		return 1
	}
	return float64(p.Failures) / float64(p.Answered+p.Failures)
}
