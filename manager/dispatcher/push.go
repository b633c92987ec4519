package dispatcher

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// This file has the writer of a session, the goroutine that sends the leader's messages to one node. It has no queue of
// changes: whenever it is woken, it compares the current state with what it has sent. The mesh is the routing table,
// assignments are the node's tasks, and the welcome has the session's intervals and the managers' addresses.

const (
	// writeTimeout is how long a node may take to read a message. For a large message, the time for minWriteRate bytes
	// per second is added.
	writeTimeout = 5 * time.Second
	minWriteRate = 64 << 10
)

// sessionSettings are what an agent is told about its session.
type sessionSettings struct {
	timing      timing
	managers    []protocol.ManagerAddr
	usagePeriod time.Duration
}

func (d *Dispatcher) sessionSettings() sessionSettings {
	d.mu.Lock()
	defer d.mu.Unlock()
	return sessionSettings{d.timing, d.managers, d.usagePeriod}
}

// write sends the node everything that it does not have yet, whenever the session is woken.
func (s *session) write(ctx context.Context) error {
	assignments, settings, roots, acked := newSentAssignments(), sessionSettings{}, protocol.Trust{}, uint64(0)
	readiness := &sessionReadiness{s: s}
	ctx, cancel := context.WithCancel(ctx)
	defer readiness.comparisons.Wait()
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.meshDue:
			if before := s.meshSent; before != 0 { // otherwise the welcome comes first
				if err := s.sendMesh(ctx); err != nil {
					return err
				}
				s.skipResponse.Store(settings.timing.nodes >= nodesPerStep && s.meshSent != before)
				continue
			}
		case <-s.wake:
		}
		if s.d.cfg.Store.Snapshot().Node(s.nodeID) == nil {
			return s.sendRemoved() // the node was a member when the session began
		}
		if err := s.sendSettings(&settings); err != nil {
			return err
		}
		if err := s.sendTrustedRoots(&roots); err != nil {
			return err
		}
		if seq := s.reportsStored.Load(); seq != acked {
			if err := s.send(protocol.ToAgent{StatusAck: &protocol.StatusAck{Seq: seq}}); err != nil {
				return err
			}
			acked = seq
		}
		if err := s.sendRequests(); err != nil {
			return err
		}
		if certificates := s.proxy.update(&s.d.proxies); certificates != nil {
			if err := s.send(protocol.ToAgent{Sites: certificates}); err != nil {
				return err
			}
		}
		// The mesh comes before the assignments: a node must stop sending to a replica before others wait for it.
		if err := s.sendMesh(ctx); err != nil {
			return err
		}
		s.started()
		if assignments.history == nil && s.historyAdopted.Load() { // before the snapshot, which must have the result
			assignments.history = &sentVolumeHistory{}
		}
		snap := s.d.cfg.Store.Snapshot()
		a := assignments.difference(snap, s.nodeID, s.d.drained, readiness.changes(ctx, snap))
		if keeping := s.logKeeping.difference(snap, a); keeping != nil {
			if err := s.send(protocol.ToAgent{LogKeeping: keeping}); err != nil {
				return err
			}
		}
		if a != nil {
			if err := s.send(protocol.ToAgent{Assignments: a}); err != nil {
				return err
			}
			s.d.cfg.Counters.Assignments.Add(1)
		}
	}
}

// respondToHeartbeats has a goroutine of its own, because the writer may wait for the store or the dispatcher's mutex.
// In a large cluster, a routing update since the last heartbeat serves as the response: agents count every message.
func (s *session) respondToHeartbeats(ctx context.Context) error {
	answer, err := encode(protocol.ToAgent{Heartbeat: &protocol.Heartbeat{}})
	for first := true; err == nil; first = false {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.heartbeatDue:
			if !s.skipResponse.Swap(false) || first {
				err = s.sendLine(answer)
			}
		}
	}
	return err
}

// sendSettings sends a welcome at first and whenever the times of sessions change, and the list of managers when only
// that has changed.
func (s *session) sendSettings(sent *sessionSettings) error {
	now := s.d.sessionSettings()
	var m protocol.ToAgent
	switch {
	case now.timing != sent.timing, now.usagePeriod != sent.usagePeriod:
		snap := s.d.cfg.Store.Snapshot()
		s.confirmation.interval.Store(int64(now.timing.heartbeat()))
		s.downAfter.Store(int64(now.timing.downAfter()))
		m.Welcome = &protocol.Welcome{
			SessionID:       s.id,
			Node:            snap.Node(s.nodeID),
			HeartbeatPeriod: now.timing.heartbeat(),
			DownAfter:       now.timing.downAfter(),
			ReconnectWindow: now.timing.reconnectWindow(),
			PreparingDelay:  now.timing.preparingDelay(),
			Managers:        now.managers,
			DrainLimit:      s.d.cfg.AckTimeout + now.timing.ackDelay() + s.d.cfg.Linger,
			UsagePeriod:     now.usagePeriod,
		}
		if c := snap.Cluster(); c != nil {
			m.Welcome.ClusterID, m.Welcome.Epoch = c.ID, c.Epoch
		}
	case !slices.Equal(now.managers, sent.managers):
		m.Managers = now.managers
	default:
		return nil
	}
	*sent = now
	return s.send(m)
}

// sendRequests sends the queued requests.
func (s *session) sendRequests() error {
	s.mu.Lock()
	out := s.outbox
	s.outbox = nil
	s.mu.Unlock()
	for _, m := range out {
		if err := s.send(m); err != nil {
			return err
		}
	}
	return nil
}

// send writes one message.
func (s *session) send(m protocol.ToAgent) error {
	line, err := encode(m)
	if err != nil {
		return fmt.Errorf("cannot send to node %s: %w; this is a bug in miniswarm, please report it", s.nodeID, err)
	}
	return s.sendLine(line)
}

func encode(m protocol.ToAgent) ([]byte, error) {
	line, err := json.Marshal(m)
	return append(line, '\n'), err
}

func (s *session) sendLine(line []byte) error {
	s.sending <- struct{}{}
	defer func() { <-s.sending }()
	limit := max(writeTimeout, time.Duration(s.downAfter.Load())) + time.Duration(len(line))*time.Second/minWriteRate
	_ = s.conn.SetWriteDeadline(time.Now().Add(limit))
	if _, err := s.conn.Write(line); err != nil {
		return fmt.Errorf("cannot send to node %s: %w", s.nodeID, err)
	}
	return nil
}
