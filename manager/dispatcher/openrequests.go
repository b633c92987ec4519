package dispatcher

import "time"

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
