package releases

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file records a stack's releases. The deploying command begins one and reports its progress; if the command is
// gone, the leader settles the outcome. A release is Written once all its services are stored. A Found release records
// changes that other commands made between deployments. Once names the services that run to completion, and Expected
// has the HTTP statuses that the stack's domains must match again.

const (
	// abandonedAfter is how long a command may be silent before it counts as killed.
	abandonedAfter = 4 * api.ReportInterval
	maxReason      = 300
)

// Begin opens a release for a deployment that has not changed anything yet. It overtakes one that is under way.
func (s *Stack) Begin(req api.BeginRequest, ids cluster.IDs) api.Release {
	s.closeNewest()
	s.recordFound(ids)
	r := s.next(ids)
	r.State, r.Once, r.DependsOn, r.Deploys = cluster.ReleaseDeploying, req.Once, req.DependsOn, req.Services
	s.capture(r)
	s.push(r)
	return viewOf(r)
}

// Report takes what a deployment says about its release. It changes nothing if another release has followed.
func (s *Stack) Report(id string, report api.ReleaseReport) (api.Release, error) {
	switch report.State {
	case cluster.ReleaseDeploying, cluster.ReleaseSucceeded, cluster.ReleaseFailed, cluster.ReleaseInterrupted:
	default:
		return api.Release{}, apierror.BadRequest(
			"invalid state %.40q: use deploying, succeeded, failed or interrupted", report.State)
	}
	response, overtakenBy := api.Release{ID: id, State: report.State}, 0
	if last := s.newest(); last != nil && last.ID != id {
		overtakenBy = last.Number
	} else if last != nil {
		r := s.pop()
		// A report that the deployment goes on may be overtaken by the one that ends it.
		late := report.State == cluster.ReleaseDeploying && (hasOutcome(last) || last.State == cluster.ReleaseCanary)
		if late {
			r = last
		} else {
			r.State, r.Reason, r.Written = report.State, shortened(report.Reason), r.Written || report.Written
			forgetLateFailure(r)
			r.Withheld = s.addWithheld(r.Withheld, report.Withheld)
			r.Notes = s.notesAfter(r, report)
			if r.State == cluster.ReleaseSucceeded && !report.Unchecked {
				r.Expected = nil
			}
			s.capture(r)
			s.informServices(r)
		}
		if r.State == cluster.ReleaseInterrupted && r.Written {
			r.State = cluster.ReleaseRollingOut
		}
		s.push(r)
	}
	if i := indexOf(s.history, id); i >= 0 {
		response = viewOf(s.history[i])
	}
	response.OvertakenBy = overtakenBy
	return response, nil
}

func hasOutcome(r *cluster.Release) bool {
	return r.State == cluster.ReleaseSucceeded || r.State == cluster.ReleaseFailed
}

func shortened(reason string) string {
	line, _, _ := strings.Cut(reason, "\n")
	if runes := []rune(line); len(runes) > maxReason {
		return string(runes[:maxReason]) + "..."
	}
	return line
}

// AwaitsOutcome reports whether the newest release needs [Stack.Probes] to be settled. A failed one does too, because
// the cluster keeps trying: a later rollback must not pass over a release that has come to work.
func (s *Stack) AwaitsOutcome() bool {
	last := s.newest()
	if last == nil {
		return false
	}
	open := last.State == cluster.ReleaseRollingOut || last.State == cluster.ReleaseFailed && last.Written
	return open && !s.hasDrifted(last)
}

// Settle records the outcome of a release that no command waits for.
func (s *Stack) Settle() {
	s.correctEarlier()
	s.recordRoles()
	last := s.newest()
	switch {
	case last == nil, s.failCrashedUpdates(last):
	case last.State == cluster.ReleaseDeploying:
		if wallclock.Age(last.UpdatedAt, s.now) > abandonedAfter {
			s.abandon()
		}
	case s.AwaitsOutcome():
		result := s.Outcome(false)
		changes := result.State != cluster.ReleaseRollingOut && result.State != last.State
		newCause := len(result.Broken) > 0 && !BrokeDomain(last) // the services have recovered, but a site has not
		if newCause || changes && !(hasOutcome(last) && result.Unchecked) {
			s.end(result)
		}
	case last.State == cluster.ReleaseRollingOut:
		s.end(api.ReleaseOutcome{State: cluster.ReleaseSuperseded})
	case last.State == cluster.ReleaseCanary && !s.isCanary(last) && s.RunsNewest(): // "service update" has finished it
		s.end(api.ReleaseOutcome{State: cluster.ReleaseRollingOut})
	case last.State == cluster.ReleaseSucceeded:
		s.correctNewest()
	}
}

// abandon goes on without the command of the newest release.
func (s *Stack) abandon() {
	r := s.pop()
	if r.State = cluster.ReleaseRollingOut; !r.Written {
		r.State = cluster.ReleaseInterrupted
		s.capture(r)
	}
	s.push(r)
}

func (s *Stack) end(result api.ReleaseOutcome) {
	r := s.pop()
	if r.State == cluster.ReleaseFailed && result.State == cluster.ReleaseSucceeded {
		result.Reason = r.Reason // the history says what it has recovered from
	}
	r.State, r.Reason = result.State, shortened(result.Reason)
	forgetLateFailure(r)
	if r.State == cluster.ReleaseSucceeded && !result.Unchecked {
		r.Expected = nil
	}
	s.informServices(r)
	s.push(r)
}

// closeNewest gives the newest release its last state, because another one is about to follow.
func (s *Stack) closeNewest() {
	if last := s.newest(); last != nil && last.State == cluster.ReleaseDeploying {
		s.abandon()
	}
	rollback := s.changes
	s.Settle()
	s.changes = rollback // the services belong to the next release
	if last := s.newest(); last != nil && last.State == cluster.ReleaseRollingOut {
		s.end(api.ReleaseOutcome{State: cluster.ReleaseSuperseded})
	}
	// A service may have done its work only after the deployment.
	if last := s.newest(); last != nil {
		if once := s.once(last); !slices.Equal(once, last.Once) || s.hasCompletedRetry(last) {
			r := s.pop()
			r.Once = once
			if s.hasCompletedRetry(last) { // it has not recovered, so something else is wrong with it
				forgetLateFailure(r)
			}
			s.history = append(s.history, r)
		}
	}
}

// recordFound adds the present state of the stack to the history, if other commands have made it.
func (s *Stack) recordFound(ids cluster.IDs) {
	last := s.newest()
	if len(s.services) == 0 || last != nil && !s.hasDrifted(last) {
		return
	}
	r := s.next(ids)
	r.Found, r.Written, r.Author = true, true, ""
	if last != nil {
		r.DependsOn = last.DependsOn
		r.Once = slices.DeleteFunc(slices.Clone(last.Once), func(name string) bool {
			spec, svc := specNamed(last.Services, name), s.snap.ServiceNamed(name)
			return spec == nil || svc == nil || !sameSpec(*spec, svc.Spec)
		})
	}
	s.capture(r)
	broken, unchecked := s.stillBroken(r)
	switch result := s.servicesOutcome(r, false); {
	case result.State == cluster.ReleaseRollingOut:
		r.State = cluster.ReleaseSuperseded
	case result.State == cluster.ReleaseFailed, broken != "":
		r.State, r.Reason = cluster.ReleaseFailed, shortened(cmp.Or(result.Reason, broken))
	case unchecked:
		r.State = cluster.ReleaseSucceeded
	default:
		r.State, r.Expected = cluster.ReleaseSucceeded, nil
	}
	s.push(r)
}

// next returns the release that follows the newest.
func (s *Stack) next(ids cluster.IDs) *cluster.Release {
	r := &cluster.Release{ID: ids.Next(), Meta: swarm.Meta{CreatedAt: s.now}, Stack: s.name, Number: 1}
	r.Author, r.Expected, r.Failing = s.Author, s.expected(s.Before), s.failing()
	if last := s.newest(); last != nil {
		r.Number, r.Notes = last.Number+1, last.Notes
	}
	return r
}

// push appends a release to the history, unless it says nothing new, and forgets the oldest ones.
func (s *Stack) push(r *cluster.Release) {
	last := s.newest()
	if r.State == cluster.ReleaseDeploying { // it may still turn out to change nothing
		s.history = append(s.history, r)
		return
	}
	if r.State == cluster.ReleaseSucceeded && s.isCanary(r) { // a rollback must not spread its version
		r.State = cluster.ReleaseCanary
	}
	if last != nil && r.Restores == 0 && sameServices(last.Services, r.Services) && !tellsMore(r, last) {
		merged := *last
		merged.Withheld = s.addWithheld(last.Withheld, r.Withheld) // a withheld edit changes no spec
		if r.Written {                                             // the specs do not show depends_on or ignored keys
			merged.DependsOn, merged.Notes = r.DependsOn, r.Notes
		}
		// It is the same deployment again, and it got further.
		if !hasOutcome(last) && (r.Written || hasOutcome(r)) || isUnchecked(last) && hasOutcome(r) {
			if r.State == cluster.ReleaseSucceeded || r.Expected != nil {
				merged.Expected = r.Expected
			}
			merged.State, merged.Reason, merged.Written = r.State, r.Reason, last.Written || r.Written
			merged.Deploys = r.Deploys
			merged.ID, merged.Meta, merged.Author = r.ID, r.Meta, r.Author // the earlier command stays overtaken
		}
		if r.Written && r.State != cluster.ReleaseFailed { // the files have gone back too, so nothing is wrong any more
			merged.OnFailure = false
		}
		differs := merged.ID != last.ID || merged.OnFailure != last.OnFailure || len(r.Withheld) > 0 ||
			!slices.Equal(merged.DependsOn, last.DependsOn) || !slices.Equal(merged.Notes, last.Notes)
		if differs {
			s.history[len(s.history)-1] = &merged
		}
		return
	}
	s.history = append(s.history, r)
	good, maybeGood := lastSuccess(s.history), s.lastAmbiguous(s.history)
	old := s.history[:max(0, len(s.history)-Kept)]
	s.history = slices.DeleteFunc(slices.Clone(s.history), func(other *cluster.Release) bool {
		unfinished := !r.Written && other.Number == r.Restores // the rollback can be repeated
		isNeeded := other == good || other == maybeGood || unfinished
		return !isNeeded && slices.Contains(old, other)
	})
}

// isCanary reports whether a release has a version that only a canary runs.
func (s *Stack) isCanary(r *cluster.Release) bool {
	return slices.ContainsFunc(s.services, func(svc *cluster.Service) bool {
		spec := specNamed(r.Services, svc.Spec.Name)
		return svc.HasCanary() && spec != nil && same(declared(*spec).TaskTemplate, declared(svc.Spec).TaskTemplate)
	})
}

// tellsMore reports whether r needs its own history entry although it has the same services as last, because its
// outcome differs or may differ.
func tellsMore(r, last *cluster.Release) bool {
	switch last.State {
	case cluster.ReleaseSucceeded:
		return r.State == cluster.ReleaseFailed && !isUnchecked(last)
	case cluster.ReleaseFailed:
		return r.State == cluster.ReleaseSucceeded || r.State == cluster.ReleaseRollingOut
	}
	return false
}

// isUnchecked reports whether the services of a release ran, but its domains could not be probed.
func isUnchecked(r *cluster.Release) bool {
	return r.State == cluster.ReleaseSucceeded && r.Expected != nil
}

// lastSuccess returns an unchecked release only if no other has succeeded.
func lastSuccess(history []*cluster.Release) (last *cluster.Release) {
	for _, r := range history {
		if r.State == cluster.ReleaseSucceeded && (last == nil || isUnchecked(last) || !isUnchecked(r)) {
			last = r
		}
	}
	return last
}

// capture copies the present services into a release that is to follow the newest.
func (s *Stack) capture(r *cluster.Release) {
	asked := r.Services
	r.Services, r.Logins, r.Networks = nil, make(map[string]string), make(map[string]swarm.NetworkSpec)
	for _, svc := range s.services {
		spec := svc.Spec
		if s.wentBack(svc, r) {
			spec = s.failedSpec(svc, r, asked)
		}
		r.Services = append(r.Services, spec)
		if svc.RegistryAuth != "" && imageref.SameRegistry(&spec, &svc.Spec) {
			r.Logins[spec.Name] = svc.RegistryAuth
		}
		for _, a := range spec.TaskTemplate.Networks {
			if n := s.snap.Network(a.Target); n != nil {
				r.Networks[n.ID] = n.Spec
			}
		}
	}
	if hasOwnSpecs(r) {
		r.Once = s.once(r)
	}
	var before []swarm.ServiceSpec
	if last := s.newest(); last != nil {
		before = last.Services
	}
	r.Changes = describeChanges(s.name, before, r.Services)
}

// hasOwnSpecs reports whether a release is past the stage in which a service may still have an earlier release's spec.
func hasOwnSpecs(r *cluster.Release) bool { return r.State != cluster.ReleaseDeploying || r.Written }

// wentBack reports whether a service has been rolled back on its own since a release began.
func (s *Stack) wentBack(svc *cluster.Service, r *cluster.Release) bool {
	u := svc.UpdateStatus
	return u != nil && strings.HasPrefix(string(u.State), "rollback_") && u.StartedAt != nil &&
		s.sinceStartOf(r, *u.StartedAt)
}

// sinceStartOf reports whether something happened after a release began. A date from the future does not make it part
// of all later releases.
func (s *Stack) sinceStartOf(r *cluster.Release, at time.Time) bool {
	return !at.Before(r.CreatedAt) && wallclock.Future(at, s.now) == wallclock.Future(r.CreatedAt, s.now)
}

// failedSpec returns what a release has asked of a service that went back. The service has forgotten that; its tasks
// may still know, or else what was captured before.
func (s *Stack) failedSpec(svc *cluster.Service, r *cluster.Release, captured []swarm.ServiceSpec) swarm.ServiceSpec {
	if spec := specNamed(captured, svc.Spec.Name); spec != nil && !sameSpec(*spec, svc.Spec) {
		return *spec
	}
	spec := svc.Spec
	for t := range s.snap.TasksOfService(svc.ID) {
		if different, moved := t.Differs(svc); (different || moved) && s.sinceStartOf(r, t.CreatedAt) {
			spec.TaskTemplate, spec.Annotations = t.Spec, t.ServiceAnnotations
			if t.Endpoint != nil {
				spec.EndpointSpec = &t.Endpoint.Spec
			}
			break
		}
	}
	return spec
}

// once returns the ordered names in r.Once, and those of r's services that now turn out to run to their end.
func (s *Stack) once(r *cluster.Release) []string {
	names := slices.Clone(r.Once)
	for _, svc := range s.services {
		spec := specNamed(r.Services, svc.Spec.Name)
		if spec == nil || isScheduled(spec) {
			continue
		}
		if jobs.Is(spec.Mode) || s.isDone(svc) && sameTasks(*spec, svc.Spec) {
			names = append(names, spec.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// isDone reports whether all replicas of a service have done their work, with its present spec.
func (s *Stack) isDone(svc *cluster.Service) bool {
	ended := orchestrator.EndedReplicas(s.snap, svc)
	current := func(t *cluster.Task) bool { different, _ := t.Differs(svc); return !different }
	return slices.ContainsFunc(ended.Done, current) && len(ended.GivenUp) == 0 && !s.isActive(svc)
}

// isActive reports whether a service has a task that runs or is about to.
func (s *Stack) isActive(svc *cluster.Service) bool {
	for t := range s.snap.TasksOfService(svc.ID) {
		if t.Wanted() && !cluster.Terminal(t.Status.State) {
			return true
		}
	}
	return false
}

func isScheduled(spec *swarm.ServiceSpec) bool {
	return jobs.Is(spec.Mode) && spec.Labels[cluster.LabelSchedule] != ""
}

// RunsNewest reports whether the services still have the specs of the newest release, apart from replica counts.
func (s *Stack) RunsNewest() bool {
	unchanged := func(svc *cluster.Service, spec swarm.ServiceSpec) bool {
		spec.Mode = svc.Spec.Mode
		return sameSpec(svc.Spec, spec)
	}
	return s.newest() != nil && slices.EqualFunc(s.services, s.newest().Services, unchanged)
}

// hasDrifted reports whether other commands have changed the services since a release.
func (s *Stack) hasDrifted(r *cluster.Release) bool {
	return !slices.EqualFunc(s.services, r.Services, func(svc *cluster.Service, spec swarm.ServiceSpec) bool {
		return sameSpec(svc.Spec, spec) ||
			r.State != cluster.ReleaseSucceeded && svc.Spec.Name == spec.Name && s.wentBack(svc, r)
	})
}

func specNamed(specs []swarm.ServiceSpec, name string) *swarm.ServiceSpec {
	i, found := slices.BinarySearchFunc(specs, name, func(spec swarm.ServiceSpec, name string) int {
		return strings.Compare(spec.Name, name)
	})
	if !found {
		return nil
	}
	return &specs[i]
}
