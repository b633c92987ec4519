package e2e

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/lab"
)

const (
	// behaviorsAtOnce does not depend on go test -parallel, because the stacks mostly wait.
	behaviorsAtOnce = 16
	// A command must have its result before the default ready timeout, unless the program may still be starting.
	beforeReadyTimeout = 4*time.Minute + 30*time.Second
	afterReadyTimeout  = 8 * time.Minute
	// browserTimeout outlasts the time for which a request waits for a replica.
	browserTimeout = 40 * time.Second
	// briefOutage is a number of visitors, one per second: a minute to notice a failure, and one to roll back.
	briefOutage = 120
)

// rolloutBehavior is a release and what its users expect of it. Every service starts as v1, in a good release.
type rolloutBehavior struct {
	name   string
	web    rolloutService
	others rolloutServices

	history func(*rolloutStack) // what happens before the release
	v2      map[string]string   // the new flags of the services that the release changes
	edit    func(*rolloutStack) // its other changes
	command func(*rolloutStack) (code int, out string)

	// cause is a pattern for the output of a broken release, which must exit with 1. A good one has none.
	cause         string
	mayStillStart bool                // the result is open until the ready timeout
	then          func(*rolloutStack) // what happens after the command
	runs          string              // a pattern for all containers in the end
	page          string              // what visitors get in the end; by default "200 v2", or "200 v1" if broken
	oldPage       string              // what they get at first; by default "200 v1"
	// failedVisits is how many visitors may get an error other than these pages.
	failedVisits int
}

// Each behavior runs once, as a stack of its own with default settings. test/sim has the combinations.
func TestRolloutBehaviors(t *testing.T) {
	if os.Getenv("MINISWARM_TEST_ALL") != "1" {
		t.Skip("the default ready timeout takes long; set MINISWARM_TEST_ALL=1")
	}
	// Beside other labs, visitors can wait so long for a CPU that the proxy closes their connections as too slow.
	c := soleCluster(t, "rollout", lab.Options{Nodes: 2}, "witness")
	c.createCluster(t)
	buildBehaveImages(t, c)
	var stacks errgroup.Group
	stacks.SetLimit(behaviorsAtOnce)
	for i, b := range append(brokenBehaviors(), goodBehaviors()...) {
		stacks.Go(func() error {
			t.Run(b.name, func(t *testing.T) { b.play(t, newRolloutStack(t, c, b, 20000+10*i)) })
			return nil
		})
	}
	_ = stacks.Wait() // the subtests report their failures
}

func (b rolloutBehavior) play(t *testing.T, s *rolloutStack) {
	defer func() {
		if t.Failed() {
			s.run("stack", "ps", "--no-trunc",
				"--format", "{{.Name}} {{.DesiredState}} {{.CurrentState}} {{.Error}}", s.name)
			s.run("stack", "history", s.name)
		}
		s.miniswarm(t, "vm1", "stack", "rm", s.name)
	}()
	wantCode, page := 0, cmp.Or(b.page, "200 v2")
	if b.cause != "" {
		wantCode, page = 1, cmp.Or(b.page, "200 v1")
	}
	s.succeeds(s.deploy())
	url, oldPage := s.siteURL(), cmp.Or(b.oldPage, "200 v1")
	s.until("visitors get v1", stepTimeout, func() error { return s.checkPage(url, oldPage) })
	if b.history != nil {
		b.history(s)
	}
	for service, flags := range b.v2 {
		s.edit(service, "v2", behaving(flags))
	}
	if b.edit != nil {
		b.edit(s)
	}
	if b.cause == "" { // visitors follow a site that moves
		url = s.siteURL()
	}

	finish := startArrivals(t, time.Second, browserTimeout, func(ctx context.Context, turn int) error {
		return s.browse(ctx, url, turn, oldPage, page, "200 v2")
	})
	defer func() { b.expectVisits(t, finish()) }()
	code, out := b.command(s)
	if code != wantCode {
		t.Fatalf("got exit code %d, want %d", code, wantCode)
	}
	if !regexp.MustCompile(b.cause).MatchString(out) {
		t.Errorf("the output does not show the cause, %q", b.cause)
	}
	if b.then != nil {
		b.then(s)
	}
	if b.cause == "" {
		if err := s.checkPage(url, page); err != nil {
			t.Errorf("the release has succeeded, but a visitor got %q, want %q", err, page)
		}
	}
	s.until("the containers are "+b.runs, stepTimeout, func() error {
		got, err := s.running()
		if err == nil && !regexp.MustCompile("^"+b.runs+"$").MatchString(got) {
			return fmt.Errorf("they are %q", got)
		}
		return err
	})
	s.until("visitors get "+page, stepTimeout, func() error { return s.checkPage(url, page) })
}

func (b rolloutBehavior) expectVisits(t *testing.T, visits []visitResult) {
	failed, kinds := 0, map[string]int{}
	for _, v := range visits {
		if v.err != nil {
			failed++
			kinds[v.err.Error()]++
		}
	}
	t.Logf("%d of %d visits failed: %v", failed, len(visits), kinds)
	if failed > b.failedVisits {
		t.Errorf("%d visits have failed, want at most %d", failed, b.failedVisits)
	}
}

func behaving(flags string) func(*rolloutService) { return func(v *rolloutService) { v.does = flags } }

func byDeploy(s *rolloutStack) (int, string) { return s.deploy() }

func byDeployWithRollback(s *rolloutStack) (int, string) { return s.deploy("--rollback-on-failure") }

// byDetachedDeploy leaves the release to the leader, and turns the recorded outcome into an exit code.
func byDetachedDeploy(s *rolloutStack) (code int, out string) {
	s.succeeds(s.deploy("--detach"))
	if s.awaitOutcome("succeeded", "failed") == "failed" {
		code = 1
	}
	_, history := s.run("stack", "history", s.name)
	_, tasks := s.run("stack", "ps", "--no-trunc", "--format", "{{.Error}}", s.name)
	return code, history + tasks
}

func byServiceUpdate(service string) func(*rolloutStack) (int, string) {
	return func(s *rolloutStack) (int, string) {
		v := s.services[service]
		return s.run("service", "update", "--env-add", "VERSION="+v.version, "--env-add", "BEHAVIOR="+v.does,
			s.name+"_"+service)
	}
}

func byStackRollback(s *rolloutStack) (int, string) { return s.run("stack", "rollback", s.name) }

func byServiceRollback(s *rolloutStack) (int, string) {
	return s.run("service", "rollback", s.name+"_web")
}
