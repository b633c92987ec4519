package problems

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/stack/releases"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file reports automatic rollbacks and failed releases (deployments of a stack) as problems. A finding's subject
// is its identity: a new subject causes a new alert (finding.go).

// rollbackShown is how long a rollback is a problem if nobody deploys again. The old version works, so it must not keep
// doctor from passing for ever.
const rollbackShown = 24 * time.Hour

// rolledBack finds an update that the cluster has rolled back automatically. Any further update clears that status. The
// subject has the update's time, so that each attempt is reported.
func rolledBack(snap *cluster.Snapshot, s *cluster.Service, now time.Time) []Finding {
	u, details, name := s.UpdateStatus, statuscode.UpdateOf(s), s.Spec.Name
	if !details.RolledBack || u.CompletedAt != nil && wallclock.Age(*u.CompletedAt, now) > rollbackShown {
		return nil
	}
	why := strings.TrimSuffix(" "+details.Why, " ")
	if t := snap.Task(details.FailedTask); t != nil && t.Status.Err != "" {
		why = ": " + t.Status.Err
	}
	hint := fmt.Sprintf("1. Find the reason: 'miniswarm service ps %s' and 'miniswarm service logs %[1]s'. "+
		"2. Deploy a corrected version, or run 'miniswarm service update %[1]s' to stay with the old one.", name)
	subject := fmt.Sprint("rollback/", name, "/", cmp.Or(u.StartedAt, &time.Time{}).Unix())
	return []Finding{Warn("services", hint, "the update of %s failed and was rolled back%s", name, why).
		About(subject).At(s.ID)}
}

// historiesOf returns the releases by their stacks, the newest first.
func historiesOf(snap *cluster.Snapshot) map[string][]*cluster.Release {
	histories := map[string][]*cluster.Release{}
	for _, r := range slices.SortedFunc(snap.Releases(), func(a, b *cluster.Release) int { return b.Number - a.Number }) {
		histories[r.Stack] = append(histories[r.Stack], r)
	}
	return histories
}

// leftByRollback reports whether a service is a migration that has failed before its stack was rolled back. A rollback
// must not run it again, so it stays failed, although the application is whole.
func leftByRollback(snap *cluster.Snapshot, s *cluster.Service, history []*cluster.Release) bool {
	if len(history) == 0 || history[0].Restores == 0 || !slices.Contains(history[0].Once, s.Spec.Name) {
		return false
	}
	// A failure after the monitor period does not pause the update.
	isPaused := s.UpdateStatus != nil && s.UpdateStatus.State == swarm.UpdateStatePaused
	if !isPaused && len(orchestrator.EndedReplicas(snap, s).GivenUp) == 0 {
		return false
	}
	for t := range snap.TasksOfService(s.ID) {
		if !cluster.Terminal(t.Status.State) || t.CreatedAt.After(history[0].CreatedAt) {
			return false
		}
	}
	return true
}

// failedReleases finds the stacks whose newest release is half written, has broken a domain, or is a rollback by
// --rollback-on-failure. Any other failure is the finding of a service, and would cause a second alert here.
func failedReleases(snap *cluster.Snapshot, now time.Time) (found []Finding) {
	histories := historiesOf(snap)
	for _, stack := range slices.Sorted(maps.Keys(histories)) {
		history := histories[stack]
		r, why := history[0], ""
		if r.State == cluster.ReleaseInterrupted && wallclock.Age(r.CreatedAt, now) <= rollbackShown {
			found = append(found, Warn("services",
				fmt.Sprintf("Repeat the command, or run 'miniswarm stack rollback %s'.", stack),
				"release %d of stack %s was interrupted, so only some services have it", r.Number, stack,
			).About(fmt.Sprint("release/", stack, "/", r.Number)))
			continue
		}
		if releases.BrokeDomain(r) && wallclock.Age(r.UpdatedAt, now) <= rollbackShown &&
			releases.Of(snap, stack, now).RunsNewest() {
			found = append(found, Warn("services",
				fmt.Sprintf("Fix the cause and deploy again, or run 'miniswarm stack rollback %s'.", stack),
				"release %d of stack %s failed: %s", r.Number, stack, r.Reason,
			).About(fmt.Sprint("release/", stack, "/", r.Number)))
			continue
		}
		if !r.OnFailure || wallclock.Age(r.CreatedAt, now) > rollbackShown {
			continue
		}
		if i := slices.IndexFunc(history[1:], func(r *cluster.Release) bool { return !r.Found }); i >= 0 {
			why, _, _ = strings.Cut(history[1+i].Reason, "\n")
		}
		found = append(found, Warn("services",
			fmt.Sprintf("Find the reason with 'miniswarm stack history %s', and deploy a corrected version.", stack),
			"a deployment of stack %s failed and was rolled back to release %d: %s", stack, r.Restores,
			cmp.Or(why, "no reason is recorded")).About(fmt.Sprint("release/", stack, "/", r.Number)))
	}
	return found
}
