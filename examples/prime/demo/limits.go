package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
)

const (
	// diagnosisTime is how long a load must last until the diagnosis is about that load alone.
	diagnosisTime = 14 * time.Second
	// scaling is the policy of step 13. Without shrink-after, the service would wait five minutes before it shrinks.
	scaling = "min=2,max=12,cpu=0.04,shrink-after=10s"
	// fewest is the policy's minimum.
	fewest = 2
	// watchTime is how long the demo watches for the service to grow, and to shrink.
	watchTime = 40 * time.Second
)

// bottleneck is miniswarm's diagnosis of what limits the service.
type bottleneck struct {
	Code string `json:"code"`
	Text string `json:"text"`
}

// showBottleneck shows "service stats", and returns the bottleneck that it names.
func (s *demo) showBottleneck(ctx context.Context) (bottleneck, error) {
	if _, err := s.runShown(ctx, "vm1", "miniswarm", "service", "stats"); err != nil {
		return bottleneck{}, err
	}
	line, err := s.runQuietly(ctx, "vm1", "miniswarm", "service", "stats", "--format",
		"{{.Verdict}} {{.Verdict.Text}}; {{.Verdict.Advice}}", serviceName)
	code, text, _ := strings.Cut(line, " ")
	return bottleneck{code, strings.TrimSuffix(text, ";")}, err
}

// explainScalingLimit is step 11.
func (s *demo) explainScalingLimit(context.Context) error {
	s.out.step("11. Why are twelve replicas not three times as fast as four?",
		"miniswarm diagnosed the bottleneck during each load test.")
	for _, p := range []phase{s.four, s.twelve} {
		s.out.note("   %s, %.0f requests/s: %s (%s)", p.Name, p.RequestsPerSecond, p.Bottleneck.Code, p.Bottleneck.Text)
	}
	s.out.note("   With twelve replicas %s.", explainLimit(s.twelve, s.report.Users))
	return nil
}

// explainLimit says what the bottleneck of twelve replicas means in this demo. Which one it is depends on the machine
// and the number of users.
func explainLimit(twelve phase, users int) string {
	if twelve.Bottleneck.Code == "idle" && twelve.failureRate() > fewFailures {
		return "requests fail although the replicas look idle: this machine does not give them enough CPU time"
	}
	return cmp.Or(map[string]string{
		"idle": "the users are the limit: they wait between requests, so they send at most " +
			strconv.Itoa(users/int(userPause.Seconds())) + " per second, however many replicas there are",
		"nodes-full": "the CPUs are the limit: all replicas share those of this machine",
		"throttled":  "the limit of " + limit + " cores per replica is still too low for these users",
	}[twelve.Bottleneck.Code], "the diagnosis is "+twelve.Bottleneck.Code)
}

// autoscale is step 13: the service grows with its load, and shrinks after it. That is reported and not checked,
// because a service rightly does not grow on a machine whose CPUs are full.
func (s *demo) autoscale(ctx context.Context) error {
	s.out.step("13. Autoscaling", "The service starts small. Users arrive, then leave.")
	if err := s.run(ctx, "vm1", "miniswarm", "service", "scale", "--detach",
		serviceName+"="+strconv.Itoa(fewest)); err != nil {
		return err
	}
	if err := s.checkServiceList(ctx, fmt.Sprintf("%d/%d", fewest, fewest)); err != nil {
		return err
	}
	if err := s.run(ctx, "vm1", "miniswarm", "service", "update", "--detach", "--autoscale", scaling,
		serviceName); err != nil {
		return err
	}
	if err := s.watchScaling(ctx); err != nil {
		return err
	}
	return s.run(ctx, "vm1", "sh", "-c", "miniswarm service explain "+serviceName+" | grep -i autoscal")
}

// watchScaling lets users come and go, and says how the service has followed them.
func (s *demo) watchScaling(ctx context.Context) error {
	// New replicas get only new connections.
	cfg := loadgen.Config{Targets: s.urls(survivors...), Users: s.bearable(), Timeout: userTimeout,
		NewConnections: true, Seed: 3}
	cfg.SpawnRate = float64(cfg.Users) / userPause.Seconds()
	g, err := loadgen.New(cfg)
	if err != nil {
		return err
	}
	s.out.note("%d users arrive", cfg.Users)
	result := &s.report.Autoscaling
	if _, err := during(ctx, g, func() (err error) {
		result.Replicas, result.Grow, err = s.watchReplicas(ctx, func(n int) bool { return n > fewest })
		return err
	}); err != nil {
		return err
	}
	if result.Replicas == 0 {
		s.out.note("   It did not scale up within %s. miniswarm says why:", watchTime)
		return nil
	}
	s.out.ok("it scaled up from %d to %d replicas after %.1f s", fewest, result.Replicas, result.Grow)
	s.out.note("The users leave")
	n, seconds, err := s.watchReplicas(ctx, func(n int) bool { return n == fewest })
	if err != nil {
		return err
	}
	if n == 0 {
		s.out.note("   It is not back at %d replicas after %s. miniswarm says why:", fewest, watchTime)
		return nil
	}
	result.Shrink = seconds
	s.out.ok("it is back at %d replicas after %.1f s", fewest, seconds)
	return nil
}

// watchReplicas waits until all replicas run and their number is right. It returns that number and the seconds, or
// zeros after watchTime.
func (s *demo) watchReplicas(ctx context.Context, right func(int) bool) (int, float64, error) {
	for began := time.Now(); time.Since(began) < watchTime; {
		text, err := s.runQuietly(ctx, "vm1", "miniswarm", "service", "ls", "--format", "{{.Replicas}}")
		if err != nil {
			return 0, 0, err
		}
		counts, _, _ := strings.Cut(text, " ")
		running, wanted, _ := strings.Cut(counts, "/")
		if n, _ := strconv.Atoi(running); running == wanted && right(n) {
			return n, since(began), nil
		}
		if err := sleep(ctx, 2*pollInterval); err != nil {
			return 0, 0, err
		}
	}
	return 0, 0, nil
}
