package converge

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// An init step is a service that is meant to run once and exit with 0. This file prints advice when the restart policy
// runs such a step again and again.

// adviseInitStep prints the service's advice, once, if its up-to-date tasks call for it.
func (r *Rollout) adviseInitStep(f *trackedService, tasks []swarm.Task) {
	if f.InitStepAdvice == "" || !repeatsInitStep(tasks, time.Now()) {
		return
	}
	r.board.notice(f.InitStepAdvice)
	f.InitStepAdvice = ""
}

// adviseLateInitSteps covers the services that counted as running, and exited while the command waited for others.
func (r *Rollout) adviseLateInitSteps(ctx context.Context) {
	candidates := r.filter(func(f *trackedService) bool { return f.ready && !f.Unchanged && f.InitStepAdvice != "" })
	if len(candidates) == 0 {
		return
	}
	_, tasks, _ := r.w.read(ctx, idsOf(candidates)) // the outcome does not depend on the advice
	for _, f := range candidates {
		r.adviseInitStep(f, tasks[f.ID])
	}
}

// repeatsInitStep reports whether a recently created task has exited with 0 and is restarted. Older tasks do not count,
// because a server also exits with 0 when somebody stops its container.
func repeatsInitStep(tasks []swarm.Task, now time.Time) bool {
	const recent = 10 * time.Minute
	return slices.ContainsFunc(tasks, func(t swarm.Task) bool {
		return exitedCleanly(t) && now.Sub(t.CreatedAt) < recent
	})
}
