package dispatcher

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// After 'miniswarm recover' has rebuilt the cluster on one manager, workers may not know that manager's address,
// although their containers still run. The leader awaits such nodes: it delays marking them Down, which would replace
// their tasks, so that an operator can run 'miniswarm rejoin' on them.

// RejoinWait is how long the leader waits for the next node that a recovery awaits. A person has to log in to each of
// these nodes and tell it the manager's address.
const RejoinWait = 30 * time.Minute

// Awaited reports whether a recovery has marked the node as one that may not know where the manager is. Its state is
// unknown, so it keeps its tasks and gets no new ones. A node that is joining has the same state, but no message.
func Awaited(n *cluster.Node) bool {
	return n.Status.State == swarm.NodeStateUnknown && n.Status.Message != ""
}

// rejoinWait is the wait for the nodes that a recovery awaits. It begins again with each leader, and whenever one of
// the nodes has returned or was given up. Only watchLiveness uses it.
type rejoinWait struct {
	awaited int
	since   time.Time // when awaited last changed
}

func (w *rejoinWait) observe(snap *cluster.Snapshot, now time.Time) {
	awaited := 0
	for n := range snap.Nodes() {
		if Awaited(n) {
			awaited++
		}
	}
	if awaited != w.awaited {
		w.awaited, w.since = awaited, now
	}
}

// givesUp reports whether the node is awaited no longer: the time is over, or a person has drained it.
func (w *rejoinWait) givesUp(n *cluster.Node, now time.Time) bool {
	return Awaited(n) && (n.Spec.Availability == swarm.NodeAvailabilityDrain || now.Sub(w.since) > RejoinWait)
}
