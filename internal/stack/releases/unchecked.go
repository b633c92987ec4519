package releases

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// uncheckedNotes names the one-time steps of a successful release, such as migrations, that are still running.
func (s *Stack) uncheckedNotes(r *cluster.Release) []string {
	var names []string
	for _, svc := range s.deployed(r) {
		isStep := outcome.IsStep(s.snap, svc) || s.mayStillMigrate(r, svc)
		if isStep && slices.ContainsFunc(slices.Collect(s.snap.TasksOfService(svc.ID)), (*cluster.Task).Running) {
			names = append(names, svc.Spec.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("Still running: %s. If a step fails later, 'miniswarm stack history' shows it. "+
		"To wait for a migration's exit code, depend on it with 'condition: service_completed_successfully'.",
		strings.Join(names, ", "))}
}
