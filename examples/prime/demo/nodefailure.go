package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
)

const (
	// failedNode is the node that fails. It is a worker.
	failedNode = "vm3"
	// lbPort is the load balancer's port on the machine, outside all hosts.
	lbPort = "8080"
	// steadyTime is how long the load runs before the failure and after the recovery.
	steadyTime = 4 * time.Second
	// maxReplaceTime is how long the cluster may take until all replicas run again.
	maxReplaceTime = 20 * time.Second
	// maxRecoverTime is how long connections through other nodes may fail.
	maxRecoverTime = 5 * time.Second
	// failureUsers is the percentage of the users that send requests during the failure: half of them to the nodes,
	// half to the load balancer.
	failureUsers = 60
)

// loseNode is step 12: a worker fails under load.
func (s *demo) loseNode(ctx context.Context) error {
	s.out.step("12. A node fails", "Half of the users send requests directly to the three nodes, the others through "+
		"the load balancer 'miniswarm lb'.")
	balancer := net.JoinHostPort(s.lab.MachineAddr().String(), lbPort)
	stop, err := s.startBalancer(ctx, balancer)
	if err != nil {
		return err
	}
	defer stop()

	direct, err := s.newFailureLoad(userTimeout, s.urls()...)
	if err != nil {
		return err
	}
	balanced, err := s.newFailureLoad(2*userTimeout, "http://"+balancer)
	if err != nil {
		return err
	}
	loaded, end := context.WithCancel(ctx)
	defer end()
	ran := make(chan error, 2)
	var results [2]loadgen.Result
	for i, g := range []*loadgen.Generator{direct, balanced} {
		go func() {
			var err error
			results[i], err = g.Run(loaded)
			ran <- err
		}()
	}
	p, lost, err := s.failUnderLoad(ctx, direct, balanced)
	end()
	err = errors.Join(err, <-ran, <-ran)
	s.out.endLive()
	if err != nil {
		return err
	}
	return s.checkFailure(ctx, p, lost, results[0], results[1])
}

// newFailureLoad returns the load generator for a part of the users during the failure.
func (s *demo) newFailureLoad(waits time.Duration, targets ...string) (*loadgen.Generator, error) {
	cfg := loadgen.Config{Targets: targets, Users: max(3, s.set.users*failureUsers/200), Timeout: waits, Seed: 2,
		FirstPhase: "before"}
	cfg.SpawnRate = float64(cfg.Users) / 2
	if len(targets) > 1 {
		cfg.Live = func(l loadgen.Live) { s.out.live("   " + l.String()) }
	}
	return loadgen.New(cfg)
}

// startBalancer runs miniswarm lb on the machine until the function it returns is called.
func (s *demo) startBalancer(ctx context.Context, listen string) (func(), error) {
	var nodes []string
	for _, h := range s.hosts {
		nodes = append(nodes, h.Addr.String()+":80")
	}
	args := []string{"lb", "--http", "--listen", listen, "--to", strings.Join(nodes, ","), "--first-byte-timeout", "2s",
		"--grace", "1s"}
	s.out.command("machine", "miniswarm "+strings.Join(args, " ")+" &")
	ctx, kill := context.WithCancel(ctx)
	cmd := exec.CommandContext(ctx, s.set.miniswarm, args...)
	out, end := s.out.output()
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		kill()
		return nil, fmt.Errorf("cannot start miniswarm lb: %w", err)
	}
	stop := func() {
		kill()
		_ = cmd.Wait() // returns the error of the kill
		end()
	}
	if err := waitForAnswer(ctx, "http://"+listen+"/healthz"); err != nil {
		stop()
		return nil, err
	}
	return stop, nil
}

// failUnderLoad cuts the power of a node and waits until all replicas run on the other nodes.
func (s *demo) failUnderLoad(ctx context.Context, crowds ...*loadgen.Generator) (*probe, []string, error) {
	if err := sleep(ctx, steadyTime); err != nil {
		return nil, nil, err
	}
	text, err := s.runQuietly(ctx, "vm1", "miniswarm", "node", "inspect", "--format", "{{.ID}}", failedNode)
	if err != nil {
		return nil, nil, err
	}
	var others []string
	for _, h := range s.hosts {
		if h.Name != failedNode {
			others = append(others, net.JoinHostPort(h.Addr.String(), "80"))
		}
	}
	p := startProbe(ctx, others)
	defer p.stop()
	for _, g := range crowds {
		g.Phase("node dies")
	}
	s.out.endLive()
	s.out.command("machine", "miniswarm lab fail "+failedNode)
	died := time.Now()
	p.start(died)
	if err := s.lab.Fail(ctx, failedNode); err != nil {
		return nil, nil, err
	}
	var tasks []task
	for {
		if tasks, err = s.wantedTasks(ctx); err != nil {
			return nil, nil, err
		}
		elsewhere := slices.DeleteFunc(slices.Clone(tasks), func(t task) bool {
			return t.NodeID == text ||
				t.Status.State != "running"
		})
		if len(elsewhere) == 12 {
			break
		}
		if err := expect(time.Since(died) < maxReplaceTime, "%s after the failure of %s only %d of 12 replicas "+
			"run elsewhere"+againHint, maxReplaceTime, failedNode, len(elsewhere)); err != nil {
			return nil, nil, err
		}
		if err := sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, nil, err
		}
	}
	last := died
	for _, t := range tasks {
		if t.Status.Timestamp.After(last) {
			last = t.Status.Timestamp
		}
	}
	s.report.Seconds.Replace = round(last.Sub(died).Seconds())
	// By then all earlier requests have ended, and do not count for the next phase.
	if err := sleep(ctx, userTimeout); err != nil {
		return nil, nil, err
	}
	for _, g := range crowds {
		g.Phase("after")
	}
	return p, others, sleep(ctx, steadyTime)
}

// checkFailure checks and prints the results of the clients.
func (s *demo) checkFailure(ctx context.Context, p *probe, others []string, direct, balanced loadgen.Result) error {
	if _, err := s.runShown(ctx, "vm1", "miniswarm", "node", "ls"); err != nil {
		return err
	}
	if err := s.checkServiceList(ctx, "12/12"); err != nil {
		return err
	}
	counts, _, err := s.checkPlacement(ctx, failedNode+" failed")
	if err != nil {
		return err
	}
	if err := expect(counts["vm1"]+counts["vm2"] == 12, "vm1 and vm2 run %d and %d replicas, not 12 in total"+againHint,
		counts["vm1"], counts["vm2"]); err != nil {
		return err
	}
	s.out.ok("all 12 replicas run on the other nodes, the last %.1f s after the failure", s.report.Seconds.Replace)

	s.report.Seconds.Recover = round(p.recovered().Seconds())
	if err := expect(p.recovered() < maxRecoverTime,
		"new connections through %s failed for %.1f s, and the limit is %s"+againHint,
		strings.Join(others, " and "), p.recovered().Seconds(), maxRecoverTime); err != nil {
		return err
	}
	s.out.ok("the other nodes stopped sending new connections to %s after %.2f s; %d of %d test connections failed",
		failedNode, s.report.Seconds.Recover, p.failed, p.attempts)
	if p.refused > 0 {
		s.out.note("       (%d more were refused by new replicas that did not listen yet)", p.refused)
	}

	dead := "http://" + s.address(failedNode)
	before, during, after := direct.Phases[0], direct.Phases[1], direct.Phases[2]
	var asked, failed, failedAfter int64
	for i, name := range []string{"nodes: before", "nodes: " + failedNode + " dies", "nodes: after"} {
		s.report.phase(name, direct.Phases[i])
	}
	if err := expect(during.Targets[dead].Failures+after.Targets[dead].Failures > 0,
		"%s still answered every request after the demo turned it off; this is a bug in miniswarm, please report it",
		failedNode); err != nil {
		return err
	}
	for target, n := range after.Targets {
		if target == dead {
			continue
		}
		if err := expect(n.Requests > 0 && targetFailureRate(n) <= targetFailureRate(before.Targets[target])+0.01,
			"after the recovery, %d of %d requests to %s failed: %s"+againHint, n.Failures, n.Requests, target,
			errorList(after.Examples)); err != nil {
			return err
		}
		failedAfter += n.Failures
	}
	for target, n := range during.Targets {
		if target != dead {
			asked, failed = asked+n.Requests, failed+n.Failures
		}
	}
	s.out.ok("clients of the other nodes recovered: %d of %d requests failed during the failure of %s, %d after it",
		failed, asked, failedNode, failedAfter)
	wound := during.Targets[dead].Failures + after.Targets[dead].Failures
	s.out.ok("as expected, clients of %s itself lost %d requests; a load balancer in front of the nodes avoids this",
		failedNode, wound)

	for i, name := range []string{"lb: before", "lb: " + failedNode + " dies", "lb: after"} {
		s.report.phase(name, balanced.Phases[i])
	}
	t := balanced.Total
	s.report.Balancer = &balancerResult{Requests: t.Requests, Failures: t.Failures, MaxMS: t.Latency.Max}
	if err := expect(t.Requests > 0 && t.Failures == 0,
		"through the load balancer %d of %d requests failed: %s"+againHint,
		t.Failures, t.Requests, errorList(t.Examples)); err != nil {
		return err
	}
	s.out.ok("clients of miniswarm lb: 0 of %d requests failed, the slowest took %.0f ms", t.Requests, t.Latency.Max)
	return nil
}

// targetFailureRate returns the failed part of a target's requests.
func targetFailureRate(n loadgen.TargetCount) float64 {
	return float64(n.Failures) / float64(max(1, n.Requests))
}

// summary prints the results.
func (s *demo) summary() {
	s.out.step("Summary", "")
	for _, p := range []phase{s.one, s.four, s.twelve} {
		s.out.note("   %-12s %6.0f requests/s answered, %5.1f %% failed, p95 %5.0f ms", p.Name, p.RequestsPerSecond,
			100*p.failureRate(), p.P95)
	}
	s.out.note("   With twelve replicas %s", s.riddleAnswer())
	sec := s.report.Seconds
	s.out.note("   Deploying took %.1f s for 4 replicas and %.1f s for 12", sec.Converge4, sec.Converge12)
	s.out.note("   After the node failed, its replicas were replaced within %.1f s, and connections through the "+
		"other nodes stopped failing within %.2f s", sec.Replace, sec.Recover)
	s.out.note("   By itself, the service grew within %.1f s and shrank within %.1f s", s.report.Autoscaling.Grow,
		s.report.Autoscaling.Shrink)
	s.out.note("   Total: %.0f s. Report: %s", since(s.report.Began), s.set.report)
}

// errorList returns one error of each kind of failure.
func errorList(examples map[loadgen.Class]string) string {
	return strings.Join(slices.Sorted(maps.Values(examples)), "; ")
}
