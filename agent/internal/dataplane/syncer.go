package dataplane

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/ingress/names"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// Mesh is the node's data plane; *ingress.Mesh implements it. Verify may be called at the same time as the other
// methods. The other methods are called one at a time.
type Mesh interface {
	// Apply makes the node's network match in. The input is always complete, and must not be modified.
	Apply(ctx context.Context, in plan.Input) error
	// Installed reports whether the kernel still has the routes of a former process.
	Installed(ctx context.Context) (bool, error)
	// Verify compares the kernel's state with the last Apply and repairs differences.
	Verify(ctx context.Context) (repaired bool, err error)
}

// Names is the DNS server of the node's containers; *names.Server implements it.
type Names interface {
	// Set replaces the table with which DNS queries are resolved.
	Set(t names.Table) error
}

const (
	minRetry = 200 * time.Millisecond
	maxRetry = 5 * time.Second
	// quietAttempts is the number of failed attempts before a failure is logged. Most failures end sooner.
	quietAttempts = 4
	// KernelFirst is the time after the agent's start in which the kernel's existing routes are preferred to the table
	// on disk. The table on disk may lack the last changes of a process that was killed. A leader normally sends a new
	// table sooner. Without a leader the table on disk is applied after this time: otherwise the node would keep
	// sending connections to machines that it cannot reach.
	KernelFirst = 5 * time.Second
)

// Triggers make a [Syncer] do something. Other parts of the agent send them.
type Triggers struct {
	// Routes applies the whole table: the node, its networks or the table have changed.
	Routes pacing.Signal
	// Clients updates the DNS server: the node has other containers.
	Clients pacing.Signal
	// Verify compares the kernel's state with the table. The engine was away, and may have changed rules and devices
	// when it came back.
	Verify pacing.Signal
}

// NewTriggers returns triggers that were not sent.
func NewTriggers() Triggers {
	return Triggers{Routes: pacing.NewSignal(), Clients: pacing.NewSignal(), Verify: pacing.NewSignal()}
}

// Config has what a [Syncer] needs.
type Config struct {
	NodeID string
	// DataAddr is the configured underlay address; empty: the address that the managers see.
	DataAddr string
	// Mesh is nil on a node without a data plane.
	Mesh Mesh
	// Names is nil on a node without a DNS server for its containers.
	Names Names
	// Proxy gives the services to the node's proxy, and calls done when it has them. It is nil on a node without one.
	Proxy    func(services []protocol.MeshService, done func())
	Triggers Triggers
	// Node returns the node and the networks that it takes part in. The node is nil until it is known.
	Node func() (*cluster.Node, []*cluster.Network)
	// Clients returns the node's containers by their addresses on overlay networks.
	Clients func() map[netip.Addr]names.Client
	// Tasks returns the node's tasks that have not ended, sorted by id. It may be nil.
	Tasks func() []*cluster.Task
	// Record saves the table for the next start of the agent.
	Record func(*protocol.Mesh)
	Logger *slog.Logger
}

// Syncer merges the leader's routing updates into one table and applies it. Applying has a goroutine of its own, which
// waits only for the kernel. Updates that arrive meanwhile are applied together. The table goes to the kernel, the DNS
// server and the reverse proxy. The leader waits for the acknowledgement before it lets a removed replica stop.
type Syncer struct {
	cfg Config

	mu     sync.Mutex     // guards all fields below
	table  *protocol.Mesh // complete, from a leader or from disk; nil if there is none
	peers  parsedPeers
	exempt []plan.Loop // see updateExempt
	holds  holds
	// During a hold, new connections to a service wait while its only replica is replaced. holdLog outlasts the holds,
	// because health checks are evaluated later.
	holdLog holdLog
	// withdrawn has this node's replicas that get no new connections, whatever the table says: service id by task id.
	withdrawn map[string]string
	// leaderless is set while no leader reports the state of the peers. Every peer is suspect then, which makes the
	// node probe it, so that a machine that is cut off finds out which peers it cannot reach, and serves its own
	// clients with its own replicas.
	leaderless bool
	// silent has the peers that do not respond to pings, see SetSilent.
	silent    map[string]bool
	downAfter time.Duration
	// fromDisk is set while the table is the one from disk. Routes that the kernel still has are newer.
	fromDisk bool
	// ack acknowledges updates of the present session. ackDue is set while the leader waits for a response. failed is
	// set after an error was sent as the response.
	ack      func(protocol.MeshAck)
	ackDue   bool
	failed   bool
	sessions uint64 // that have ended; the number of a table means nothing to the next leader
	status   Status
	// named has the services with which the DNS server responds. hasNamed is set once there was a table.
	named    []protocol.MeshService
	hasNamed bool
	began    time.Time // of the present attempt to apply the table; zero between attempts

	namesErr string // last logged error of the DNS server; only Run uses it
}

// New returns a Syncer. It does nothing before Run.
func New(cfg Config) *Syncer {
	return &Syncer{
		cfg: cfg, peers: parsedPeers{self: cfg.NodeID}, withdrawn: map[string]string{}, downAfter: defaultDownAfter,
	}
}

// Status is the state of a node's data plane.
type Status struct {
	// Known is set when there is a table to apply, from a leader or from disk.
	Known bool
	// Applied is set when the kernel has had such a table since this process began.
	Applied bool
	// Err is the error of the last attempt, nil if it succeeded.
	Err error
	// Working is the duration of the present attempt, 0 between attempts.
	Working time.Duration
}

// Status returns the state of the data plane. It does not wait for an attempt in progress.
func (s *Syncer) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.status
	st.Known = s.table != nil
	if !s.began.IsZero() {
		st.Working = time.Since(s.began)
	}
	return st
}

// Restore uses the table that the agent saved before its restart. The table is not saved again: that would delay
// saving the first table of a leader.
func (s *Syncer) Restore(m *protocol.Mesh) {
	if m == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.table = s.table.Apply(m)
	s.table.Digest = 0 // another version of miniswarm may have saved the table, without fields that it did not know
	s.fromDisk, s.leaderless, s.downAfter = true, true, cmp.Or(m.DownAfter, s.downAfter)
	s.cfg.Triggers.Routes.Send()
}

// SessionEnded records that there is no leader at the moment.
func (s *Syncer) SessionEnded() {
	s.mu.Lock()
	s.ack = nil
	s.sessions++
	s.mu.Unlock()
	s.SetLeaderless(true)
}

// SetLeaderless records whether the node lacks a leader that reports the state of the peers.
func (s *Syncer) SetLeaderless(leaderless bool) {
	s.mu.Lock()
	s.leaderless = leaderless
	s.mu.Unlock()
	s.cfg.Triggers.Routes.Send()
}

// Digest returns the digest of the table that a leader has sent to this process, or 0.
func (s *Syncer) Digest() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.table == nil {
		return 0
	}
	return s.table.Digest
}

// HasDomains reports whether the table, which may be the one from disk, has a service with domains.
func (s *Syncer) HasDomains() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	hasDomains := func(service protocol.MeshService) bool { return len(service.Domains) > 0 }
	return s.table != nil && slices.ContainsFunc(s.table.Services, hasDomains)
}

// Update merges an update of the leader. It calls ack when this update, or a later one, is applied.
func (s *Syncer) Update(m *protocol.Mesh, ack func(protocol.MeshAck)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.table = s.table.Apply(m)
	s.table.DownAfter = s.downAfter
	s.ack, s.ackDue, s.failed = ack, s.ackDue || !m.NoAck, false
	s.fromDisk, s.leaderless = false, false
	s.cfg.Record(s.table)
	s.cfg.Triggers.Routes.Send()
}

// Run applies the table after every trigger, and retries after failures, until ctx ends.
func (s *Syncer) Run(ctx context.Context) error {
	// Verifying asks the engine, which may be slow. Changes of routes must not wait for that.
	var verifying sync.WaitGroup
	defer verifying.Wait()
	verifying.Go(func() { s.verify(ctx) })

	var again <-chan time.Time
	kernelFirst := time.After(KernelFirst)
	pauses := retry.Pauses{Min: minRetry, Max: maxRetry}
	var logged string
	attempts := 0
	for {
		select {
		case <-s.cfg.Triggers.Clients:
			s.updateNames()
			if !s.updateExempt() {
				continue
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-kernelFirst:
			if !s.useTableFromDisk() {
				continue
			}
		case <-s.cfg.Triggers.Routes:
		case <-s.holdEnds():
		case <-again:
		}
		err := s.Sync(ctx)
		if err == nil {
			pauses.Reset()
			again, logged, attempts = nil, "", 0
			continue
		}
		attempts++
		// A network may wait for a long time until its last container has stopped. That is no failure.
		keepsFailing := attempts >= quietAttempts && !ingress.Waiting(err)
		if keepsFailing && err.Error() != logged && ctx.Err() == nil {
			logged = err.Error()
			s.cfg.Logger.Warn("cannot configure container networking, retrying", "err", err,
				"todo", "if this persists, run 'miniswarm doctor' on this node")
		}
		again = time.After(pauses.Next())
	}
}

// useTableFromDisk stops preferring the kernel's routes. It reports whether the table is still the one from disk.
func (s *Syncer) useTableFromDisk() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.fromDisk
	s.fromDisk = false
	return was
}

// verify checks the data plane after every trigger, until ctx ends. If a difference cannot be repaired, the whole table
// is applied again, which logs the failure and retries.
func (s *Syncer) verify(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.cfg.Triggers.Verify:
		}
		if s.cfg.Mesh == nil {
			continue
		}
		if _, err := s.cfg.Mesh.Verify(ctx); err != nil {
			s.cfg.Triggers.Routes.Send()
		}
	}
}

// Sync applies the table once.
func (s *Syncer) Sync(ctx context.Context) (err error) {
	s.mu.Lock()
	s.began = time.Now()
	s.mu.Unlock()
	applied := false
	defer func() { s.finish(applied, err) }()

	s.updateExempt()
	s.mu.Lock()
	if s.table == nil {
		s.mu.Unlock()
		return nil
	}
	table, services, peers, fromDisk := s.table, s.servicesLocked(), s.peers.of(s.table.Peers), s.fromDisk
	services, exempt := avoidSilent(services, s.silent), s.exempt
	session, canAcknowledge, leaderless, downAfter := s.sessions, s.ack != nil, s.leaderless, s.downAfter
	if leaderless {
		peers = slices.Clone(peers)
		for i := range peers {
			peers[i].Suspect = true
		}
	}
	awaited := s.holds.update(services, time.Now())
	s.holdLog.record(services, awaited, time.Now())
	early, held := deferMovingServices(s.named, services)
	s.mu.Unlock()
	s.setDNSServices(early) // containers that start do not wait for the kernel
	if fromDisk && s.cfg.Mesh != nil {
		if there, err := s.cfg.Mesh.Installed(ctx); there || err != nil {
			return err // see KernelFirst
		}
	}
	node, networks := s.cfg.Node()
	// Without the node's own addresses the table would remove routes of a former process that are still in use.
	if s.cfg.Mesh != nil && node != nil {
		in, inErr := planInput(s.cfg.NodeID, s.cfg.DataAddr, node, networks, services, peers, table.Peer(s.cfg.NodeID))
		in.VXLANPort = table.DataPathPort
		in.Leaderless, in.DownAfter = leaderless, downAfter
		in.Held, in.Queued = awaited, queuedServices(services, awaited)
		in.Exempt = exempt
		if in.Self.Underlay.IsValid() {
			err = s.cfg.Mesh.Apply(ctx, in)
			applied = true
		}
		err = errors.Join(inErr, err)
	}
	if held {
		s.setDNSServices(services) // also after a failure, which may concern another service and last long
	}
	failure := err
	if ingress.RoutesApplied(err) {
		failure = nil // stopping replicas on other nodes must not wait for the rest
	}
	acknowledge := func() {
		if canAcknowledge {
			s.acknowledge(session, table.Seq, failure)
		}
	}
	if s.cfg.Proxy == nil {
		acknowledge()
	} else {
		s.cfg.Proxy(services, acknowledge) // after the kernel, which needs the routes to new replicas first
	}
	return err
}

// finish records the result of an attempt to apply the table.
func (s *Syncer) finish(applied bool, err error) {
	if ingress.Waiting(err) {
		err = nil // no route depends on it
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.began = time.Time{}
	s.status.Err = err
	if err != nil {
		s.status.Applied = false
	} else if applied {
		s.status.Applied = true
	}
}

// setDNSServices makes the DNS server respond with these services from now on.
func (s *Syncer) setDNSServices(services []protocol.MeshService) {
	s.mu.Lock()
	s.named, s.hasNamed = services, true
	s.mu.Unlock()
	s.updateNames()
}

// updateNames gives the DNS server a new table. A failure is logged and not reported to the leader: replicas on other
// nodes may stop all the same.
func (s *Syncer) updateNames() {
	s.mu.Lock()
	known, services := s.hasNamed, s.named
	s.mu.Unlock()
	node, networks := s.cfg.Node()
	if s.cfg.Names == nil || !known || node == nil {
		return
	}
	err := s.cfg.Names.Set(NameTable(node, networks, services, s.cfg.Clients()))
	switch {
	case err == nil:
		s.namesErr = ""
	case err.Error() != s.namesErr:
		s.namesErr = err.Error()
		s.cfg.Logger.Warn("containers cannot look up names", "err", err,
			"todo", "fix this error; the node tries again when services or tasks change")
	}
}

// acknowledge reports the result of update seq to the leader: an error once, and success once.
func (s *Syncer) acknowledge(session, seq uint64, err error) {
	s.mu.Lock()
	ack := s.ack
	a := protocol.MeshAck{Seq: seq}
	switch {
	case session != s.sessions, s.isReportedLocked(err):
		s.mu.Unlock()
		return
	case err != nil:
		a.Err, s.failed = err.Error(), true
	case seq == s.table.Seq:
		s.ackDue = false
	}
	s.mu.Unlock()
	ack(a)
}

// isReportedLocked reports whether the leader has already been sent this kind of result: an error, or success.
func (s *Syncer) isReportedLocked(err error) bool {
	if err != nil {
		return s.failed
	}
	return !s.ackDue
}
