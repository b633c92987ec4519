package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// A node on which a service keeps failing has few tasks, so it would attract every restart. The Accounts, the
// scheduler's index of nodes, therefore remember recent failures by node number, and the ranking puts such a node last.

const (
	// failureWindow is how long a failure counts against a node.
	failureWindow = 5 * time.Minute
	// failureLimit is the number of failures within the window that put a node last in the ranking.
	failureLimit = 5
)

// versionedService is a service with its spec version. Failures are counted for each version, so that a changed service
// starts without any.
type versionedService struct {
	service string
	version uint64
}

func versionOf(t *cluster.Task) versionedService {
	return versionedService{t.ServiceID, t.SpecVersion.Index}
}

// recordFailure counts a failure of the task against its node.
func (a *Accounts) recordFailure(t *cluster.Task) {
	if t.Slot == 0 && !t.Numbered {
		return // a task of a global service or job; slot 0 of a replicated job is Numbered
	}
	nd := a.byID[t.NodeID]
	if nd == nil || nd.obj == nil {
		return
	}
	at := t.ReportedAt()
	if wallclock.Age(a.failuresSwept, at) >= failureWindow {
		a.sweepFailures(at)
	}
	key := versionOf(t)
	byNode := a.failures[key]
	if byNode == nil {
		byNode = make(map[int32][]time.Time)
		a.failures[key] = byNode
	}
	recent := slices.DeleteFunc(byNode[nd.num], func(f time.Time) bool { return at.Sub(f) > failureWindow })
	byNode[nd.num] = append(recent, at)
}

// sweepFailures removes failures that no longer count.
func (a *Accounts) sweepFailures(now time.Time) {
	maps.DeleteFunc(a.failures, func(_ versionedService, byNode map[int32][]time.Time) bool {
		maps.DeleteFunc(byNode, func(_ int32, at []time.Time) bool {
			return !slices.ContainsFunc(at, func(f time.Time) bool { return wallclock.Age(f, now) <= failureWindow })
		})
		return len(byNode) == 0
	})
	a.failuresSwept = now
}

// recentFailures returns how many of the failures still count.
func recentFailures(at []time.Time, now time.Time) int32 {
	n := int32(0)
	for _, f := range at {
		if wallclock.Age(f, now) <= failureWindow {
			n++
		}
	}
	return n
}

// failingNodes returns the nodes on which this spec version of the service has failed too often lately.
func (a *Accounts) failingNodes(t *cluster.Task, now time.Time) map[int32]int32 {
	var failing map[int32]int32
	for num, at := range a.failures[versionOf(t)] {
		if n := recentFailures(at, now); n >= failureLimit {
			if failing == nil {
				failing = make(map[int32]int32)
			}
			failing[num] = n
		}
	}
	return failing
}

// Failures are the times at which one version of a service has failed on a node. A snapshot does not have them all,
// because the history of a slot is short.
type Failures struct {
	ServiceID   string
	SpecVersion uint64
	NodeID      string
	Times       []time.Time
}

// Failures returns the failures that the Accounts remember, in a fixed order.
func (a *Accounts) Failures() []Failures {
	var all []Failures
	for key, byNode := range a.failures {
		for num, times := range byNode {
			all = append(all, Failures{key.service, key.version, a.byNumber[num].id, slices.Clone(times)})
		}
	}
	slices.SortFunc(all, func(x, y Failures) int {
		return cmp.Or(cmp.Compare(x.ServiceID, y.ServiceID), cmp.Compare(x.SpecVersion, y.SpecVersion),
			cmp.Compare(x.NodeID, y.NodeID))
	})
	return all
}

// SetFailures replaces what the Accounts remember about the given services on the given nodes.
func (a *Accounts) SetFailures(all []Failures) {
	for _, f := range all {
		nd, key := a.byID[f.NodeID], versionedService{f.ServiceID, f.SpecVersion}
		if nd == nil || nd.obj == nil {
			continue
		}
		if a.failures[key] == nil {
			a.failures[key] = make(map[int32][]time.Time)
		}
		a.failures[key][nd.num] = slices.Clone(f.Times)
	}
}
