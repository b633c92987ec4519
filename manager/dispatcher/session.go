package dispatcher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/stream/tasklog"
)

const (
	helloTimeout = 5 * time.Second
	// maxMessage bounds one message of a node. The largest message has the states of all the node's tasks, after a
	// change of leader.
	maxMessage = 16 << 20
	// reportQueue bounds the reports of one node that wait to be stored. A node that reports faster than the store
	// accepts is slowed down by its own connection.
	reportQueue = 16
)

// session is one node's connection to the leader. The agent begins it with a hello, which describes the node and what
// its version supports. It then gets its tasks and the routing table (the mesh), and sends reports of task states. Four
// goroutines serve it and end together: a reader, a writer (push.go), a reporter that stores the reports
// (taskstatus.go), and one that responds to heartbeats.
type session struct {
	d         *Dispatcher
	nodeID    string
	id        string
	conn      net.Conn
	in        *limitedReader
	dec       *json.Decoder
	addr      string // the node's address on the underlay network
	remote    string // the address that the connection came from
	instance  string // of the node's daemon; empty if the agent does not send it
	began     time.Time
	dataPlane bool
	cancel    context.CancelCauseFunc // ends the session
	started   func()                  // see admit

	version    string            // from the hello
	meshDigest uint64            // from the hello
	logKeeping *sentLogRetention // from the hello; nil if the agent keeps no logs
	meshSent   uint64            // number of the table that the node was sent last; only the writer uses it
	busyTasks  []string          // from the last protocol.Busy; only the reader uses it

	heardAt         atomic.Int64 // when the last message arrived, as a duration since the dispatcher's creation
	downAfter       atomic.Int64 // of the last welcome; no write gives up sooner
	storing         atomic.Bool  // the reader waits for the store, not for the node
	ackAwaited      atomic.Bool  // drains wait for the next acknowledgement of this node
	meshAcked       atomic.Uint64
	reportsStored   atomic.Uint64 // sequence number of the last stored report
	heartbeatDue    chan struct{} // capacity 1; wakes respondToHeartbeats
	sending         chan struct{} // capacity 1; full while a message is written
	skipResponse    atomic.Bool   // see respondToHeartbeats
	resendRoots     atomic.Bool   // the writer has to send the trusted roots again
	clock           clockOffset
	confirmation    confirmation
	wake            chan struct{} // capacity 1; wakes the writer
	meshDue         chan struct{} // capacity 1; wakes the writer for the routing table only
	reports         chan protocol.Status
	keepsLogs       atomic.Bool // from the hello
	engineGone      atomic.Bool // from the latest hello
	checksReadiness atomic.Bool // from the hello
	historyAdopted  atomic.Bool // see adoptVolumeHistory
	logs            tasklog.Client
	proxy           sessionProxy

	mu       sync.Mutex
	outbox   []protocol.ToAgent // guarded by mu; requests to the agent
	inFlight []inFlightUpdate   // guarded by mu; oldest first
}

// ServeSession upgrades the request to a stream and serves the node's session until it ends. remote is the IP address
// from which the node connects. The caller has verified the node's certificate.
func (d *Dispatcher) ServeSession(w http.ResponseWriter, r *http.Request, nodeID, remote string) {
	// The context of the request ends with the handler and not with the connection, so the session has its own.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(r.Context()))
	defer cancel(nil)
	s := &session{
		d:       d,
		nodeID:  nodeID,
		id:      d.cfg.IDs.Next(),
		addr:    remote,
		remote:  remote,
		began:   time.Now(),
		cancel:  cancel,
		wake:    make(chan struct{}, 1),
		meshDue: make(chan struct{}, 1),
		reports: make(chan protocol.Status, reportQueue),

		heartbeatDue: make(chan struct{}, 1),
		sending:      make(chan struct{}, 1),
	}
	if !d.beginServing(s) {
		http.Error(w, ErrStopped.Error(), http.StatusServiceUnavailable)
		return
	}
	defer d.endServing(s)
	var err error
	if s.started, err = d.admit(ctx, nodeID); err != nil {
		// An agent that has had no session does not know how large the cluster is, and each attempt costs a handshake.
		wait := (d.currentTiming().reconnectWindow() / 2).Round(time.Second)
		w.Header().Set("Retry-After", fmt.Sprint(wait.Seconds()))
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer s.started()

	conn, err := acceptUpgrade(w)
	if err != nil {
		d.logEnd(nodeID, err)
		return
	}
	defer conn.Close()
	s.conn, s.in = conn.Conn, &limitedReader{r: conn.Reader}
	s.dec = json.NewDecoder(s.in)
	err = s.serve(ctx)
	// A duplicate node retries every other second; logDuplicate has logged it.
	if _, duplicate := errors.AsType[*DuplicateNodeError](err); err != nil && !duplicate {
		d.logEnd(nodeID, err)
	}
}

// explainedError ends a session for a reason that needs no hint to check the node: the reason has its own hint, or
// the fault is this manager's.
type explainedError struct{ error }

// Unwrap returns the reason.
func (e explainedError) Unwrap() error { return e.error }

// logEnd logs why a session ended.
func (d *Dispatcher) logEnd(nodeID string, err error) {
	if _, explained := errors.AsType[explainedError](err); explained {
		d.cfg.Logger.Info("connection to node ended", "node", nodeID, "err", err)
		return
	}
	if errors.Is(err, io.EOF) {
		err = errors.New("the node closed the connection")
	}
	d.cfg.Logger.Info("connection to node ended", "node", nodeID, "err", err,
		"todo", "a running node reconnects automatically; if this repeats, run 'miniswarm doctor' on that node")
}

// beginServing makes Run wait for s. It returns false if the dispatcher is not running.
func (d *Dispatcher) beginServing(s *session) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closing || d.mesh == nil {
		return false
	}
	d.served[s] = true
	d.serving.Add(1)
	return true
}

func (d *Dispatcher) endServing(s *session) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.served, s)
	d.serving.Done()
}

var errTooLarge = errors.New("it sent a message that is too large for the leader to accept")

// limitedReader returns errTooLarge when one message is too long.
type limitedReader struct {
	r    io.Reader
	left int // bytes that the current message may still have
}

func (l *limitedReader) Read(p []byte) (int, error) {
	if l.left <= 0 {
		return 0, errTooLarge
	}
	n, err := l.r.Read(p[:min(len(p), l.left)])
	l.left -= n
	return n, err
}

// receive reads the node's next message.
func (s *session) receive() (m protocol.FromAgent, err error) {
	s.in.left = s.d.maxMessage
	if err := s.dec.Decode(&m); err != nil {
		return m, fmt.Errorf("cannot read from node %s: %w", s.nodeID, err)
	}
	s.markHeard()
	return m, nil
}

func (s *session) serve(ctx context.Context) error {
	g, gctx := errgroup.WithContext(ctx)
	// Closing the connection unblocks reads and writes when the session ends.
	unblock := context.AfterFunc(gctx, func() { _ = s.conn.Close() })
	defer unblock()
	if err := s.readHello(ctx); err != nil {
		return causeOr(ctx, err)
	}
	if !s.activate() {
		return ErrStopped
	}
	defer s.deactivate()
	defer s.releaseInFlight(math.MaxUint64)
	g.Go(func() error { return s.read(gctx) })
	g.Go(func() error { return s.write(gctx) })
	g.Go(func() error { return s.storeReports(gctx) })
	g.Go(func() error { return s.respondToHeartbeats(gctx) })
	return causeOr(ctx, g.Wait())
}

// causeOr returns the cause for which ctx was cancelled, or err if ctx was not cancelled.
func causeOr(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// readHello reads the node's hello and registers the node.
func (s *session) readHello(ctx context.Context) error {
	_ = s.conn.SetReadDeadline(time.Now().Add(helloTimeout))
	first, err := s.receive()
	if err != nil {
		return err
	}
	if first.Left != "" {
		return s.d.storeLeave(ctx, s.nodeID, first.Left)
	}
	if first.Hello == nil {
		return explainedError{fmt.Errorf("node %s sent an unexpected first message; "+
			"check that it runs the same version of miniswarm as this manager", s.nodeID)}
	}
	_ = s.conn.SetReadDeadline(time.Time{})
	return s.register(ctx, first.Hello)
}

// register marks the node as Ready in the store. The session begins when this is committed.
func (s *session) register(ctx context.Context, h *protocol.Hello) error {
	member, err := s.isMember(ctx)
	if err != nil {
		return err
	}
	if !member {
		return s.sendRemoved()
	}
	if c := s.d.cfg.Store.Snapshot().Cluster(); c != nil && h.Epoch > c.Epoch {
		// The node may be lying, so this manager does not step down. But the node cannot be used here.
		return explainedError{fmt.Errorf("node %s belongs to a copy of this cluster "+
			"that was recovered at %s, so this manager cannot use it; "+
			"decide which of the two clusters to keep: docs/recovery.md has the steps for either choice",
			s.nodeID, cluster.EpochTime(h.Epoch).Format(time.RFC3339))}
	}
	if cannotEncrypt(s.d.cfg.Store.Snapshot(), h) {
		refused := &protocol.Refused{Reason: ErrCannotEncrypt.Error()}
		return errors.Join(explainedError{ErrCannotEncrypt}, s.send(protocol.ToAgent{Refused: refused}))
	}
	s.instance, s.version = h.Instance, h.Version
	if err := s.d.waitForDuplicate(ctx, s); err != nil {
		if _, duplicate := errors.AsType[*DuplicateNodeError](err); !duplicate {
			return err // the wait has ended with this manager's term; the node must look for the next leader at once
		}
		return errors.Join(err, s.send(protocol.ToAgent{Refused: &protocol.Refused{Reason: err.Error()}}))
	}
	defer s.d.keepWaiting(s.nodeID)() // the node must not be marked Down while its return is being stored
	s.dataPlane, s.meshDigest = h.DataPlane, h.MeshDigest
	if _, err := netip.ParseAddr(h.DataAddr); err == nil {
		s.addr = h.DataAddr
	}
	s.proxy.exists = h.Proxy
	if s.keepsLogs.Store(h.KeepsLogs); h.KeepsLogs {
		s.logKeeping = newSentLogRetention(h.LogServices)
	}
	s.checksReadiness.Store(h.Readiness)
	s.engineGone.Store(h.EngineGone)
	if err := s.adoptVolumeHistory(ctx, h); err != nil {
		return explainedError{err}
	}
	noDataPlane := !h.DataPlane
	patch := cluster.NodePatch{
		Status:      new(s.status()),
		Description: s.description(h),
		DataAddr:    s.addr,
		NoDataPlane: &noDataPlane,
		Instance:    h.Instance,
	}
	if err := s.storeReturn(ctx, cluster.PatchNode(s.nodeID, patch), h.Running); err != nil {
		return explainedError{fmt.Errorf("cannot mark node %s as Ready: %w", s.nodeID, err)}
	}
	return nil
}

// Versions returns the version of miniswarm that each connected node has reported, by node id.
func (d *Dispatcher) Versions() map[string]string {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make(map[string]string, len(d.sessions))
	for id, s := range d.sessions {
		out[id] = s.version
	}
	return out
}

// isMember reports whether the node is part of the cluster. A node that is not a member stops its agent for good. So a
// leader that does not know the node asks the other managers: it may have been deposed before the node was added.
func (s *session) isMember(ctx context.Context) (bool, error) {
	if s.d.cfg.Store.Snapshot().Node(s.nodeID) != nil {
		return true, nil
	}
	snap, err := s.d.cfg.Store.Read(ctx)
	if err != nil {
		return false, explainedError{
			fmt.Errorf("cannot check whether node %s belongs to the cluster: %w", s.nodeID, err),
		}
	}
	return snap.Node(s.nodeID) != nil, nil
}

// sendRemoved tells the node that it was removed from the cluster. It always returns an error, which ends the session.
func (s *session) sendRemoved() error {
	reason := fmt.Sprintf("node %s is not part of this swarm: it was removed", s.nodeID)
	if err := s.send(protocol.ToAgent{Leave: &protocol.LeaveRequired{Reason: reason}}); err != nil {
		return err
	}
	return explainedError{errors.New(reason)}
}

// activate makes s the node's current session and ends the previous one. It returns false if the dispatcher is closing.
func (s *session) activate() bool {
	d := s.d
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closing {
		return false
	}
	if old := d.sessions[s.nodeID]; old != nil {
		old.end(errors.New("the node opened a new connection, which replaces this one"))
	}
	d.sessions[s.nodeID] = s
	d.cfg.Counters.Sessions.Add(1)
	s.wakeWriter()
	return true
}

// deactivate removes the session. It returns when its streams have ended, or belong to the next session.
func (s *session) deactivate() {
	d := s.d
	defer d.endStreams(s) // closes connections, which might block, so not under the lock
	d.mu.Lock()
	defer d.mu.Unlock()
	if last := s.lastHeard(); last.After(d.heard[s.nodeID]) && d.cfg.Store.Snapshot().Node(s.nodeID) != nil {
		d.heard[s.nodeID] = last
	}
	if d.sessions[s.nodeID] == s {
		delete(d.sessions, s.nodeID)
	}
}

func (s *session) errDisconnected() error {
	return fmt.Errorf("node %s disconnected unexpectedly", s.nodeID)
}

func (s *session) markHeard() { s.heardAt.Store(int64(time.Since(s.d.created))) }

// lastMessage returns when the last message of the node arrived.
func (s *session) lastMessage() time.Time { return s.d.created.Add(time.Duration(s.heardAt.Load())) }

// lastHeard returns the time from which the node counts as silent. While the reader waits for the store, the node is
// not silent: its messages are just not read.
func (s *session) lastHeard() time.Time {
	if s.storing.Load() {
		return time.Now()
	}
	return s.lastMessage()
}

func (s *session) wakeWriter() { pacing.Send(s.wake) }

// end ends the session and does not wait for it.
func (s *session) end(cause error) { s.cancel(cause) }

// request queues a request to the agent.
func (s *session) request(m protocol.ToAgent) {
	s.mu.Lock()
	s.outbox = append(s.outbox, m)
	s.mu.Unlock()
	s.wakeWriter()
}

// read handles the node's messages. Other goroutines send the responses, so that a node that does not read cannot block
// the reader.
func (s *session) read(ctx context.Context) error {
	s.confirmation.caughtUpAt = time.Now().Add(catchUpTime)
	for {
		m, err := s.receive()
		if err != nil {
			return err
		}
		switch {
		case m.Heartbeat != nil:
			s.measureClock(m.Heartbeat.Clock)
			if m.Heartbeat.EngineStalled {
				s.confirmation.caughtUpAt = time.Now().Add(catchUpTime)
			}
			s.confirmTasks(time.Now())
			s.d.cfg.Counters.Heartbeats.Add(1)
			pacing.Send(s.heartbeatDue)
		case m.Status != nil, m.Hello != nil:
			if err := s.storeMessage(ctx, m); err != nil {
				return err
			}
		case m.Usage != nil:
			s.d.usage.receive(s.nodeID, *m.Usage)
		case m.Proxy != nil:
			s.proxy.receive(m.Proxy)
		case m.Busy != nil:
			s.busyTasks = m.Busy.Tasks
			s.reportOpenRequests()
			pacing.Send(s.d.drainsChanged)
		case m.MeshAck != nil:
			s.handleMeshAck(*m.MeshAck)
		}
	}
}

// storeMessage stores a new description of the node, or queues a report of task states. It may wait for the store.
func (s *session) storeMessage(ctx context.Context, m protocol.FromAgent) error {
	s.storing.Store(true)
	defer func() {
		s.markHeard()
		s.storing.Store(false)
	}()
	if m.Hello != nil {
		return s.storeDescription(ctx, m.Hello)
	}
	s.d.cfg.Counters.Reports.Add(1)
	s.confirmation.lastReport = m.Status.Seq
	select {
	case s.reports <- *m.Status:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// handleMeshAck records which mesh the node routes by. A node that failed to apply a mesh still routes by the one
// before.
func (s *session) handleMeshAck(a protocol.MeshAck) {
	s.releaseInFlight(a.Seq)
	if a.Err != "" {
		s.d.cfg.Logger.Warn("node failed to update its routes", "node", s.nodeID, "update", a.Seq, "err", a.Err,
			"todo", "run 'miniswarm doctor' on that node")
		return
	}
	if s.meshAcked.Load() == 0 {
		s.reportOpenRequests() // the node would have named them by now
	}
	if first := s.meshAcked.Swap(a.Seq) == 0; s.ackAwaited.Swap(false) || first {
		pacing.Send(s.d.drainsChanged)
	}
}
