package sim

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// checkHistory: the stack's history still agrees with the command.
func (r *rolloutRun) checkHistory() {
	if r.command == serviceUpdate || r.command == updateThenScale || r.command == serviceRollback {
		return
	}
	if decided, err := r.cli.newestResult(); !decided || r.isGood() != (err == nil) {
		r.w.violation("record: the history contradicts the command: decided %v, error %v", decided, err)
	}
}

// checkVisits: visitors notice nothing, and none reaches a broken replica.
func (r *rolloutRun) checkVisits(visits map[visit]int) {
	if !r.protectsVisitors() {
		return
	}
	for got, n := range visits {
		if got.problem != "" {
			r.w.violation("visitors: %d got %s from %s", n, got.problem, cmp.Or(got.image, "the node"))
		} else if !r.isGood() && got.image == r.imageOf(r.new, r.subjectName()) {
			r.w.violation("visitors: %d reached the broken version", n)
		}
	}
}

// checkNoHarm: the cluster stops no migration and no unchanged service, and stop-first never runs two versions.
func (r *rolloutRun) checkNoHarm() {
	for _, p := range r.w.programs.filter(func(*replica) bool { return true }) {
		if p.overlaps && r.order == stopFirst {
			r.w.violation("harm: %s started beside another version", p)
		}
		isUnchanged := p.service != r.subjectName() && p.image == r.imageOf(r.new, p.service)
		mustFinish := p.service == "migrate" || isUnchanged && slices.Contains(r.before, p)
		if mustFinish && !p.runs() && !p.exitedItself.Load() {
			r.w.violation("harm: %s was stopped", p)
		}
	}
}

// checkPrompt: no replica waits for what its version never did.
func (r *rolloutRun) checkPrompt() {
	const overhead = 25 * time.Second // health checks, draining and the monitor period
	limit := time.Duration(r.replicasOf(r.subjectName()))*r.startup + overhead
	if took := r.ended.Sub(r.began); r.prompt && took > limit {
		r.w.violation("delay: the command took %s, want at most %s", took.Round(time.Second), limit)
	}
}

// checkServes: the services run one version with all their replicas, and visitors get their page.
func (r *rolloutRun) checkServes(ctx context.Context, topic string, v stackVersion, services ...string) {
	for _, name := range services {
		image, want := r.imageOf(v, name), r.replicasOf(name)
		running := r.w.programs.filter(func(p *replica) bool { return p.service == name && p.runs() })
		isComplete := len(running) == want
		if v[name].lifetime > 0 { // it may have finished, or be between two rounds
			isComplete = len(r.w.programs.filter(func(p *replica) bool { return p.image == image })) > 0
		}
		if !isComplete || slices.ContainsFunc(running, func(p *replica) bool { return p.image != image }) {
			r.w.violation("%s: %v run, want %d of %s", topic, running, want, image)
		}
	}
	for got := range r.visitors.during(ctx, func() { time.Sleep(5 * visitInterval) }) {
		if got.problem != "" {
			r.w.violation("%s: visitors still get %s", topic, got.problem)
		}
	}
}

// checkFailure: a failed update follows its failure action soon, and a rollback ends a pause.
func (r *rolloutRun) checkFailure(ctx context.Context) {
	subject := r.subjectName()
	if subject == "migrate" { // it is never rolled back, but holds up its dependents if the command waits
		hasDependent := strings.Contains(r.new["web"].keys, "depends_on")
		if hasDependent && isUpdate(r.rolloutCase) && r.command == stackDeploy {
			r.checkServes(ctx, "running", r.old, "web")
		}
		return
	}
	// A first release has nothing to return to, and a rollback must not bring back what it was to undo.
	if !isUpdate(r.rolloutCase) || r.isRollback() {
		return
	}
	r.checkFailedInTime()
	r.checkOldReplicasSurvive()
	state, want := updateState(r.cli.service(inStack(subject))), swarm.UpdateStatePaused
	if r.action == rollBack {
		want = swarm.UpdateStateRollbackCompleted
	}
	if state != want {
		r.w.violation("action: the update's state is %q, want %q", state, want)
		return
	}
	topic, restoresZero := "running", r.history == afterZero
	if r.action == pauseUpdate {
		topic = "repair"
		if err := r.traced("roll back", r.repair); err != nil {
			r.w.violation("repair: the rollback to the good version failed: %v", err)
			return
		}
		r.settle()
	}
	isStopped := r.w.programs.find(func(p *replica) bool { return p.service == subject }) == nil
	if !restoresZero || !isStopped {
		r.checkServes(ctx, topic, r.old, subject)
	}
}

func (r *rolloutRun) repair() error {
	if r.command == serviceUpdate || r.command == updateThenScale {
		return r.cli.rollBackService(inStack(r.subjectName()))
	}
	return r.cli.rollBackStack(0)
}

// checkFailedInTime: a 500, 4xx or hang fails the update within a minute of its first occurrence.
func (r *rolloutRun) checkFailedInTime() {
	failed := r.ended
	if acted := r.actedAt.Load(); acted != nil && acted.After(r.began) {
		failed = *acted
	}
	for _, p := range r.w.programs.filter(func(p *replica) bool { return p.started.After(r.began) }) {
		if first := p.firstError.Load(); r.symptom == wrongPage && first != nil && failed.Sub(*first) > time.Minute {
			r.w.violation("delay: the update failed %s after the first error", failed.Sub(*first).Round(time.Second))
			return
		}
	}
}

// checkOldReplicasSurvive: a version that is never ready costs no replica with start-first, and one with stop-first.
func (r *rolloutRun) checkOldReplicasSurvive() {
	if r.looksReady || !r.oldVersionRuns() {
		return
	}
	image, want := r.imageOf(r.old, r.subjectName()), r.replicasOf(r.subjectName())
	if r.order == stopFirst {
		want--
	}
	left := r.w.programs.filter(func(p *replica) bool { return p.image == image && p.runs() && p.started.Before(r.began) })
	if len(left) < want {
		r.w.violation("running: %d old replicas were left running, want %d", len(left), want)
	}
}
