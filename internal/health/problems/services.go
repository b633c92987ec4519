package problems

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file reports services that lack replicas or whose update has failed, for doctor and alerts. A Broken finding is
// a failure, a Bad one a warning, and a Note needs no action (finding.go). A step is a service that is meant to run
// once and exit, such as a migration.

// Services finds services that do not run as declared, and updates that have failed.
func Services(snap *cluster.Snapshot, now time.Time) []Finding {
	const check = "services"
	updates, incomplete := failingServices(snap, now)
	total := snap.Len(cluster.KindService)
	out := slices.Concat(updates, failedReleases(snap, now), incomplete, skippedByUpdates(snap))
	switch {
	case len(out) > 0:
		return out
	case total == 0:
		return []Finding{Pass(check, "there are no services")}
	case total == 1:
		return []Finding{Pass(check, "the only service is in its desired state")}
	}
	return []Finding{Pass(check, "all %d services are in their desired state", total)}
}

func failingServices(snap *cluster.Snapshot, now time.Time) (updates, incomplete []Finding) {
	const check = "services"
	histories := historiesOf(snap)
	for s := range snap.Services() {
		name, history := s.Spec.Name, histories[s.Spec.Labels[cluster.LabelStack]]
		if leftByRollback(snap, s, history) {
			updates = append(updates, Note(check,
				"%s failed in a release that was rolled back; it runs again with the next deployment", name))
			continue
		}
		if u := s.UpdateStatus; u != nil {
			look := "ps"
			if statuscode.UpdateOf(s).ErrorRate == cluster.ErrorRateWorse { // its tasks run
				look = "logs"
			}
			advice := "1. Find the reason: 'miniswarm service " + look + " " + name + "'. " +
				"2. Correct it with a new update, such as 'miniswarm service update --image IMAGE " + name + "'"
			switch {
			case u.State == swarm.UpdateStatePaused && s.JobStatus != nil: // a job has no update to undo
				updates = append(updates, Warn(check,
					"Find the reason: 'miniswarm service ps "+name+"' and 'miniswarm service logs "+name+"'.",
					"%s: %s", name, u.Message).About("job/"+name).At(s.ID))
			case u.State == swarm.UpdateStatePaused:
				updates = append(updates, Warn(check, advice+", or "+rollbackHint(s, history),
					"the update of %s is paused%s", name, whyPaused(snap, s)).About("update/"+name).At(s.ID))
			case u.State == swarm.UpdateStateRollbackPaused:
				updates = append(updates, Warn(check, advice+".",
					"the rollback of %s is paused%s", name, whyPaused(snap, s)).About("update/"+name).At(s.ID))
			default:
				updates = append(updates, rolledBack(snap, s, now)...)
			}
		}
		f, ok := service(snap, s, now)
		if ok {
			f, ok = furtherTasks(snap, s, now)
		}
		if !ok {
			incomplete = append(incomplete, f.About("service/"+name).At(s.ID))
		} else if s.Spec.TaskTemplate.RestartPolicy == nil && !isJob(s) && repeatsInitStep(snap, s) {
			updates = append(updates, Note(check, `%s exits with code 0 and is restarted; if it should run once, `+
				`set restart: "no" in the Compose file, or else restart: always`, name))
		}
	}
	return updates, incomplete
}

// rollbackHint says how to undo a paused update. history has the releases of its stack, the newest first.
func rollbackHint(s *cluster.Service, history []*cluster.Release) string {
	if len(history) > 0 && history[0].State == cluster.ReleaseFailed && history[0].Number > 1 {
		return fmt.Sprintf("roll back release %d: 'miniswarm stack rollback %s'.", history[0].Number, history[0].Stack)
	}
	return "undo the paused update: 'miniswarm service rollback " + s.Spec.Name + "'."
}

// whyPaused continues "is paused" with the failed task's error, or else with Docker's message.
func whyPaused(snap *cluster.Snapshot, s *cluster.Service) string {
	if t := snap.Task(statuscode.UpdateOf(s).FailedTask); t != nil && t.Status.Err != "" {
		return ": " + t.Status.Err
	}
	message := s.UpdateStatus.Message
	if _, why, ok := statuscode.Paused.Cut(message); ok {
		return why
	}
	return ": " + message
}

// service compares a service's working replicas with the declared number. It returns ok for a job, which may end.
func service(snap *cluster.Snapshot, s *cluster.Service, now time.Time) (f Finding, ok bool) {
	if isJob(s) {
		return Finding{}, true
	}
	var want, running, well int
	var problem, gaveUp string
	rule := outcome.CrashRuleOf(snap, s, now)
	isRejected, wasRejected := func(t *cluster.Task) bool { return t.Status.State == swarm.TaskStateRejected }, false
	for _, r := range replicasOf(snap, s) {
		wasRejected = wasRejected || slices.ContainsFunc(r.ended, isRejected)
		if r.current == nil {
			gaveUp = cmp.Or(gaveUp, r.lastExit())
			continue
		}
		want++
		if r.current.Status.State == swarm.TaskStateRunning {
			running++
		}
		migrates := r.current.StartAfter.IsZero() && r.current.Status.Err == "" &&
			outcome.Migrating(snap, s, r.current, now) && !outcome.ExitOverdue(snap, s, r.current, now)
		if p := r.problem(s, rule, now); p == "" || migrates {
			well++
		} else {
			problem = cmp.Or(problem, p)
		}
	}
	if r := s.Spec.Mode.Replicated; r != nil && r.Replicas != nil {
		want = int(*r.Replicas)
	}
	ended := orchestrator.EndedReplicas(snap, s)
	if s.Spec.Mode.Global != nil {
		want += len(ended.GivenUp)
	} else {
		want -= len(ended.Done)
	}
	if well >= want {
		return Finding{}, true
	}
	name := s.Spec.Name
	todo, finding := findReason(name), Warn
	if wasRejected && !imageref.HasDigest(s.Spec.TaskTemplate) { // no registry has confirmed the image
		todo += " " + advice.PushImage
	}
	if running == 0 && (len(ended.GivenUp) == 0 || len(s.Endpoint.Ports) > 0 || cluster.HasDomain(s.Spec.Labels)) {
		finding = Fail // but a step that has failed, such as a migration, leaves the application running
	}
	if len(ended.GivenUp) > 0 {
		return finding("services", todo+" Then try again: 'miniswarm service update "+name+"'.",
			"%s: %d/%d replicas running; %s no longer restarted: %s",
			name, running, want, humanize.Count(len(ended.GivenUp), "replica"),
			orchestrator.WhyGivenUp(ended.GivenUp[0])), false
	}
	if repeatsInitStep(snap, s) {
		todo = `If it should run once, set restart: "no" in the Compose file and deploy again. ` + todo
	}
	if problem = cmp.Or(problem, gaveUp); problem != "" {
		problem = "; " + problem
	}
	return finding("services", todo, "%s: %d/%d replicas running%s", name, running, want, problem), false
}

// repeatsInitStep reports whether a stack's service without ports and domains is restarted after exits with 0.
func repeatsInitStep(snap *cluster.Snapshot, s *cluster.Service) bool {
	if s.Spec.Labels[cluster.LabelStack] == "" || len(s.Endpoint.Ports) > 0 || cluster.HasDomain(s.Spec.Labels) {
		return false
	}
	return slices.ContainsFunc(replicasOf(snap, s), func(r *replica) bool {
		return r.current != nil && slices.ContainsFunc(r.ended, func(t *cluster.Task) bool {
			return t.Status.State == swarm.TaskStateComplete && t.ID == r.current.Replaces &&
				t.SpecVersion == r.current.SpecVersion
		})
	})
}

// furtherTasks looks at what counting replicas misses: a job, and a task that is to run beside the one it replaces.
func furtherTasks(snap *cluster.Snapshot, s *cluster.Service, now time.Time) (f Finding, ok bool) {
	name := s.Spec.Name
	for t := range snap.TasksOfService(s.ID) {
		if t.Wanted() && t.Status.State == swarm.TaskStatePending && t.Status.Err != "" &&
			(isJob(s) || statuscode.NoSuitableNode.In(t.Status.Err)) {
			return Warn("services", findReason(name), "%s: a task is waiting: %s", name, t.Status.Err), false
		}
	}
	if isJob(s) {
		rule := outcome.CrashRuleOf(snap, s, now)
		for _, r := range replicasOf(snap, s) {
			if r.current != nil && len(r.history(rule).RecentCrashes(now)) > 1 { // only completing is a recovery
				return Warn("services", findReason(name), "%s: its tasks keep failing: %s", name, r.lastExit()), false
			}
		}
	}
	return Finding{}, true
}

func isJob(s *cluster.Service) bool {
	return s.Spec.Mode.ReplicatedJob != nil || s.Spec.Mode.GlobalJob != nil
}

func findReason(name string) string {
	return "Find the reason: 'miniswarm service explain " + name + "' and 'miniswarm service logs " + name + "'."
}
