package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/client/deploy"
)

// This file has the invariants S1 to S6 of docs/decisions/0010.

// checkResult compares what a command has told its user with the cluster.
func (s *stackRun) checkResult(c *stackCommand, err error) {
	claimsRollback := err == nil && c.version == nil || strings.Contains(fmt.Sprint(err), "was rolled back to release")
	switch {
	case errors.Is(err, errNoResult):
		s.w.violation("S3: %s: %v", c.name, err)
	case c.conn.killed.Load(): // it has told nothing
	case claimsRollback:
		s.checkRolledBack(c)
	case err == nil:
		s.checkDeployed(c)
	}
}

func (s *stackRun) checkDeployed(c *stackCommand) {
	images := c.version.images()
	s.checkServices(c, images, c.options.Prune)
	if c.options.Detach {
		return
	}
	if c.version.defect != noDefect {
		s.w.violation("S2: %s has succeeded", c.name)
	}
	if migration, ok := images[inStack("migrate")]; ok {
		first := s.replicasOf(images[inStack("web")])
		hasPreceded := func(r *replica) bool {
			isInOrder := len(first) > 0 && !r.started.Add(r.lifetime).After(first[0].started)
			return r.exitedItself.Load() && (isInOrder || c.version.detached)
		}
		if !slices.ContainsFunc(s.replicasOf(migration), hasPreceded) {
			s.w.violation("S1: %s has succeeded, but %s did not complete before web started", c.name, migration)
		}
	}
}

func (s *stackRun) checkRolledBack(c *stackCommand) {
	target := c.conn.target.Load()
	if target == nil {
		s.w.violation("S1: %s has rolled back to a release that the history does not have", c.name)
		return
	}
	images := imagesOf(target.Services)
	delete(images, inStack("migrate")) // a rollback leaves it as it is
	s.checkServices(c, images, true)
	if v := s.brokenVersion(images); v != nil {
		s.w.violation("S2: %s has rolled back to %s", c.name, v)
	}
}

// brokenVersion returns the version of web if it or its own worker is among the images and cannot run, or else nil. The
// worker of another version was not pruned, and fails no release.
func (s *stackRun) brokenVersion(images map[string]string) *numberedVersion {
	v, worker := s.versionOf(images[inStack("web")]), inStack("worker")
	if v == nil {
		return nil
	}
	hasBrokenWorker := v.defect == workerCrashes && images[worker] == v.images()[worker]
	if v.defect == webCrashes || v.defect == webIsMissing || hasBrokenWorker {
		return v
	}
	return nil
}

// checkServices: the services have these images, and after a wait all their replicas have too (S1).
func (s *stackRun) checkServices(c *stackCommand, images map[string]string, removesOthers bool) {
	snap := c.conn.atLastWrite.Load()
	for svc := range snap.Services() {
		keepsMigration := c.conn.target.Load() != nil && svc.Spec.Name == inStack("migrate")
		if removesOthers && images[svc.Spec.Name] == "" && !keepsMigration {
			s.w.violation("S1: %s has not removed %s", c.name, svc.Spec.Name)
		}
	}
	for name, image := range images {
		svc := snap.ServiceNamed(name)
		wentBack := isRolledBack(svc) && !svc.UpdateStatus.StartedAt.Before(c.began)
		switch {
		case c.options.Detach && wentBack: // its failure action was quicker than the command
		case svc == nil, svc.Spec.TaskTemplate.ContainerSpec.Image != image:
			s.w.violation("S1: %s has not left %s with %s", c.name, name, image)
		case !c.options.Detach:
			s.checkReplicas(c, svc, image)
		}
	}
}

// checkReplicas does not require that they still run, because a fault may have just stopped one.
func (s *stackRun) checkReplicas(c *stackCommand, svc *cluster.Service, image string) {
	_, wanted := wantedTasks(c.conn.atLastWrite.Load(), svc.ID)
	for _, t := range wanted {
		if other := t.Spec.ContainerSpec.Image; other != image {
			s.w.violation("S1: %s has left task %.4s with %s, want %s", c.name, t.ID, other, image)
		}
	}
	started := map[int]bool{} // by slot, because restarts of one replica must not stand in for another
	for t := range c.conn.atLastWrite.Load().TasksOfService(svc.ID) {
		if t.Spec.ContainerSpec.Image == image && !cluster.Before(t.Status.State, swarm.TaskStateRunning) {
			started[t.Slot] = true
		}
	}
	if n, want := min(len(started), len(s.replicasOf(image))), int(*svc.Spec.Mode.Replicated.Replicas); n < want {
		s.w.violation("S1: %s has started %d replicas of %s, want %d", c.name, n, image, want)
	}
}

// replicasOf returns all runs of an image, oldest first.
func (s *stackRun) replicasOf(image string) []*replica {
	return s.w.programs.filter(func(r *replica) bool { return r.image == image })
}

func imagesOf(specs []swarm.ServiceSpec) map[string]string {
	images := map[string]string{}
	for _, spec := range specs {
		images[spec.Name] = spec.TaskTemplate.ContainerSpec.Image
	}
	return images
}

// checkReleases: a deployment that the history shows as a success is one good version (S1, S2). Rollbacks rely on that.
func (s *stackRun) checkReleases() {
	for r := range s.w.newestSnapshot().Releases() {
		if r.State != cluster.ReleaseSucceeded {
			continue
		}
		images := imagesOf(r.Services)
		if r.Found || r.Restores != 0 { // it may mix versions
			if v := s.brokenVersion(images); v != nil {
				s.w.violation("S2: release %d has succeeded with %s", r.Number, v)
			}
			continue
		}
		maps.DeleteFunc(images, func(name, _ string) bool { return !slices.Contains(r.Deploys, name) }) // not pruned
		switch v := s.versionOf(images[inStack("web")]); {
		case v == nil, !maps.Equal(images, v.images()):
			s.w.violation("S1: release %d has succeeded with %v", r.Number, images)
		case v.defect != noDefect:
			s.w.violation("S2: release %d has succeeded with %s", r.Number, v)
		}
	}
}

// checkRecovery runs after the last fault (S4 to S6).
func (s *stackRun) checkRecovery(ctx context.Context, random *rand.Rand) {
	time.Sleep(recoveryTime)
	if !s.w.waitUntil(commandLimit, func() bool { return s.openRelease() == nil }) {
		s.w.violation("S4: a release is still in progress after %s", commandLimit)
	}
	s.checkReleases()
	// The user repeats the last deployment, or fixes it.
	v := s.versionOf(fmt.Sprint("web:", len(s.versions)))
	if v == nil || v.defect != noDefect {
		v = s.newVersion(random, noDefect)
	}
	if !s.mustDeploy(ctx, "after the faults", v) || !s.w.waitConverged() {
		return
	}
	before := s.w.newestSnapshot()
	s.mustDeploy(ctx, "unchanged", v)
	serving := rolloutRun{rolloutCase: s.project, w: s.w, visitors: &visitors{w: s.w, c: s.project}}
	serving.checkServes(ctx, "S5", v.services, slices.Collect(maps.Keys(v.services))...)
	for t := range s.w.newestSnapshot().Tasks() {
		if before.Task(t.ID) == nil {
			s.w.violation("S6: an unchanged deployment has created task %s", t.FullName())
		}
	}
	s.w.checkContainers()
	s.w.checkSameState()
}

func (s *stackRun) openRelease() *cluster.Release {
	for r := range s.w.newestSnapshot().Releases() {
		if r.State == cluster.ReleaseDeploying || r.State == cluster.ReleaseRollingOut {
			return r
		}
	}
	return nil
}

// mustDeploy deploys a good version to a cluster without faults (S5).
func (s *stackRun) mustDeploy(ctx context.Context, when string, v *numberedVersion) bool {
	err := s.execute(ctx, s.deployment(s.w.hosts[0], v, deploy.Options{Prune: true}))
	if err != nil {
		s.w.violation("S5: %s, a good deployment has failed: %v", when, err)
	}
	return err == nil
}
