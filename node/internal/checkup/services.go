package checkup

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/plural"
	"github.com/miniswarm/miniswarm/internal/statuscode"
	"github.com/miniswarm/miniswarm/node/doctor"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// maxServices is how many services are named for each kind of failure.
const maxServices = 20

// Services finds services that do not run as declared, and updates that are paused.
func Services(snap *cluster.Snapshot, now time.Time) []doctor.Finding {
	const check = "services"
	paused, incomplete := failingServices(snap, now)
	total := snap.Len(cluster.KindService)
	out := slices.Concat(limit(paused), limit(incomplete))
	switch {
	case len(out) > 0:
		return out
	case total == 0:
		return []doctor.Finding{doctor.Good(check, "there are no services")}
	case total == 1:
		return []doctor.Finding{doctor.Good(check, "the only service runs as declared")}
	}
	return []doctor.Finding{doctor.Good(check, "all %d services run as declared", total)}
}

func failingServices(snap *cluster.Snapshot, now time.Time) (paused, incomplete []doctor.Finding) {
	const check = "services"
	for s := range snap.Services() {
		name := s.Spec.Name
		if u := s.UpdateStatus; u != nil {
			look := "ps"
			if statuscode.AnswersWorse.In(u.Message) { // its tasks run
				look = "logs"
			}
			advice := "1. Find the reason: 'miniswarm service " + look + " " + name + "'. " +
				"2. Correct it with a new update, such as 'miniswarm service update --image IMAGE " + name + "'"
			switch {
			case u.State == swarm.UpdateStatePaused && s.JobStatus != nil: // a job has no update to undo
				paused = append(paused, doctor.Bad(check,
					"Find the reason: 'miniswarm service ps "+name+"' and 'miniswarm service logs "+name+"'.",
					"%s: %s", name, u.Message).About("job/"+name))
			case u.State == swarm.UpdateStatePaused:
				paused = append(paused, doctor.Bad(check,
					advice+", or undo the paused update: 'miniswarm service rollback "+name+"'.",
					"the update of %s is paused%s", name, whyPaused(u.Message)).About("update/"+name))
			case u.State == swarm.UpdateStateRollbackPaused:
				paused = append(paused, doctor.Bad(check, advice+".",
					"the rollback of %s is paused%s", name, whyPaused(u.Message)).About("update/"+name))
			}
		}
		if f, ok := service(snap, s, now); !ok {
			incomplete = append(incomplete, f.About("service/"+name))
		}
	}
	return paused, incomplete
}

// whyPaused continues "is paused" with Docker's message, which begins with the same words.
func whyPaused(message string) string {
	if _, why, ok := statuscode.Paused.Cut(message); ok && strings.HasPrefix(why, " ") {
		return why
	}
	return ": " + message
}

// service compares a service's working replicas with the declared number. It returns ok for a job, which may end.
func service(snap *cluster.Snapshot, s *cluster.Service, now time.Time) (f doctor.Finding, ok bool) {
	if s.Spec.Mode.ReplicatedJob != nil || s.Spec.Mode.GlobalJob != nil {
		return doctor.Finding{}, true
	}
	var want, running, well int
	var problem, gaveUp string
	for _, r := range replicasOf(snap, s) {
		if r.current == nil {
			_, why := r.lastEnd(time.Time{})
			gaveUp = cmp.Or(gaveUp, why)
			continue
		}
		want++
		if r.current.Status.State == swarm.TaskStateRunning {
			running++
		}
		if p := r.problem(now); p == "" {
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
		return doctor.Finding{}, true
	}
	name := s.Spec.Name
	advice := "Find the reason: 'miniswarm service explain " + name + "' and 'miniswarm service logs " + name + "'."
	if len(ended.GivenUp) > 0 {
		return doctor.Bad("services", advice+" Then try again: 'miniswarm service update "+name+"'.",
			"%s: %d of %d tasks run; %s given up: %s", name, running, want, plural.Count(len(ended.GivenUp), "replica"),
			orchestrator.WhyGivenUp(ended.GivenUp[0])), false
	}
	if problem = cmp.Or(problem, gaveUp); problem != "" {
		problem = "; " + problem
	}
	return doctor.Bad("services", advice, "%s: %d of %d tasks run%s", name, running, want, problem), false
}

// limit shortens a long list of findings of one kind.
func limit(all []doctor.Finding) []doctor.Finding {
	if len(all) <= maxServices {
		return all
	}
	rest := len(all) - maxServices
	return append(all[:maxServices:maxServices],
		doctor.Bad(all[0].Check, "See 'miniswarm service ls'.", "and %s, not listed here",
			plural.Count(rest, "more service")))
}
