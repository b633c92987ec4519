package releases

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// uncheckedNotes returns messages that tell the user which services of a successful release were verified only weakly:
// those without a health check, and one-time steps, such as migrations, that are still running.
func (s *Stack) uncheckedNotes(r *cluster.Release) (notes []string) {
	names := make(map[string][]string) // by the note's format
	for _, svc := range s.deployed(r) {
		if format := s.uncheckedNote(svc, r); format != "" {
			names[format] = append(names[format], svc.Spec.Name)
		}
	}
	for _, format := range slices.Sorted(maps.Keys(names)) {
		notes = append(notes, fmt.Sprintf(format, strings.Join(names[format], ", ")))
	}
	return notes
}

// uncheckedNote returns a format for the names of services like this one, or "".
func (s *Stack) uncheckedNote(svc *cluster.Service, r *cluster.Release) string {
	if cluster.HasDomain(svc.Spec.Labels) && settings.ReadyTimeoutOf(svc.Spec.Labels) > 0 {
		return ""
	}
	for t := range s.snap.TasksOfService(svc.ID) {
		switch cause := statuscode.CauseOf(t); {
		case !t.Running():
		case outcome.IsStep(s.snap, svc), s.mayStillMigrate(r, svc):
			return "Still running: %s. If a step fails later, 'miniswarm stack history' shows it. " +
				"To wait for a migration's exit code, depend on it with 'condition: service_completed_successfully'."
		case !s.sinceStartOf(r, t.CreatedAt), cause == cluster.CauseChecked, outcome.HasHealthCheck(&t.Spec):
		case cause == cluster.CauseListening:
			return "Checked only for open ports (no health check): %s"
		case s.snap.StoresDetails():
			return "Checked only for crashes (no health check): %s"
		}
	}
	return ""
}
