package role

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/raftstore"
)

// This file starts a node's manager after a promotion, and stops it after a demotion. The role in the node's
// certificate decides. "Parts" are the components that only a manager runs, and "replica" is its copy of the Raft
// store.

const (
	// promoteRetry is the pause after a failed attempt to become a manager.
	promoteRetry = time.Second
	// removedTimeout is how long a manager that the raft group has removed waits for the certificate of a worker. Then
	// it asks to join again: it was promoted again meanwhile.
	removedTimeout = 3 * time.Second
)

// errDemoted ends the manager's parts when the certificate says worker.
var errDemoted = errors.New("this node is a worker now")

// ErrReplace is wrapped by parts whose replica should give way to a new one, under a new raft id. If the group cannot
// do that, it may need the old member for its quorum. [Supervisor.Run] then fails, and leaves the replica in place.
var ErrReplace = errors.New("this manager needs a new copy of the cluster's data")

// Parts run on a machine while it is a manager: the replica of the store and what uses it. The zero value means none.
type Parts interface {
	comparable
	// Run returns when ctx ends, with its cause, or when one of the parts fails. [raftstore.ErrRemoved] says that the
	// raft group has removed this member. Run is called once, and leaves nothing to close.
	Run(ctx context.Context) error
	// Close closes parts that were never run.
	Close() error
}

// Machine is the machine of a supervisor. [Supervisor.Run] calls one method at a time. Only Role and RenewNow may be
// called at any time.
type Machine[P Parts] interface {
	// Role returns the role in the certificate.
	Role() identity.Role
	// RenewNow starts the renewal of the certificate and returns at once.
	RenewNow()

	// Join asks for a place in the raft group, like [Join]. It may be repeated.
	Join(ctx context.Context) (*protocol.JoinResponse, error)
	// Forget deletes the replica on disk, if there is one.
	Forget() error
	// Note saves the response of the raft group on disk.
	Note(response *protocol.JoinResponse) error
	// Open opens a new replica and prepares the parts that use it.
	Open(response *protocol.JoinResponse) (P, error)

	// Removed is called after the raft group has removed the member of these parts. They have ended.
	Removed(parts P)
	// Retire deletes everything on disk that only a manager needs. It is called whenever this machine turns out to be a
	// worker, so there may be nothing to delete.
	Retire() error
}

// Config configures a supervisor.
type Config[P Parts] struct {
	Machine Machine[P]
	NodeID  string
	Addr    string // where other nodes reach the manager, for the log
	Logger  *slog.Logger
}

// Supervisor runs a manager's parts while this node has the role of a manager. Its methods may be called
// concurrently, Run once.
type Supervisor[P Parts] struct {
	cfg     Config[P]
	changed chan struct{} // of capacity 1; filled when the role in the certificate has changed

	mu     sync.Mutex
	parts  P             // guarded by mu; zero while this node is no manager
	wanted identity.Role // guarded by mu; the role that the leader has named last, "" before the first time
}

// New returns a supervisor that does nothing until Run.
func New[P Parts](cfg Config[P]) *Supervisor[P] {
	return &Supervisor[P]{cfg: cfg, changed: make(chan struct{}, 1)}
}

// StartWith sets the parts of a machine that starts as a manager, which are open already. It is called before Run.
// Run closes them if it never runs them. Without Run, the caller closes them.
func (s *Supervisor[P]) StartWith(parts P) { s.set(parts) }

// Parts returns the manager's parts, the zero value while this node is no manager.
func (s *Supervisor[P]) Parts() P {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.parts
}

func (s *Supervisor[P]) set(parts P) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.parts = parts
}

// Learn handles the role that this node should have according to the leader. If the certificate has another one, the
// node was promoted or demoted and fetches a new certificate. That starts or stops the manager's parts.
func (s *Supervisor[P]) Learn(wanted identity.Role) {
	s.mu.Lock()
	s.wanted = wanted
	s.mu.Unlock()
	if wanted != s.cfg.Machine.Role() {
		s.cfg.Machine.RenewNow()
	}
}

// ToManage reports whether this node is a manager or about to become one.
func (s *Supervisor[P]) ToManage() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.wanted == identity.Manager || s.cfg.Machine.Role() == identity.Manager
}

// Renewed is called after every renewal of the machine's certificate.
func (s *Supervisor[P]) Renewed(before, after identity.Identity) {
	if before.Role == after.Role {
		return
	}
	s.cfg.Logger.Info("this node's role changed", "node", s.cfg.NodeID, "before", before.Role, "now", after.Role)
	pacing.Send(s.changed)
}

// Run runs the manager's parts while this node has the role of a manager. It returns when ctx ends, with its cause,
// or when the parts fail for another reason than a change of the role.
func (s *Supervisor[P]) Run(ctx context.Context) error {
	var none P
	first := s.Parts()
	defer func() { s.closeUnused(first) }()
	var failing pacing.Failure
	for ctx.Err() == nil {
		if s.cfg.Machine.Role() != identity.Manager {
			failing.Recovered(time.Now())
			s.closeUnused(first)
			first = none
			if err := s.cfg.Machine.Retire(); err != nil {
				s.cfg.Logger.Warn("cannot delete this former manager's data", "err", err,
					"todo", "this node is a worker anyway; check that its state directory has space and is writable")
			}
			s.awaitChange(ctx, 0)
			continue
		}
		parts := first
		if first = none; parts == none {
			var err error
			if parts, err = s.becomeManager(ctx); err != nil {
				if ctx.Err() == nil {
					if log, lasting := failing.Failed(time.Now(), ""); log {
						s.cfg.Logger.Warn("promotion to manager failed; retrying", "since",
							lasting.Round(time.Second), "err", err,
							"todo", "if this persists, run 'miniswarm doctor' on this node")
					}
					s.cfg.Machine.RenewNow() // the node may be a worker again
					s.awaitChange(ctx, promoteRetry)
				}
				continue
			}
			failing.Recovered(time.Now())
			s.cfg.Logger.Info("became manager", "node", s.cfg.NodeID, "addr", s.cfg.Addr)
		}
		err := s.runParts(ctx, parts)
		switch {
		case ctx.Err() != nil:
		case errors.Is(err, errDemoted): // the certificate can tell of the removal before the group does
			s.cfg.Machine.Removed(parts)
		case errors.Is(err, raftstore.ErrRemoved):
			s.cfg.Logger.Warn("no longer one of the managers", "node", s.cfg.NodeID,
				"todo", "nothing: this manager was demoted or left out of a recovery, and becomes a worker; "+
					"to make it a manager again, run 'miniswarm node promote NODE' on a manager")
			s.cfg.Machine.Removed(parts)
			s.cfg.Machine.RenewNow()
			s.awaitChange(ctx, removedTimeout)
		case errors.Is(err, ErrReplace):
			if first, err = s.replace(ctx, err); err != nil && ctx.Err() == nil {
				return err
			}
		default:
			return err
		}
	}
	return context.Cause(ctx)
}

// closeUnused closes parts that were opened, but never run. The zero value means none.
func (s *Supervisor[P]) closeUnused(first P) {
	var none P
	if first == none {
		return
	}
	s.set(none)
	if err := first.Close(); err != nil {
		s.cfg.Logger.Warn("cannot close this manager's data files", "err", err,
			"todo", "check the disk with 'miniswarm doctor' on this node")
	}
}

// awaitChange waits until the role changes, ctx ends or the timeout is over. 0 means no timeout.
func (s *Supervisor[P]) awaitChange(ctx context.Context, timeout time.Duration) {
	var over <-chan time.Time
	if timeout > 0 {
		t := time.NewTimer(timeout)
		defer t.Stop()
		over = t.C
	}
	select {
	case <-ctx.Done():
	case <-s.changed:
	case <-over:
	}
}

// becomeManager joins the raft group and opens a replica. It may be repeated: the group gives the same response until
// the member has caught up.
func (s *Supervisor[P]) becomeManager(ctx context.Context) (none P, err error) {
	response, err := s.cfg.Machine.Join(ctx)
	if err != nil {
		return none, err
	}
	if err := s.cfg.Machine.Forget(); err != nil {
		return none, err
	}
	if err := s.cfg.Machine.Note(response); err != nil {
		return none, err
	}
	return s.cfg.Machine.Open(response)
}

// replace returns new parts for those that have ended with [ErrReplace], or none after a demotion.
func (s *Supervisor[P]) replace(ctx context.Context, cause error) (none P, err error) {
	s.awaitChange(ctx, promoteRetry) // a cause that persists must not keep the leader busy
	if s.cfg.Machine.Role() != identity.Manager {
		return none, nil
	}
	parts, err := s.becomeManager(ctx)
	if err != nil {
		return none, fmt.Errorf("%w; %w", cause, err)
	}
	return parts, nil
}

// runParts runs the parts until ctx ends, the role changes, or they fail.
func (s *Supervisor[P]) runParts(ctx context.Context, parts P) error {
	var none P
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s.set(parts)
	defer s.set(none)
	done := make(chan error, 1)
	go func() { done <- parts.Run(ctx) }()
	for {
		select {
		case err := <-done:
			return err
		case <-s.changed:
			if s.cfg.Machine.Role() != identity.Manager {
				s.set(none) // from now on, requests hear that this is a worker
				cancel(errDemoted)
			}
		}
	}
}
