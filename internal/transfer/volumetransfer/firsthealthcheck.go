package volumetransfer

import (
	"cmp"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/versions"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file warns, before a volume move, about the downtime that a replica's first health check on the target adds.

const (
	// defaultInterval is the engine's default for a health check.
	defaultInterval = 30 * time.Second
	// notableWait is roughly the downtime that the rest of a move causes.
	notableWait = 2 * time.Second
)

// slowCheckNote says that a replica will be down for longer than its start on the node takes, "" if it will not. Only
// engines before 25 wait a whole interval before the first check. Managers do not know the check of an image.
func slowCheckNote(u user, to *cluster.Node) string {
	if !u.active || !outcome.HasHealthCheck(&u.task.Spec) ||
		!versions.LessThan(to.Description.Engine.EngineVersion, "25") {
		return ""
	}
	wait := cmp.Or(u.task.Spec.ContainerSpec.Healthcheck.Interval, defaultInterval)
	if wait <= notableWait {
		return ""
	}
	return fmt.Sprintf("%s gets connections only after its first health check, which adds %s to its downtime. "+
		"A shorter interval or Docker Engine 25 avoids that.", u.service.Spec.Name, wait)
}
