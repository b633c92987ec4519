package sim

import (
	"strings"
	"time"
)

// blindSpots lists the cases in which a good and a broken release look alike. An entry must follow from what the
// cluster can know or may do. That the present rules get a case wrong is no reason.
var blindSpots = []struct {
	reason string
	covers func(rolloutCase) bool
}{
	{
		"only domains and HTTP ports get requests, because a plain port may speak any protocol",
		func(c rolloutCase) bool { return c.showsOnlyInResponses() && !isProbed(c) },
	},
	{
		"the probe of a port lacks the visitors' host name, so a good version may reject it",
		func(c rolloutCase) bool { return strings.HasPrefix(c.name, "returns-404") && !hasDomain(c) },
	},
	{
		"a first release has no baseline: an API returns 404, and a site that awaits its setup returns 5xx",
		func(c rolloutCase) bool { return c.showsOnlyInResponses() && !isUpdate(c) },
	},
	{
		"a first release has no baseline: files and images declare ports that the program does not use",
		func(c rolloutCase) bool {
			closesDomain := hasDomain(c) && len(c.new["web"].ports) == 0
			return c.symptom == closedPort && !c.checkNotices() && !isUpdate(c) && !closesDomain
		},
	},
	{
		"a node cannot tell whose baseline it has, so a port that a rollback closes may be only the newer version's",
		func(c rolloutCase) bool {
			return c.symptom == closedPort && c.isRollback() && len(c.new["web"].ports) > 0
		},
	},
	{
		"until it exits, a lone migration looks like repairs-worker-that-quit, for which a command cannot wait forever",
		func(c rolloutCase) bool { return c.name == "lone-migration-fails-after-an-hour" },
	},
	{
		"a service is watched only until its release ends",
		func(c rolloutCase) bool {
			lifetime := c.new[c.subjectName()].lifetime
			awaitsSite := isUpdate(c) || isExposed(c) || hasCheck(c)
			return c.symptom == exits && (lifetime >= time.Hour || c.subject == "worker" && !awaitsSite)
		},
	},
	{
		"a lone migration looks like a worker until it has completed once, and --detach does not wait for it",
		func(c rolloutCase) bool {
			isAwaited := isUpdate(c) && c.command != detachedDeploy
			return c.name == "lone-migration-fails-late" && !isAwaited
		},
	},
	{
		"maintenance mode looks like a broken release unless the last good version runs and responds alike",
		func(c rolloutCase) bool { return c.maintenance && isProbed(c) && isUpdate(c) && !c.oldVersionRuns() },
	},
}

// blindSpot returns why the case cannot be decided, or "".
func (c rolloutCase) blindSpot() string {
	for _, spot := range blindSpots {
		if spot.covers(c) {
			return spot.reason
		}
	}
	return ""
}

func (c rolloutCase) checkNotices() bool { return c.failsCheck && hasCheck(c) }

func (c rolloutCase) showsOnlyInResponses() bool {
	return (c.symptom == wrongPage || c.symptom == unavailable) && !c.checkNotices()
}

// stopsOnlyReplica reports whether the user has chosen downtime for the subject.
func (c rolloutCase) stopsOnlyReplica() bool {
	return c.order == stopFirst && c.replicasOf(c.subjectName()) == 1
}

// oldVersionRuns reports whether the history leaves a working replica of the subject.
func (c rolloutCase) oldVersionRuns() bool {
	survivesFailure := !c.stopsOnlyReplica() || c.action == rollBack
	return c.history == afterGood || c.history == afterFailed && survivesFailure
}

// protectsVisitors reports whether the cluster has the means to serve every visitor during the command.
func (c rolloutCase) protectsVisitors() bool {
	probeSeesWarmUp := hasDomain(c) || isProbed(c) && c.name != "warms-up-with-404"
	checkSeesWarmUp := hasCheck(c) && c.new["web"].health != nil
	switch {
	case !c.oldVersionRuns(), c.looksReady:
		return false
	case c.warmsUp && !probeSeesWarmUp && !checkSeesWarmUp: // a plain port gets no HTTP probe
		return false
	case c.isRollback() && !c.isGood(): // no check blocks a rollback
		return false
	case c.stopsOnlyReplica(): // requests wait, but only for a quick replacement
		return c.isGood() && c.startup == 0
	}
	return true
}
