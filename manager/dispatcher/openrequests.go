package dispatcher

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// openRequests has, by node id, the busy tasks: draining replicas to which the node's reverse proxy still has HTTP
// requests in flight. They delay the replica's stop (drain.go). A node reports a busy task before it acknowledges the
// routing table that drains it, so the acknowledgement itself need not wait for any request.
type openRequests map[string][]string

// reportOpenRequests records the node's latest list of busy tasks, replacing any list from this or an earlier session.
func (s *session) reportOpenRequests() {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if len(s.busyTasks) == 0 {
		delete(s.d.openRequests, s.nodeID)
	} else {
		s.d.openRequests[s.nodeID] = s.busyTasks
	}
}

// busyUntilLocked returns, by task id, when the reports of open requests expire if their nodes send nothing more. A
// reverse proxy outlives its daemon, so a report is valid until the node's heartbeat timeout.
func (d *Dispatcher) busyUntilLocked(now time.Time) map[string]time.Time {
	busy := map[string]time.Time{}
	for nodeID, tasks := range d.openRequests {
		until := d.lastHeardLocked(nodeID).Add(d.timing.downAfter())
		if !now.Before(until) {
			delete(d.openRequests, nodeID)
			continue
		}
		for _, id := range tasks {
			busy[id] = later(busy[id], until)
		}
	}
	return busy
}

// withCutRequests adds to the last report of a task that its drain has ended with open requests, which its node does
// not know.
func (d *Dispatcher) withCutRequests(stored *cluster.Task, report protocol.TaskStatus) protocol.TaskStatus {
	if report.Status.State != swarm.TaskStateShutdown || protocol.Unhealthy(stored.Status) {
		return report
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if dr := d.drains[stored.ID]; dr == nil || !dr.overdue {
		return report
	}
	message := statuscode.RequestsCut.Text(domain.FinishLimit)
	if wasKilled := report.Details != nil && report.Details.Cause != ""; wasKilled {
		message += "; " + report.Status.Message
	}
	report.Status.Message, report.Details = message, &cluster.StatusDetails{Cause: cluster.CauseWorkCut}
	return report
}
