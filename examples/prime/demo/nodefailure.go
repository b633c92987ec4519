package main

import (
	"context"
	"fmt"
	"net"
	"os/exec"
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
	// userTimeout is the timeout of clients whose failures are expected or retried.
	userTimeout = 5 * time.Second
)

// survivors are the nodes that do not fail.
var survivors = []string{"vm1", "vm2"}

// The phases of a load during the failure.
const (
	beforeFailure = "before"
	duringFailure = failedNode + " dies"
	afterRepair   = "after"
)

// bearable returns the number of users for the steps in which the replicas must not be overloaded.
func (s *demo) bearable() int { return bearableUsers(s.report.Capacity, s.twelve.RequestsPerSecond) }

// loseNode is step 12: a worker fails under load.
func (s *demo) loseNode(ctx context.Context) error {
	s.out.step("12. A node fails", fmt.Sprintf("%d users are within the replicas' capacity. Half of them send "+
		"requests directly to the three nodes, the others through the load balancer 'miniswarm lb'.", s.bearable()))
	balancer := net.JoinHostPort(s.lab.MachineAddr().String(), lbPort)
	stop, err := s.startBalancer(ctx, balancer)
	if err != nil {
		return err
	}
	defer stop()
	balanced, err := s.newFailureLoad(hangTime, "http://"+balancer)
	if err != nil {
		return err
	}
	result, err := during(ctx, balanced, func() error {
		if err := s.failUnderLoad(ctx, balanced); err != nil {
			return err
		}
		balanced.Phase(afterRepair)
		return s.loadSurvivors(ctx)
	})
	if err != nil {
		return err
	}
	for _, p := range result.Phases {
		s.report.phase("lb: "+p.Name, p)
	}
	t := result.Total
	s.report.Balancer = &balancerResult{Requests: t.Requests, Failures: t.Failures, MaxMS: t.Latency.Max}
	return s.checkLosses("clients of miniswarm lb", t)
}

// newFailureLoad returns the load generator for half of the users during the failure.
func (s *demo) newFailureLoad(waits time.Duration, targets ...string) (*loadgen.Generator, error) {
	cfg := loadgen.Config{Targets: targets, Users: s.bearable() / 2, Timeout: waits, Seed: 2, FirstPhase: beforeFailure}
	cfg.SpawnRate = float64(cfg.Users) / userPause.Seconds()
	return loadgen.New(cfg)
}

// startBalancer runs miniswarm lb on the machine until the function it returns is called.
func (s *demo) startBalancer(ctx context.Context, listen string) (func(), error) {
	var nodes []string
	for _, h := range s.hosts {
		nodes = append(nodes, h.Addr.String()+":80")
	}
	args := []string{"lb", "--http", "--listen", listen, "--to", strings.Join(nodes, ","), "--grace", "1s"}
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
	if err := waitForResponse(ctx, "http://"+listen+"/healthz"); err != nil {
		stop()
		return nil, err
	}
	return stop, nil
}

// failUnderLoad lets clients use all nodes directly while one fails, and tells what they have lost. How much that is
// depends on how fast the machine is, so it is not checked.
func (s *demo) failUnderLoad(ctx context.Context, balanced *loadgen.Generator) error {
	direct, err := s.newFailureLoad(userTimeout, s.urls(allNodes...)...)
	if err != nil {
		return err
	}
	result, err := during(ctx, direct, func() error {
		if err := sleep(ctx, steadyTime); err != nil {
			return err
		}
		direct.Phase(duringFailure)
		balanced.Phase(duringFailure)
		return s.failAndRepair(ctx)
	})
	if err != nil {
		return err
	}
	for _, p := range result.Phases {
		s.report.phase("nodes: "+p.Name, p)
	}
	all := phaseNamed(result, duringFailure)
	dead := all.Targets[s.urls(failedNode)[0]]
	s.out.note("   Meanwhile, clients of the other nodes lost %d of %d requests, and clients of %s itself %d of %d. "+
		"A load balancer in front of the nodes avoids both.", all.Failures-dead.Failures, all.Requests-dead.Requests,
		failedNode, dead.Failures, dead.Requests)
	return nil
}

// failAndRepair cuts the power of a node, and checks that all replicas run and respond on the other nodes.
func (s *demo) failAndRepair(ctx context.Context) error {
	id, err := s.runQuietly(ctx, "vm1", "miniswarm", "node", "inspect", "--format", "{{.ID}}", failedNode)
	if err != nil {
		return err
	}
	var ports []string
	for _, name := range survivors {
		ports = append(ports, net.JoinHostPort(s.address(name), "80"))
	}
	p := startProbe(ctx, ports)
	defer p.stop()
	s.out.command("machine", "miniswarm lab fail "+failedNode)
	died := time.Now()
	p.start(died)
	if err := s.lab.Fail(ctx, failedNode); err != nil {
		return err
	}
	if s.report.Seconds.Replace, err = s.timeToConverge(ctx, died, 12, id); err != nil {
		return fmt.Errorf("the replicas of %s are not replaced %w", failedNode, err)
	}
	if _, err := s.runShown(ctx, "vm1", "miniswarm", "node", "ls"); err != nil {
		return err
	}
	if err := s.checkServiceList(ctx, "12/12"); err != nil {
		return err
	}
	counts, containers, err := s.checkPlacement(ctx, failedNode+" failed")
	if err != nil {
		return err
	}
	if err := expect(len(containers) == 12, "vm1 and vm2 run %d and %d replicas, not 12 in total"+bugHint,
		counts["vm1"], counts["vm2"]); err != nil {
		return err
	}
	s.out.ok("all 12 replicas run on the other nodes, the last %.1f s after the failure", s.report.Seconds.Replace)
	if err := s.checkReach(ctx, containers, survivors...); err != nil {
		return err
	}
	p.stop()
	s.report.Seconds.Recover = round(p.recovered().Seconds())
	s.out.note("   Of %d test connections through the other nodes, %d got no reply, the last %.2f s after the failure.",
		p.attempts, p.failed, s.report.Seconds.Recover)
	if p.refused > 0 {
		s.out.note("   %d more were refused by new replicas that were not listening yet.", p.refused)
	}
	return nil
}

// loadSurvivors checks that the other nodes lose no request after the repair. Its users are new, so that no request or
// connection is from the time of the failure.
func (s *demo) loadSurvivors(ctx context.Context) error {
	g, err := s.newFailureLoad(hangTime, s.urls(survivors...)...)
	if err != nil {
		return err
	}
	result, err := during(ctx, g, func() error { return sleep(ctx, steadyTime) })
	if err != nil {
		return err
	}
	s.report.phase("nodes: "+afterRepair, result.Total)
	return s.checkLosses("clients of the repaired cluster", result.Total)
}

// checkLosses checks that no request of a bearable load was lost.
func (s *demo) checkLosses(clients string, all loadgen.Phase) error {
	f, err := findLosses(clients, all)
	if err == nil {
		s.out.tell(f)
	}
	return err
}
