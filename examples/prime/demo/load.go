package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
)

const (
	// spawnTime is the time in which all users start.
	spawnTime = 4 * time.Second
	// To measure one replica, capacityUsers ask without pauses for capacityTime. They keep it busy without a long queue.
	capacityUsers = 4
	capacityTime  = 4 * time.Second
)

// measureCapacity returns how many requests the replica at target serves in a second.
func (s *demo) measureCapacity(ctx context.Context, target string) (float64, error) {
	g, err := loadgen.New(loadgen.Config{Targets: []string{target}, Users: capacityUsers, ThinkMin: -1, ThinkMax: -1,
		Timeout: hangTime, Seed: 1})
	if err != nil {
		return 0, err
	}
	result, err := during(ctx, g, func() error { return sleep(ctx, capacityTime) })
	if err != nil {
		return 0, err
	}
	return result.Total.AnsweredPerSecond, expect(result.Total.Answered > 0,
		"the container answered no request for primes: %s", errorList(result.Total.Examples))
}

// putLoad sends requests from all users to the targets. It returns the figures of the time when all users were there,
// and the account of all requests.
func (s *demo) putLoad(ctx context.Context, name string, targets ...string) (phase, loadgen.Phase, error) {
	users := s.report.Users
	g, err := loadgen.New(loadgen.Config{Targets: targets, Users: users, SpawnRate: float64(users) / spawnTime.Seconds(),
		Timeout: hangTime, Seed: 1, FirstPhase: "arriving", Live: s.showLive})
	if err != nil {
		return phase{}, loadgen.Phase{}, err
	}
	s.out.note("%d users request primes from %s, with pauses", users, strings.Join(targets, ", "))
	var v bottleneck
	result, err := during(ctx, g, func() (err error) {
		if err := sleep(ctx, spawnTime); err != nil {
			return err
		}
		g.Phase(name)
		err = sleep(ctx, s.set.steady)
		g.Phase("measured")
		if err != nil || s.firstContainers == nil { // no service, no diagnosis
			return err
		}
		if err := sleep(ctx, diagnosisTime-s.set.steady); err != nil {
			return err
		}
		s.out.endLive()
		v, err = s.showBottleneck(ctx)
		return err
	})
	s.out.endLive()
	if err != nil {
		return phase{}, loadgen.Phase{}, err
	}
	p := s.report.phase(name, phaseNamed(result, name))
	p.Bottleneck = v
	s.report.Phases[len(s.report.Phases)-1] = p
	s.out.note("   %.0f responses/s from %d replicas, %d of %d requests failed, p50 %.0f ms, p95 %.0f ms",
		p.RequestsPerSecond, p.Replicas, p.Failures, p.Answered+p.Failures, p.P50, p.P95)
	return p, result.Total, nil
}

func (s *demo) showLive(l loadgen.Live) { s.out.live("   " + l.String()) }

// during lets the users send requests until f returns. Unless f fails, it then waits for the requests under way, so
// that one that hangs is counted as failed.
func during(ctx context.Context, g *loadgen.Generator, f func() error) (loadgen.Result, error) {
	loaded, cutOff := context.WithCancel(ctx)
	defer cutOff()
	failed := make(chan error, 1)
	go func() {
		err := f()
		if err != nil {
			cutOff()
		}
		g.Finish()
		failed <- err
	}()
	result, err := g.Run(loaded)
	return result, errors.Join(err, <-failed, ctx.Err())
}

// phaseNamed returns a phase of a load, which is empty if the load had none of that name.
func phaseNamed(r loadgen.Result, name string) loadgen.Phase {
	for _, p := range r.Phases {
		if p.Name == name {
			return p
		}
	}
	return loadgen.Phase{}
}

// failureRate returns the failed part of a phase's requests.
func (p phase) failureRate() float64 {
	if p.Answered+p.Failures == 0 {
		return 1
	}
	return float64(p.Failures) / float64(p.Answered+p.Failures)
}
