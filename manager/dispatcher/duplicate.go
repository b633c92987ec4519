package dispatcher

import (
	"context"
	"fmt"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// A duplicate node is two machines with one node id: somebody copied a disk with the state directory on it. Both
// machines have a valid certificate. Without a check, each new session would end the other machine's session, forever.
//
// The leader tells the machines apart by the instance in the hello, which changes with every start of a daemon.
// Another instance alone proves nothing: the daemon may have restarted while its former session still stands. Two
// machines exist only if the former session sends something after the new one arrived. Then the leader refuses the new
// session. That may be the original machine, but the other one runs the node's tasks, and moving them would stop them.
// Nothing is stopped on either machine: a person has to decide which one to remove.
//
// The store remembers the instance of the last session. A new leader has no sessions yet, and gives that instance time
// to connect first.

const (
	// duplicateWaitLimit bounds the wait for a message of the former session. The new agent must not time out before.
	duplicateWaitLimit = 5 * time.Second
	// duplicateLogInterval is how often a duplicate node is logged.
	duplicateLogInterval = time.Minute
)

// DuplicateNodeError says that another machine has a session with the same node id.
type DuplicateNodeError struct {
	NodeID string
	// Addr is the address of the other machine, and Since is when its session began.
	Addr  string
	Since time.Time
}

func (e *DuplicateNodeError) Error() string {
	return fmt.Sprintf("node %s is already connected from another machine at %s, since %s. "+
		"One machine was cloned from the other. The connected one runs the node's tasks, "+
		`so treat the refused one as the copy. On the copy, run "miniswarm leave --force" and join again`,
		e.NodeID, e.Addr, e.Since.UTC().Format(time.RFC3339))
}

// CheckDuplicate returns a [*DuplicateNodeError] if another instance of the node's daemon has a live session.
func (d *Dispatcher) CheckDuplicate(nodeID, instance string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	other := d.duplicateSessionLocked(nodeID, instance)
	if other == nil || time.Since(other.lastMessage()) > d.timing.suspectAfter() {
		return nil
	}
	return &DuplicateNodeError{NodeID: nodeID, Addr: other.remote, Since: other.began}
}

// duplicateSessionLocked returns the session of another instance of the node's daemon, or nil.
func (d *Dispatcher) duplicateSessionLocked(nodeID, instance string) *session {
	old := d.sessions[nodeID]
	if old != nil && instance != "" && old.instance != "" && old.instance != instance {
		return old
	}
	return nil
}

// waitForDuplicate waits until it is certain that no other machine uses the node id of s: the other session ends, or it
// stays silent for as long as makes a node suspect. Otherwise it returns a [*DuplicateNodeError].
func (d *Dispatcher) waitForDuplicate(ctx context.Context, s *session) error {
	arrived := time.Now()
	for {
		// The period may be shortened meanwhile, and the node must not be Down while it waits here.
		d.mu.Lock()
		heartbeat, limit := d.timing.heartbeat(), min(d.timing.suspectAfter(), duplicateWaitLimit)
		other := d.duplicateSessionLocked(s.nodeID, s.instance)
		// The other machine can follow a shorter period only from the change on.
		silent := min(time.Since(arrived), time.Since(d.countedFrom))
		d.mu.Unlock()
		switch {
		case other == nil && d.formerInstanceMayReturn(s, limit):
		case other == nil || silent > limit || time.Since(arrived) > duplicateWaitLimit:
			return nil
		case other.lastMessage().Sub(arrived) > heartbeat/2:
			// Messages that the other machine sent before s arrived have been read by now, so this one is new.
			return d.logDuplicate(&DuplicateNodeError{NodeID: s.nodeID, Addr: other.remote, Since: other.began}, s.remote)
		}
		if !retry.Sleep(ctx, max(min(heartbeat, defaultPeriod)/4, minCheckInterval)) {
			return context.Cause(ctx)
		}
	}
}

// formerInstanceMayReturn reports whether another instance had the node's last session and may still be looking for the
// new leader, because the term has only just begun.
func (d *Dispatcher) formerInstanceMayReturn(s *session, limit time.Duration) bool {
	n := d.cfg.Store.Snapshot().Node(s.nodeID)
	d.mu.Lock()
	defer d.mu.Unlock()
	return n != nil && s.instance != "" && n.Instance != "" && n.Instance != s.instance &&
		time.Since(d.countedFrom) <= limit
}

// logDuplicate logs the error and returns it. The refused machine retries every other second and is not logged each
// time.
func (d *Dispatcher) logDuplicate(err *DuplicateNodeError, refusedAddr string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); now.Sub(d.duplicatesLogged[err.NodeID]) > duplicateLogInterval {
		d.duplicatesLogged[err.NodeID] = now
		d.cfg.Logger.Error("duplicate node ID: second machine refused",
			"node", err.NodeID, "connected", err.Addr, "refused", refusedAddr, "err", err)
	}
	return err
}
