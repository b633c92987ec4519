package manager

import (
	"log/slog"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/jobschedule"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// jobStarter decides when jobs with a schedule run. A new leader counts from the last change of each job, so it makes
// up once for the runs that were due while no manager led.
type jobStarter struct {
	logger *slog.Logger
	jobs   []*scheduledJob
	// seen is the log index of the last change of services that jobs includes.
	seen uint64
}

type scheduledJob struct {
	service  *cluster.Service
	schedule *jobschedule.Schedule
	// next is when the next run is due, zero for never.
	next time.Time
}

// due returns the jobs whose next run starts now, as they are to be stored.
func (s *jobStarter) due(snap *cluster.Snapshot, now time.Time) (started []*cluster.Service) {
	if index := snap.Modified(cluster.KindService); index != s.seen {
		s.seen = index
		s.readJobs(snap, now)
	}
	if len(s.jobs) > 0 && allDrained(snap) {
		return nil // as in the trial of a backup; the runs stay due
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
			s.logger.Warn("scheduled run skipped", "service", j.service.Spec.Name,
				"reason", "the last run is still going",
				"todo", "to start such runs late instead, use 'miniswarm service update --schedule-overlap queue'")
			j.next = j.schedule.Next(now)
		}
	}
	return started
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
func (s *jobStarter) readJobs(snap *cluster.Snapshot, now time.Time) {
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
		if from.After(now.Add(maxClockLead)) {
			from = now
		}
		j.next = schedule.Next(from)
	}
}

// maxClockLead is how far a stored time may be in the future and still count. Within it, a leader whose clock is behind
// does not repeat a run. Beyond it, a clock was wrong, and that must not stop the job for long.
const maxClockLead = time.Hour
