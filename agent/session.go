package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/stream/leaderconn"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

// A session is the agent's long-lived connection to the leader, with JSON messages in both directions. The agent opens
// it with a Hello, which describes the node, and the leader accepts it with a Welcome. The agent then sends heartbeats
// and task statuses, and receives assignments (this node's tasks) and mesh updates (the routing table).

const (
	// welcomeLimit is how long the leader may take to accept a session. It has to store the node first.
	welcomeLimit = 10 * time.Second
	// writeLimit is how long one message may take to send, unless it takes longer until a node is Down.
	writeLimit = 5 * time.Second
	// The agent looks for another leader when this one has sent nothing for maxMissedHeartbeats periods, and at least
	// for minLeaderTimeout. That is short enough to reach the next leader before it marks this node as down. If there
	// is no other leader, the session ends after giveUpFactor times as long.
	giveUpFactor        = 10
	maxMissedHeartbeats = 6
	minLeaderTimeout    = 1500 * time.Millisecond
	// heartbeatsUntilDown is the number of missed heartbeats after which a node of a small cluster is Down.
	heartbeatsUntilDown = 12
)

var errLeaderTimeout = errors.New("the leader does not answer heartbeats")

// RemovedError means that this node is no longer part of the cluster. The agent has ended; call Leave next.
type RemovedError struct{ Reason string }

func (e *RemovedError) Error() string { return "this node's membership has ended: " + e.Reason }

// refusedError means that the leader has a session with another machine that has the same node id. Only a person can
// tell which machine is the copy. So the agent keeps its containers and asks again.
type refusedError struct{ reason string }

func (e *refusedError) Error() string { return e.reason }

// rejectedLeaderError means that this node does not follow a leader that has accepted it. See Agent.checkEpoch.
type rejectedLeaderError struct{ error }

func (e *rejectedLeaderError) Unwrap() error { return e.error }

// session is one connection to a leader.
type session struct {
	a       *Agent
	conn    net.Conn
	leader  string // address
	seeks   uint64 // see Agent.managersToAsk
	dec     *json.Decoder
	periods chan time.Duration // capacity 1; a new heartbeat period

	leaderUnresponsive atomic.Bool   // the leader has timed out, and has sent nothing since
	searchDue          pacing.Signal // leaderUnresponsive was set
	// heartbeatDue is signaled when the leader asks for an extra heartbeat.
	heartbeatDue pacing.Signal

	describing sync.Mutex // held while a hello is made and sent, so that an older one cannot overtake it
	sending    sync.Mutex // held while a message is written

	// These belong to the goroutine that reads messages.
	assignmentsSeq uint64 // number of the last assignments, 0 before the first
	meshSeq        uint64 // number of the last routing update, 0 before the first

	mu             sync.Mutex
	heard          time.Time // guarded by mu; time of the leader's last message
	acksHeartbeats bool      // guarded by mu; this leader responds to heartbeats
}

func newSession(a *Agent, conn net.Conn, leader string, seeks uint64) *session {
	s := &session{
		a:       a,
		conn:    conn,
		leader:  leader,
		seeks:   seeks,
		periods: make(chan time.Duration, 1),

		searchDue:    pacing.NewSignal(),
		heartbeatDue: pacing.NewSignal(),
	}
	s.dec = json.NewDecoder(reader{s})
	return s
}

// serve holds a session with the leader until it ends. It always returns an error. It calls welcomed when the leader
// has accepted the session.
func (a *Agent) serve(ctx context.Context, conn net.Conn, leader string, seeks uint64, welcomed func()) error {
	leaderconn.SetUserTimeout(conn, userTimeout(a.dataPlane.DownAfter()))
	s := newSession(a, conn, leader, seeks)
	changes := a.descriptionChanges.Load()
	unblock := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer unblock()
	if a.cfg.Proxy != nil && a.dataPlane.HasDomains() {
		// The hello makes the node Ready, and the proxy's table follows only then.
		cancel := a.cfg.Proxy.ExpectTable()
		defer cancel()
	}
	welcome, err := s.greet(a.survivors.list(ctx, a.worker, a.cfg.Engine, a.cfg.NodeID))
	if err != nil {
		return err
	}
	welcomed()
	s.handleWelcome(welcome)
	a.streams.resume(ctx, leader)
	a.reporter.beginSession()
	a.setSession(s)
	defer func() {
		a.setSession(nil)
		a.dataPlane.SessionEnded()
		a.streams.expireAt(s.lastHeard().Add(a.dataPlane.DownAfter()))
	}()
	if a.descriptionChanges.Load() != changes { // after the first Hello, and before Redescribe could find the session
		if err := s.sendHello(); err != nil {
			return err
		}
	}

	if a.cfg.Proxy != nil {
		a.cfg.Proxy.OnBusy(func(tasks []string) {
			_ = s.send(protocol.FromAgent{Busy: &protocol.Busy{Tasks: tasks}}) // needless if the session has ended
		})
	}

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.read(ctx) })
	g.Go(func() error { return s.sendHeartbeats(ctx, a.heartbeatPeriod(welcome)) })
	g.Go(func() error { return s.replaceUnresponsiveLeader(ctx) })
	g.Go(func() error { return a.reporter.run(ctx, s.send) })
	g.Go(func() error {
		// After the first failure, closing the connection ends the other goroutines.
		<-ctx.Done()
		_ = conn.Close()
		return context.Cause(ctx)
	})
	err = g.Wait()
	return err
}

func leaderTimeout(heartbeat time.Duration) time.Duration {
	return max(minLeaderTimeout, maxMissedHeartbeats*heartbeat)
}

// userTimeout returns how long the leader's machine may acknowledge nothing until the session ends. That is about when
// a leader suspects a silent node. It must be well before the node is Down, because TCP's pauses between
// retransmissions double, so only a new connection notices the end of a gap in time.
func userTimeout(downAfter time.Duration) time.Duration { return max(minLeaderTimeout, downAfter/4) }

func (a *Agent) heartbeatPeriod(w *protocol.Welcome) time.Duration {
	return cmp.Or(max(a.cfg.Heartbeat, 0), max(w.HeartbeatPeriod, 0), settings.Heartbeat.Duration(nil))
}

func (s *session) handleWelcome(w *protocol.Welcome) {
	a := s.a
	downAfter := cmp.Or(max(w.DownAfter, 0), heartbeatsUntilDown*a.heartbeatPeriod(w))
	a.dataPlane.SetDownAfter(downAfter)
	leaderconn.SetUserTimeout(s.conn, userTimeout(downAfter))
	a.reconnectWindow.Store(int64(max(w.ReconnectWindow, 0)))
	a.reporter.preparingDelay.Store(int64(w.PreparingDelay))
	a.worker.drainLimit.Store(int64(w.DrainLimit))
	a.usagePeriod.Store(int64(w.UsagePeriod))
	if w.Managers != nil {
		a.setManagers(w.Managers)
	}
	if w.Node != nil && a.cfg.OnNode != nil {
		a.cfg.OnNode(w.Node)
	}
}

// Redescribe sends the node's description to the leader. Call it when the node's certificate has changed. Without a
// session it does nothing: every session begins with the description.
func (a *Agent) Redescribe() {
	a.descriptionChanges.Add(1)
	a.mu.Lock()
	s := a.session
	a.mu.Unlock()
	if s != nil {
		_ = s.sendHello() // if the session has ended, the next one begins with it
	}
}

// greet sends the node's description and waits for the leader's welcome.
func (s *session) greet(running []string) (*protocol.Welcome, error) {
	_ = s.conn.SetDeadline(time.Now().Add(welcomeLimit))
	if err := s.sendHello(running...); err != nil {
		return nil, err
	}
	var m protocol.ToAgent
	if err := s.dec.Decode(&m); err != nil {
		return nil, fmt.Errorf("connected to the leader, but got no valid answer: %w", err)
	}
	_ = s.conn.SetDeadline(time.Time{})
	switch {
	case m.Leave != nil:
		return nil, &RemovedError{Reason: m.Leave.Reason}
	case m.Refused != nil:
		return nil, &refusedError{m.Refused.Reason}
	case m.Welcome == nil:
		return nil, errors.New("this node does not understand the leader's first message; " +
			"check that both run the same version of miniswarm")
	}
	s.setHeard(false)
	if err := s.a.checkEpoch(s.leader, m.Welcome.Epoch); err != nil {
		return nil, &rejectedLeaderError{err}
	}
	return m.Welcome, nil
}

func (s *session) sendHello(running ...string) error {
	s.describing.Lock()
	defer s.describing.Unlock()
	cfg := s.a.cfg
	var history *protocol.VolumeHistory
	if s.a.inventory.IsListed() && s.a.describer.isKnown() { // the leader compares it with both
		history = s.a.copies.History()
	}
	description := cluster.WithVolumes(s.a.describer.description(), s.a.inventory.Report())
	description = cluster.WithRestarting(description, s.a.restarting.Load())
	_, sources := s.a.sources.state()
	_, external := s.a.external.state()
	description = bindsource.With(description, strings.TrimSpace(sources+" "+external))
	logServices, retainsLogs := s.a.logRetainer.services()
	return s.send(protocol.FromAgent{Hello: &protocol.Hello{
		Description: cluster.WithFeatureLevel(description, cluster.CurrentFeatureLevel),
		DataAddr:    cfg.DataAddr,
		DataPlane:   cfg.Mesh != nil,
		EngineGone:  s.a.presence.Gone(),
		Version:     cfg.Version,
		Epoch:       s.a.currentEpoch(),
		Instance:    cfg.Instance,

		WireGuard:     s.a.wireGuard(),
		FromDataAddr:  s.fromDataAddr(),
		Readiness:     cfg.Listeners != nil,
		Proxy:         cfg.Proxy != nil,
		MeshDigest:    s.a.dataPlane.Digest(),
		Running:       running,
		KeepsLogs:     retainsLogs,
		LogServices:   logServices,
		VolumeHistory: history,

		// Only a leader of 0.10 reads these.
		LogStream: true, BackendChanges: true, ExposedReadiness: cfg.Listeners != nil,
	}})
}

// send writes one message.
func (s *session) send(m protocol.FromAgent) error {
	data, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("cannot encode a message to the leader: %w; "+
			"this is a bug in miniswarm, please report it", err)
	}
	s.sending.Lock()
	defer s.sending.Unlock()
	_ = s.conn.SetWriteDeadline(time.Now().Add(max(writeLimit, s.a.dataPlane.DownAfter())))
	if _, err := s.conn.Write(append(data, '\n')); err != nil {
		return fmt.Errorf("cannot send a message to the leader: %w", err)
	}
	return nil
}

// reader reads a session's connection. Every part of a message counts as a sign of life: a large message, for example
// with many secrets, may take long on a slow connection.
type reader struct{ *session }

func (r reader) Read(p []byte) (int, error) {
	n, err := r.conn.Read(p)
	if n > 0 {
		r.setHeard(false)
	}
	return n, err
}

// setHeard records that the leader has sent something. heartbeat says that it was the response to a heartbeat.
func (s *session) setHeard(heartbeat bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heard = time.Now()
	s.leaderUnresponsive.Store(false)
	s.acksHeartbeats = s.acksHeartbeats || heartbeat
}

func (s *session) lastHeard() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heard
}

// silence returns for how long the leader has sent nothing. It is 0 for leaders that do not respond to heartbeats.
func (s *session) silence() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.acksHeartbeats {
		return 0
	}
	return time.Since(s.heard)
}

// sendHeartbeats sends a heartbeat in every period, and notices when the leader is unresponsive.
func (s *session) sendHeartbeats(ctx context.Context, period time.Duration) error {
	t := time.NewTimer(period)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case next := <-s.periods:
			if next != period {
				// All agents hear of a new period at the same moment, and must not send in step from then on.
				t.Reset(rand.N(min(next, period)))
				period = next
			}
			continue
		case <-s.heartbeatDue:
		case <-t.C:
			t.Reset(pacing.UntilBeat(period))
		}
		if silence, limit := s.silence(), leaderTimeout(period); silence > giveUpFactor*limit {
			return errLeaderTimeout
		} else if silence > limit && !s.leaderUnresponsive.Swap(true) {
			s.searchDue.Send()
		}
		heartbeat := &protocol.Heartbeat{Clock: time.Now(), EngineStalled: s.a.presence.Stalled()}
		if err := s.send(protocol.FromAgent{Heartbeat: heartbeat}); err != nil {
			return err
		}
	}
}

// read handles the leader's messages until the connection ends. Nothing that it calls waits for the engine or the
// kernel.
func (s *session) read(ctx context.Context) error {
	for {
		var m protocol.ToAgent
		if err := s.dec.Decode(&m); err != nil {
			return fmt.Errorf("cannot read a message from the leader: %w", err)
		}
		s.setHeard(m.Heartbeat != nil)
		if err := s.handle(ctx, &m); err != nil {
			return err
		}
	}
}

func (s *session) handle(ctx context.Context, m *protocol.ToAgent) error {
	switch {
	case m.Assignments != nil:
		return s.handleAssignments(m.Assignments)
	case m.Mesh != nil:
		return s.handleMesh(m.Mesh)
	case m.Sites != nil && s.a.cfg.Proxy != nil:
		s.a.cfg.Proxy.UpdateSites(m.Sites, func(st protocol.ProxyStatus) {
			_ = s.send(protocol.FromAgent{Proxy: &st}) // needless if the session has ended
		})
	case m.LogKeeping != nil:
		s.a.logRetainer.store.SetLimits(*m.LogKeeping)
	case m.SendHeartbeat:
		s.heartbeatDue.Send()
	case m.StatusAck != nil:
		s.a.reporter.ack(m.StatusAck.Seq)
	case m.Stream != nil && m.StreamLasts:
		s.a.lastingStreams.open(s.a.worker.ctx, s.a, s.leader, m.Stream.ID)
	case m.Stream != nil:
		s.a.streams.open(s.a.streams.ctx, s.a, s.leader, m.Stream.ID)
	case m.Welcome != nil:
		s.handleWelcome(m.Welcome)
		select {
		case <-s.periods: // replace a period that was not used yet
		default:
		}
		s.periods <- s.a.heartbeatPeriod(m.Welcome)
	case m.Managers != nil:
		s.a.setManagers(m.Managers)
	case m.Trust != nil:
		if s.a.cfg.OnTrust != nil {
			s.a.cfg.OnTrust(*m.Trust)
		}
	case m.Leave != nil:
		return &RemovedError{Reason: m.Leave.Reason}
	}
	return nil
}

// handleAssignments applies assignments. If a number is missing, a message was lost: the error ends the session, and
// the next session begins with complete assignments.
func (s *session) handleAssignments(as *protocol.Assignments) error {
	if !as.Complete && as.Seq != s.assignmentsSeq+1 {
		return fmt.Errorf("a task update from the leader was lost: got number %d after %d; "+
			"this node reconnects automatically", as.Seq, s.assignmentsSeq)
	}
	if hasEmptyEntries(as) {
		return fmt.Errorf("the leader's task update number %d is invalid: it has empty entries; "+
			"this node reconnects automatically", as.Seq)
	}
	s.assignmentsSeq = as.Seq
	s.a.worker.apply(as)
	s.a.copies.Register(as.HostData)
	s.a.copies.StoreHistory(as.VolumeHistory)
	s.a.sources.watch(&s.a.sources.needed, as.BindSources)
	s.a.external.watch(&s.a.external.needed, as.ExternalVolumes)
	if as.Node != nil && s.a.cfg.OnNode != nil {
		s.a.cfg.OnNode(as.Node)
	}
	return nil
}

func hasEmptyEntries(as *protocol.Assignments) bool {
	if slices.Contains(as.Tasks, nil) || slices.Contains(as.Networks, nil) {
		return true
	}
	return slices.Contains(as.Secrets, nil) || slices.Contains(as.Configs, nil)
}

// handleMesh applies a routing update. Numbers may be skipped: the leader merges updates that follow each other
// quickly.
func (s *session) handleMesh(m *protocol.Mesh) error {
	if m.Resumed && !s.canResume(m) {
		return fmt.Errorf("the leader's routing update %d builds on earlier routes that this node does not have; "+
			"this node reconnects automatically", m.Seq)
	}
	if !s.isInOrder(m) {
		return fmt.Errorf("the leader's routing updates are out of order: got number %d after %d; "+
			"this node reconnects automatically", m.Seq, s.meshSeq)
	}
	s.meshSeq = m.Seq
	s.a.dataPlane.Update(m, func(ack protocol.MeshAck) {
		_ = s.send(protocol.FromAgent{MeshAck: &ack}) // needless if the session has ended
	})
	return nil
}

// canResume reports whether this node has the routing table on which a resumed update builds.
func (s *session) canResume(m *protocol.Mesh) bool {
	return m.Digest != 0 && m.Digest == s.a.dataPlane.Digest()
}

// isInOrder reports whether a routing update may come now. An incremental one needs an earlier update in this session.
func (s *session) isInOrder(m *protocol.Mesh) bool {
	if m.Complete || m.Resumed {
		return true
	}
	return s.meshSeq != 0 && m.Seq > s.meshSeq
}
