package outcome

import (
	"fmt"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// In these tests, times are seconds since the rollout began.
var began = time.Unix(1e9, 0)

const longAgo, never, nextYear = -3600, 900, 365 * 24 * 3600

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }
func at(second int) time.Time     { return began.Add(seconds(second)) }

// fact describes a part of a rollout at a time.
type fact func(r *Rollout, now int)

// replica returns a task of slot 1 that has had its state since a time.
func replica(state swarm.TaskState, created, since int) *cluster.Task {
	t := swarm.Task{ID: fmt.Sprint(created), Slot: 1, DesiredState: swarm.TaskStateRunning}
	t.CreatedAt, t.Status = at(created), swarm.TaskStatus{State: state, Timestamp: at(since)}
	if cluster.Terminal(state) {
		t.DesiredState = swarm.TaskStateShutdown
	} else if state == swarm.TaskStateReady {
		t.DesiredState = state
	}
	return &cluster.Task{Task: t}
}

func has(state swarm.TaskState, since int, edits ...func(*swarm.Task)) fact {
	t := replica(state, since, since)
	for _, edit := range edits {
		edit(&t.Task)
	}
	return func(r *Rollout, _ int) { r.Tasks = append(r.Tasks, t) }
}

func during(from, until int, f fact) fact {
	return func(r *Rollout, now int) {
		if from <= now && now < until {
			f(r, now)
		}
	}
}

func runsFrom(second int, edits ...func(*swarm.Task)) fact {
	return during(second, never, has("running", second, edits...))
}

// oldVersion is an outdated task of a slot, which is told to stop at one time and ends at another.
func oldVersion(slot, stopped, ended int) fact {
	return during(0, ended, func(r *Rollout, now int) {
		t := replica("running", longAgo, longAgo)
		t.Slot, t.UpdatedAt = slot, at(longAgo)
		if now >= stopped {
			t.DesiredState, t.UpdatedAt = swarm.TaskStateShutdown, at(stopped)
		}
		r.Outdated = append(r.Outdated, t)
	})
}

func monitors(period int) fact {
	return func(r *Rollout, _ int) { r.Service.Spec.UpdateConfig = &swarm.UpdateConfig{Monitor: seconds(period)} }
}

// crashes is a replica that ends in a state once in a period, and runs after a number of times. history is how many
// ended tasks the cluster keeps.
func crashes(end swarm.TaskState, period, history, times int) fact {
	return func(r *Rollout, now int) {
		n := min(now/period, times)
		r.HistoryLimit = new(int64(history + 1))
		for i := max(0, n-history); i < n; i++ {
			r.Tasks = append(r.Tasks, replica(end, i*period, (i+1)*period))
		}
		next := swarm.TaskStateReady
		if n == times {
			next = swarm.TaskStateRunning
		}
		has(next, n*period)(r, now)
	}
}

// oldCrashLoop is a replica whose tasks each run for 18 s. The present one started 12 s before the rollout.
func oldCrashLoop(r *Rollout, now int) {
	start := -12 - 3*18
	for ; start+18 <= now; start += 18 {
		r.Tasks = append(r.Tasks, replica("failed", start, start+18))
	}
	has("running", start)(r, now)
}

func updateIs(state swarm.UpdateState, since int) fact {
	u := &swarm.UpdateStatus{State: state}
	if state == swarm.UpdateStateCompleted || state == swarm.UpdateStateRollbackCompleted {
		u.CompletedAt = new(at(since))
	}
	return during(since, never, func(r *Rollout, _ int) { r.Service.UpdateStatus = u })
}

func databaseRunsFrom(second int) fact {
	return func(r *Rollout, now int) {
		r.Dependencies = func() Starts { return Starts{{began, at(min(now, second))}} }
	}
}

func restartPolicy(p swarm.RestartPolicy) fact {
	return func(r *Rollout, _ int) { r.Service.Spec.TaskTemplate.RestartPolicy = &p }
}

func tolerates(ratio float32, action string) fact {
	return func(r *Rollout, _ int) {
		r.Service.Spec.UpdateConfig = &swarm.UpdateConfig{MaxFailureRatio: ratio, FailureAction: action}
	}
}

func newDomain(label string) fact {
	return func(r *Rollout, _ int) {
		r.Service.PreviousSpec, r.Service.Spec.Labels = &swarm.ServiceSpec{}, map[string]string{cluster.LabelDomain: label}
	}
}

func confirmedUntil(until time.Time) fact {
	return func(r *Rollout, _ int) { r.Confirmed = func(string, time.Time) time.Time { return until } }
}

func scale(n uint64) fact {
	return func(r *Rollout, _ int) { r.Service.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}

func isGlobal(r *Rollout, _ int) {
	r.Service.Spec.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}}
	r.Service.ServiceStatus = &swarm.ServiceStatus{DesiredTasks: 2}
}

// isJob follows the facts about tasks.
func isJob(r *Rollout, _ int) {
	r.Service.Spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{TotalCompletions: new(uint64(1))}}
	r.Service.JobStatus = &swarm.JobStatus{}
	for i := range r.Tasks {
		r.Tasks[i].JobIteration = &swarm.Version{}
	}
}

func TestEvaluate(t *testing.T) {
	type facts = []fact
	says := func(text string) func(*swarm.Task) { return func(t *swarm.Task) { t.Status.Err = text } }
	on := func(node string) func(*swarm.Task) { return func(t *swarm.Task) { t.Slot, t.NodeID = 0, node } }
	desired := func(s swarm.TaskState) func(*swarm.Task) { return func(t *swarm.Task) { t.DesiredState = s } }
	held := func(t *swarm.Task) { t.Status.ContainerStatus = &swarm.ContainerStatus{PID: 7} }
	finalOnly := func(r *Rollout, _ int) { r.FinalOnly = true }
	asked := func(r *Rollout, _ int) { r.Rollback = true }
	unchanged := func(r *Rollout, _ int) { r.Service.UpdatedAt = at(longAgo) }
	old, completed := runsFrom(longAgo), updateIs("completed", 0)
	loop, fastLoop := crashes("failed", 5, 4, never), crashes("failed", 1, 4, never)
	oneOfTwo := facts{scale(2), completed, fastLoop, runsFrom(longAgo, func(t *swarm.Task) { t.Slot = 2 })}
	rollsBack := facts{during(2, never, old), updateIs("rollback_started", 2), updateIs("rollback_completed", 20)}
	noRestart := restartPolicy(swarm.RestartPolicy{Condition: "none"})
	noPort := has("rejected", 0, says(domain.CheckPorts([]cluster.Domain{{Name: "a.test"}}, nil).Error()))

	for name, c := range map[string]struct {
		facts  facts
		want   Failure // "" for none
		second int
	}{
		"new":                  {facts{during(0, 2, has("preparing", 0)), runsFrom(2)}, "", 7},
		"only a label changed": {facts{old}, "", 0},
		"unchanged":            {facts{unchanged, old}, "", 0},
		"unchanged but young":  {facts{unchanged, runsFrom(-2)}, "", 3},
		"another domain":       {facts{newDomain("a.test"), old}, "", 5},
		"an earlier domain":    {facts{unchanged, newDomain("a.test"), old}, "", 0},
		"replaced":             {facts{during(0, 4, runsFrom(0)), runsFrom(4)}, "", 9},
		"scaled to 0":          {facts{scale(0), during(0, 1, old), runsFrom(1, desired("remove"))}, "", 1},
		"slow pull":            {facts{has("preparing", 0)}, "", never},
		"slow start":           {facts{has("starting", 0)}, "", never},

		"the old version stops slowly":     {facts{runsFrom(0), oldVersion(1, 0, never)}, "", 5},
		"the old version is kept":          {facts{runsFrom(0), oldVersion(1, 6, 8)}, "", 8},
		"it is kept, and stops slowly":     {facts{runsFrom(0), oldVersion(1, 6, never)}, "", 11},
		"the same with a long monitor":     {facts{monitors(60), runsFrom(0), oldVersion(1, 60, never)}, "", 65},
		"the same with a short monitor":    {facts{monitors(1), runsFrom(0), oldVersion(1, 1, never)}, "", 2},
		"an old version in a removed slot": {facts{runsFrom(0), oldVersion(2, 4, never)}, "", 5},

		"its node is silent":          {facts{runsFrom(0), during(0, 9, confirmedUntil(at(4)))}, "", 9},
		"silent once it is steady":    {facts{runsFrom(0), confirmedUntil(at(5))}, "", 5},
		"repeated during the silence": {facts{unchanged, runsFrom(-9), during(0, 9, confirmedUntil(at(-8)))}, "", 9},
		"silent since an election":    {facts{runsFrom(0), during(0, 9, confirmedUntil(time.Time{}))}, "", 9},
		"unchanged after an election": {facts{unchanged, old, confirmedUntil(time.Time{})}, "", 0},

		"crash loop":                {facts{loop}, ErrKeepsFailing, 20},
		"fast crash loop":           {facts{fastLoop}, ErrKeepsFailing, 10},
		"exits with 0":              {facts{crashes("complete", 5, 4, never)}, ErrKeepsFailing, 20},
		"rejected":                  {facts{crashes("rejected", 5, 4, never)}, ErrKeepsFailing, 20},
		"a short task history":      {facts{crashes("rejected", 5, 1, never)}, ErrKeepsFailing, 35},
		"no task history":           {facts{crashes("failed", 5, 0, never)}, ErrKeepsFailing, 30},
		"unchanged in a crash loop": {facts{unchanged, oldCrashLoop}, ErrKeepsFailing, 60},
		"its database starts":       {facts{loop, databaseRunsFrom(118)}, ErrKeepsFailing, 140},
		"recovers":                  {facts{crashes("failed", 5, 4, 3)}, "", 25},
		"rescheduled before it ran": {facts{during(0, 40, has("starting", 0)), during(40, 50, has("starting", 40)),
			runsFrom(50)}, "", 55},
		"exits with 0 after a slow pull": {facts{during(20, never, func(r *Rollout, _ int) {
			r.Tasks = append(r.Tasks, replica("complete", 0, 20), replica("ready", 20, 20))
		})}, ErrBlocked, 50},
		"with --timeout":    {facts{loop, finalOnly}, "", never},
		"no restart":        {facts{has("failed", 0), noRestart, finalOnly}, ErrNoRestart, 5},
		"a clock was ahead": {facts{has("failed", nextYear), noRestart, finalOnly}, "", never},
		"attempts allowed": {
			facts{crashes("failed", 5, 4, 8), restartPolicy(swarm.RestartPolicy{MaxAttempts: new(uint64(9))})}, "", 50},

		"no node":                  {facts{has("pending", 0)}, ErrBlocked, 30},
		"no node for an update":    {facts{has("pending", 0), updateIs("updating", 0)}, ErrBlocked, 30},
		"long delay":               {facts{has("ready", 0)}, ErrBlocked, 30},
		"the old replica finishes": {facts{has("ready", 0), newDomain("a.test")}, ErrBlocked, 150},
		"its volume moves":         {facts{has("pending", 0, says(statuscode.VolumeMoving.Text("v"))), finalOnly}, "", never},
		"the old worker finishes its job": {facts{has("ready", 0), func(r *Rollout, _ int) {
			old := replica("running", 0, 0)
			old.Details = &cluster.StatusDetails{Cause: cluster.CauseStopping}
			r.Outdated = append(r.Outdated, old)
		}}, ErrBlocked, 150},
		"its volume is on two nodes": {
			facts{has("pending", 0, says(statuscode.VolumeUndecided.Text("why"))), finalOnly}, ErrNeedsData, 5},

		"a domain without a port":   {facts{noPort, newDomain("a.test")}, ErrNoDomainPort, 0},
		"the domain has got a port": {facts{noPort, newDomain("a.test:80"), runsFrom(5)}, "", 10},
		"a port never opens":        {facts{runsFrom(0, says("not listening"))}, ErrNotReady, 300},
		"it misses the baseline":    {facts{has("starting", 0, held)}, ErrNotReady, 300},
		"an update decides that":    {facts{has("starting", 0, held), updateIs("updating", 0)}, "", never},

		"paused":              {facts{old, updateIs("paused", 0)}, ErrPaused, 0},
		"rolled back":         {rollsBack, ErrRolledBack, 20},
		"asked to roll back":  {append(rollsBack, asked), "", 2},
		"rolled back earlier": {facts{unchanged, old, updateIs("rollback_completed", longAgo)}, "", 0},

		"a tolerated failure beside an old version": {append(oneOfTwo, tolerates(0.5, ""), oldVersion(2, 8, 12)), "", 12},

		"a failure after the update":    {oneOfTwo, ErrKeepsFailing, 10},
		"a tolerated failure":           {append(oneOfTwo, tolerates(0.5, "")), "", 0},
		"the update continues":          {append(oneOfTwo, tolerates(0, "continue")), "", 0},
		"more failures than tolerated":  {append(oneOfTwo, tolerates(0.4, "")), ErrKeepsFailing, 10},
		"all replicas may fail, and do": {facts{fastLoop, completed, tolerates(1, "")}, ErrKeepsFailing, 10},

		"a long job": {facts{during(0, 8, runsFrom(0)), during(8, never, has("complete", 8)), isJob}, "", 8},
		"a late task of a job fails once": {facts{
			during(60, never, has("failed", 60)), during(61, 65, has("ready", 61)), during(65, never, has("complete", 65)),
			isJob,
		}, "", 65},
		"global, with nodes that it has left": {facts{
			unchanged, isGlobal, runsFrom(longAgo, on("a")), runsFrom(longAgo, on("down"), desired("shutdown")),
			has("failed", longAgo, on("drained")),
		}, "", 0},
		"global, with a delay between nodes": {
			facts{isGlobal, updateIs("updating", 0), runsFrom(0, on("a")), runsFrom(30, on("b"))}, "", 35},
	} {
		var got Result
		now := 0
		for ; now < never; now++ {
			r := Rollout{Options: Options{Since: began}, Now: at(now)}
			r.Service.UpdatedAt = began
			for _, f := range append(facts{scale(1)}, c.facts...) {
				f(&r, now)
			}
			got = Evaluate(r)
			if got.State != Progressing {
				break
			}
		}
		if got.Failure != c.want || (got.Err() == nil) != (c.want == "") || now != c.second {
			t.Errorf("%s: %+v after %d s, want %q after %d s", name, got, now, c.want, c.second)
		}
	}
}
