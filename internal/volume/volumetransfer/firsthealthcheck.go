package volumetransfer

import (
	"cmp"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/versions"

	"github.com/miniswarm/miniswarm/cluster"
)

const (
	// The engine's defaults for a health check.
	defaultInterval      = 30 * time.Second
	defaultStartInterval = 5 * time.Second
	// notableWait is about as long as all the rest of a move keeps a replica away.
	notableWait = 2 * time.Second
)

// firstCheck returns how long an engine waits before it checks a new container, 0 if the spec has no check. Managers do
// not know the check of an image.
func firstCheck(h *container.HealthConfig, engine string) time.Duration {
	switch {
	case h == nil || len(h.Test) == 0 || h.Test[0] == "NONE":
		return 0
	case h.StartPeriod == 0 || versions.LessThan(engine, "25"):
		return cmp.Or(h.Interval, defaultInterval)
	case versions.LessThan(engine, "27"): // most of these lack the documented default (moby/moby#47799)
		return cmp.Or(h.StartInterval, h.Interval, defaultInterval)
	}
	return cmp.Or(h.StartInterval, defaultStartInterval)
}

// slowCheckNote says that a replica will be away for longer than its start on the node takes, "" if it will not.
func slowCheckNote(u user, to *cluster.Node) string {
	engine := to.Description.Engine.EngineVersion
	wait := firstCheck(u.task.Spec.ContainerSpec.Healthcheck, engine)
	if !u.active || wait <= notableWait {
		return ""
	}
	advice := "A check with a start period and a start interval of 250ms avoids that."
	if versions.LessThan(engine, "25") {
		advice = "A shorter interval avoids that, or a start interval with Docker Engine 25."
	}
	return fmt.Sprintf("%s gets connections only after its first health check, which adds %s to its time away. %s",
		u.service.Spec.Name, wait, advice)
}
