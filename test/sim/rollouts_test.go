package sim

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

var strength = flag.Int("strength", 0,
	"TestRollouts runs each behavior with all combinations of this many dimensions; 0: as in the ordinary tests")

// TestRollouts checks that good releases succeed, and that broken ones fail and stay out of traffic.
func TestRollouts(t *testing.T) {
	seed := testseed.First(t)
	good, broken := goodBehaviors(), brokenBehaviors()
	if len(good) < len(broken) {
		t.Errorf("%d good and %d broken behaviors: failing a good release needs as many tests", len(good), len(broken))
	}
	// A pattern for the dimensions selects from all cases, so that any failure can be repeated by its name.
	byName := strings.Count(flag.Lookup("test.run").Value.String(), "/") >= 2
	total, decidable := 0, 0
	for _, b := range slices.Concat(good, broken) {
		cases := casesOf(b)
		visible := slices.DeleteFunc(slices.Clone(cases), func(c rolloutCase) bool { return c.blindSpot() != "" })
		total, decidable = total+len(cases), decidable+len(visible)
		if !byName {
			cases = rolloutSample(visible, seed)
		}
		for _, c := range cases {
			t.Run(c.String(), func(t *testing.T) {
				if reason := c.blindSpot(); reason != "" {
					t.Skip(reason)
				}
				t.Parallel()
				r := &rolloutRun{rolloutCase: c}
				r.run(t, byName, r.play)
			})
		}
	}
	t.Logf("%d good and %d broken behaviors have %d cases, of which %d can be decided",
		len(good), len(broken), total, decidable)
}

func rolloutSample(cases []rolloutCase, seed uint64) []rolloutCase {
	switch {
	case *strength > 0:
		return coveringSample(cases, seed, *strength)
	case testing.Short(), raceDetector:
		return coveringSample(cases, seed, 0) // a single case
	case os.Getenv("MINISWARM_TEST_ALL") == "1":
		return coveringSample(cases, seed, 3)
	}
	return coveringSample(cases, seed, 1)
}

// run calls play in a cluster that has the case's history, and reports the violations.
func (r *rolloutRun) run(t *testing.T, showsTrace bool, play func(context.Context)) {
	inWorld(t, options{seed: testseed.First(t)}, func(ctx context.Context, w *world) { r.inCluster(ctx, w, play) })
	for _, violation := range r.w.violations {
		t.Error(violation)
	}
	if showsTrace || t.Failed() {
		t.Logf("go test ./test/sim -v -run '%s'\n%s%s", t.Name(), r.composeFile(r.new), strings.Join(r.w.lines, "\n"))
	}
}

const (
	// betweenCommands lets a worker finish two rounds, and a failed version restart a few times.
	betweenCommands = 45 * time.Second
	// aftermath is how long a result must hold.
	aftermath = 10 * time.Second
)

// rolloutRun is one run of a case.
type rolloutRun struct {
	rolloutCase
	w        *world
	cli      *commands
	visitors *visitors
	// began and ended are the times of the command under test, and before has the replicas that ran before it.
	began, ended time.Time
	before       []*replica
	// actedAt is when the subject's update was last paused or began to roll back.
	actedAt atomic.Pointer[time.Time]
}

func (r *rolloutRun) inCluster(ctx context.Context, w *world, play func(context.Context)) {
	ctx, end := context.WithCancel(ctx)
	w.managers, w.programs = 1, newPrograms(ctx, w)
	r.w, r.cli, r.visitors = w, &commands{ctx: ctx, w: w}, &visitors{w: w, c: r.rolloutCase}
	var running sync.WaitGroup
	defer func() {
		end()
		running.Wait()
		w.invariants.followers.Wait()
		w.programs.wait()
	}()
	err := w.addHosts(1)
	if err == nil {
		err = w.startHosts(ctx, &running)
	}
	if err == nil {
		leader := w.leader()
		running.Go(func() { r.traceChanges(leader) })
		err = r.playHistory()
	}
	if err != nil {
		w.violation("history: %v", err)
		return
	}
	play(ctx)
}

// traceChanges traces the states of tasks and updates until the manager ends.
func (r *rolloutRun) traceChanges(leader *managerProcess) {
	watch := leader.store.Watch(1024)
	defer watch.Close()
	changes, hadActed := changeTracer{}, false
	for range watch.Events() {
		snap := leader.store.Snapshot()
		changes.trace(r.w, snap)
		for svc := range snap.Services() {
			if svc.Spec.Name == inStack(r.subjectName()) {
				hasActed := isRolledBack(svc) || updateState(svc) == swarm.UpdateStatePaused
				if hasActed && !hadActed {
					r.actedAt.Store(new(time.Now()))
				}
				hadActed = hasActed
			}
		}
	}
}

func (r *rolloutRun) traced(name string, command func() error) error {
	r.w.trace("COMMAND %s", name)
	err := command()
	r.w.trace("COMMAND %s has ended, error: %v", name, err)
	return err
}

func (r *rolloutRun) deployEarlier(name string, v, actsLike stackVersion) error {
	r.installImages(r.w, v, actsLike)
	defer time.Sleep(max(betweenCommands, r.startup))
	return r.traced("deploy "+name, func() error { return r.cli.deploy(r.composeFile(v), false) })
}

func (r *rolloutRun) playHistory() error {
	if r.history == firstRelease {
		return nil
	}
	if r.isRollback() {
		actsLike := r.old
		if r.isGood() {
			actsLike = r.new
		}
		if err := r.deployEarlier("the version to restore", r.new, actsLike); err != nil {
			return fmt.Errorf("a good release failed: %w", err)
		}
	}
	if err := r.deployEarlier("the old version", r.old, r.old); err != nil {
		return fmt.Errorf("a good release failed: %w", err)
	}
	switch subject := r.subjectName(); r.history {
	case afterFailed:
		failed, s := maps.Clone(r.old), r.old[subject]
		s.program = &program{lifetime: time.Second, exitCode: 1}
		failed[subject] = s
		if err := r.deployEarlier("a version that crashes", failed, failed); err == nil || errors.Is(err, errNoResult) {
			return fmt.Errorf("a version that crashes did not fail: %v", err)
		}
	case afterZero:
		defer time.Sleep(max(betweenCommands, r.startup))
		return r.traced("scale to 0", func() error { return r.cli.scaleToZero(inStack(subject)) })
	}
	return nil
}

func (r *rolloutRun) runCommand() error {
	switch subject := inStack(r.subjectName()); r.command {
	case serviceUpdate:
		return r.cli.update(r.composeFile(r.new), subject)
	case updateThenScale:
		return r.cli.updateThenScale(r.composeFile(r.new), subject)
	case serviceRollback:
		return r.cli.rollBackService(subject)
	case stackRollback:
		return r.cli.rollBackStack(1)
	}
	return r.cli.deploy(r.composeFile(r.new), r.command == detachedDeploy)
}

// settle waits for what outlasts a command: a rollback, or a start or stop that nothing waits for.
func (r *rolloutRun) settle() {
	time.Sleep(max(aftermath, r.startup))
	err := r.cli.poll(func() (bool, error) {
		return !outcome.IsUpdating(r.cli.service(inStack(r.subjectName())).Service), nil
	})
	if err != nil {
		r.w.violation("running: the update does not end: %v", err)
	}
}

func (r *rolloutRun) play(ctx context.Context) {
	r.installImages(r.w, r.new, r.new)
	r.w.programs.maintenance.Store(r.maintenance)
	r.began, r.before = time.Now(), r.w.programs.filter((*replica).runs)
	var err error
	visits := r.visitors.during(ctx, func() {
		err, r.ended = r.traced(r.command, r.runCommand), time.Now()
		if !errors.Is(err, errNoResult) {
			r.settle()
		}
	})
	switch {
	case errors.Is(err, errNoResult):
		r.w.violation("result: %v", err)
	case r.isGood() && err != nil:
		r.w.violation("result: a good release failed: %v", err)
	case !r.isGood() && err == nil:
		r.w.violation("result: a broken release succeeded")
	default:
		r.checkHistory()
		r.checkVisits(visits)
		r.checkNoHarm()
		r.checkPrompt()
		if r.isGood() {
			r.checkServes(ctx, "running", r.new, slices.Collect(maps.Keys(r.new))...)
		} else {
			r.checkFailure(ctx)
		}
	}
}
