package converge

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/service/jobschedule"
)

// RunTimeFormat is the format for the time of a job's run.
const RunTimeFormat = "2006-01-02 15:04:05 MST"

// NextRun says when a job with a schedule runs next.
func NextRun(svc swarm.Service, s *jobschedule.Schedule, now time.Time) string {
	next := s.Next(svc.UpdatedAt) // an interval counts from the last run
	if next.Before(now) {
		next = s.Next(now)
	}
	return fmt.Sprintf("%s has the schedule %s. Next run: %s", svc.Spec.Name, s, next.Format(RunTimeFormat))
}

// printIfScheduled reports whether the service is a job with a schedule, and prints the run that the command has
// started, and the next one. No command waits for such a job.
func (w Waiter) printIfScheduled(ctx context.Context, id string, quiet bool) bool {
	svc, _, err := w.Client.ServiceInspectWithRaw(ctx, id, swarm.ServiceInspectOptions{})
	schedule, _ := jobschedule.Parse(svc.Spec.Labels)
	if err != nil || schedule == nil {
		return false
	}
	if quiet {
		return true
	}
	if slices.Contains(w.Forced, id) && svc.JobStatus != nil {
		fmt.Fprintf(w.Out, "Started run %d of %s; 'miniswarm service runs %[2]s' shows its result.\n",
			svc.JobStatus.JobIteration.Index, svc.Spec.Name)
	}
	fmt.Fprintln(w.Out, NextRun(svc, schedule, time.Now()))
	return true
}
