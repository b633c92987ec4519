package cluster

import (
	"iter"

	"github.com/docker/docker/api/types/swarm"
)

// NeededSpecs yields the specs of what runs or can be rolled back to, some of them many times. The images, files,
// secrets and configs that they name must be kept. It looks at every task.
func (s *Snapshot) NeededSpecs() iter.Seq[*swarm.TaskSpec] {
	return func(yield func(*swarm.TaskSpec) bool) {
		for svc := range s.Services() {
			if !yield(&svc.Spec.TaskTemplate) || svc.PreviousSpec != nil && !yield(&svc.PreviousSpec.TaskTemplate) {
				return
			}
		}
		for t := range s.Tasks() {
			// The replacement of a task that has just ended may get its spec.
			if (!Terminal(t.Status.State) || t.Wanted()) && !yield(&t.Spec) {
				return
			}
		}
		for r := range s.Releases() {
			for i := range r.Services {
				if !yield(&r.Services[i].TaskTemplate) {
					return
				}
			}
		}
	}
}
