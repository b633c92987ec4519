package jobs

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/service/jobschedule"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// Starter is what a leader remembers about schedules. The zero value is a new leader's, which counts from the last
// change of each job, and so makes up once for the runs that were due while no manager led.
type Starter struct {
	jobs []*scheduledJob
	// seen is the log index of the last change of services that jobs includes.
	seen uint64
	// checked is the time of the last call of Due.
	checked time.Time
}

type scheduledJob struct {
	service  *cluster.Service
	schedule *jobschedule.Schedule
	// next is when the next run is due, zero for never.
	next time.Time
}

// Due returns the jobs whose next run starts now, as they are to be stored, and those whose run is left out because the
// last one is still going.
func (s *Starter) Due(snap *cluster.Snapshot, now time.Time) (started, skipped []*cluster.Service) {
	if wallclock.FutureDate(s.checked, now) {
		*s = Starter{} // the next runs were planned by a wrong clock
	}
	s.checked = now
	if index := snap.Modified(cluster.KindService); index != s.seen {
		s.seen = index
		s.readJobs(snap, now)
	}
	if len(s.jobs) > 0 && allDrained(snap) {
		return nil, nil // as in a test restore of a backup; the runs stay due
	}
	for _, j := range s.jobs {
		if j.next.IsZero() || now.Before(j.next) {
			continue
		}
		switch going, _ := orchestrator.RunState(snap, j.service); {
		case !going || j.schedule.Overlap == jobschedule.Replace:
			job := *j.service
			run := swarm.Version{Index: job.JobStatus.JobIteration.Index + 1}
			job.JobStatus, job.UpdateStatus = &swarm.JobStatus{JobIteration: run, LastExecution: now.UTC()}, nil
			started = append(started, &job)
		case j.schedule.Overlap == jobschedule.Skip:
			skipped = append(skipped, j.service)
			j.next = j.schedule.Next(now)
		}
	}
	return started, skipped
}

// Next returns the first time after now at which a run is due, zero if there is none.
func (s *Starter) Next(now time.Time) (next time.Time) {
	for _, j := range s.jobs {
		if j.next.After(now) && (next.IsZero() || j.next.Before(next)) {
			next = j.next
		}
	}
	return next
}

// Clone returns an independent copy.
func (s *Starter) Clone() Starter {
	c := Starter{seen: s.seen, checked: s.checked}
	for _, j := range s.jobs {
		c.jobs = append(c.jobs, new(*j))
	}
	return c
}

// allDrained reports whether the cluster has nodes, and all of them are drained.
func allDrained(snap *cluster.Snapshot) bool {
	for n := range snap.Nodes() {
		if n.Spec.Availability != swarm.NodeAvailabilityDrain {
			return false
		}
	}
	return snap.Len(cluster.KindNode) > 0
}

// readJobs finds the jobs with a schedule. A job keeps its next time until it has run or its schedule changes.
func (s *Starter) readJobs(snap *cluster.Snapshot, now time.Time) {
	known := make(map[string]*scheduledJob, len(s.jobs))
	for _, j := range s.jobs {
		known[j.service.ID] = j
	}
	s.jobs = nil
	for svc := range snap.Services() {
		old := known[svc.ID]
		if old != nil && old.service == svc {
			s.jobs = append(s.jobs, old)
			continue
		}
		schedule, _ := jobschedule.Parse(svc.Spec.Labels) // the API refuses invalid schedules
		if schedule == nil || svc.JobStatus == nil {
			continue
		}
		j := &scheduledJob{service: svc, schedule: schedule}
		s.jobs = append(s.jobs, j)
		if old != nil && old.schedule.String() == schedule.String() &&
			old.service.JobStatus.JobIteration == svc.JobStatus.JobIteration {
			j.next = old.next
			continue
		}
		from := svc.UpdatedAt
		if _, ended := orchestrator.RunState(snap, svc); schedule.Overlap == jobschedule.Skip && ended.After(from) {
			from = ended // the runs before that time were skipped, not missed
		}
		if wallclock.FutureDate(from, now) { // a smaller lead counts, so that a leader whose clock is behind repeats no run
			from = now
		}
		j.next = schedule.Next(from)
	}
}
