package specs

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/jobschedule"
)

// validateScheduleFeature refuses a schedule that one of the managers could not read. Workers do not read schedules, so
// this is no feature of the job's tasks.
func validateScheduleFeature(snap *cluster.Snapshot, spec swarm.ServiceSpec) error {
	schedule, _ := jobschedule.Parse(spec.Labels) // validateLabels reports the error
	if schedule == nil {
		return nil
	}
	return snap.CheckFeature(schedule.Feature())
}
