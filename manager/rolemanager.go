package manager

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/raftstore"
)

const (
	// rolesInterval is how often roles are checked without a change in the store: the raft group may have changed.
	rolesInterval = 5 * time.Second
	// rolesRetryPause is the wait after a failed step.
	rolesRetryPause = time.Second
	// removalTimeout bounds the removal of one member.
	removalTimeout = 5 * time.Second
)

// roleManager gives every node the role in its Spec.Role while this manager leads (swarm-semantics.md, 7.6):
//
//	promotion  The role is set at once. The node sees it in its session, gets a manager's certificate and joins the
//	           raft group.
//	demotion   The member is removed from the raft group, then the role is set, and the node gets a worker's certificate.
//
// The role manager compares states and does not depend on events, so a new leader continues the work of the last one.
// This is also how a leader is demoted: it transfers leadership, and the next leader removes it.
type roleManager struct {
	store   Store
	logger  *slog.Logger
	now     func() time.Time
	failure pacing.Failure
}

// roleStep is the next step for one node. Either remove or patch is set.
type roleStep struct {
	node   string
	remove uint64             // raft id of the member to remove; 0 means none
	patch  *cluster.NodePatch // change to the node object; nil means none
}

// roleSteps compares the nodes with the members of the raft group.
func roleSteps(snap *cluster.Snapshot, members []protocol.Member) (steps []roleStep) {
	byNode := make(map[string]protocol.Member, len(members))
	for _, m := range members {
		byNode[m.NodeID] = m
		if snap.Node(m.NodeID) == nil {
			steps = append(steps, roleStep{node: m.NodeID, remove: m.RaftID})
		}
	}
	for n := range snap.Nodes() {
		m, member := byNode[n.ID]
		wanted := n.Spec.Role == swarm.NodeRoleManager
		switch {
		case !wanted && member:
			steps = append(steps, roleStep{node: n.ID, remove: m.RaftID})
		case !wanted && (n.Role == swarm.NodeRoleManager || n.RaftID != 0):
			p := &cluster.NodePatch{Role: swarm.NodeRoleWorker, ClearManager: true}
			steps = append(steps, roleStep{node: n.ID, patch: p})
		case wanted && (n.Role != swarm.NodeRoleManager || member && (n.RaftID != m.RaftID || n.ManagerAddr != m.Addr)):
			p := &cluster.NodePatch{Role: swarm.NodeRoleManager}
			if member {
				p.RaftID, p.ManagerAddr = m.RaftID, m.Addr
			}
			steps = append(steps, roleStep{node: n.ID, patch: p})
		}
	}
	return steps
}

// run works until ctx ends. It returns errWatchEnded when its watch ends.
func (r *roleManager) run(ctx context.Context, watch events) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timer.C:
		case batch, ok := <-watch.Events():
			if !ok {
				return errWatchEnded
			}
			if !rolesChanged(batch) {
				continue
			}
		}
		next := rolesInterval
		if !r.pass(ctx) {
			next = rolesRetryPause
		}
		timer.Reset(next)
	}
}

// rolesChanged reports whether a batch of events may require a step.
func rolesChanged(batch []cluster.Event) bool {
	for _, ev := range batch {
		if ev.Kind != cluster.KindNode {
			continue
		}
		before, _ := ev.Old.(*cluster.Node)
		after, _ := ev.New.(*cluster.Node)
		if before == nil || after == nil || before.Spec.Role != after.Spec.Role || before.Role != after.Role ||
			before.RaftID != after.RaftID || before.ManagerAddr != after.ManagerAddr {
			return true
		}
	}
	return false
}

// pass takes all possible steps and reports whether all have succeeded. It looks twice, because the removal of a member
// makes the next step of its node possible.
func (r *roleManager) pass(ctx context.Context) (ok bool) {
	ok = true
	for range 2 {
		var changes []cluster.Change
		removed := false
		// Read the members before the nodes. Otherwise a manager that joins in between would seem to have no node.
		members := r.store.Members()
		for _, s := range roleSteps(r.store.Snapshot(), members) {
			if s.remove == 0 {
				changes = append(changes, cluster.PatchNode(s.node, *s.patch))
				continue
			}
			if err := r.removeMember(ctx, s); err != nil {
				ok = false
				continue
			}
			removed = true
		}
		if len(changes) > 0 {
			if _, err := r.store.Propose(ctx, &cluster.Txn{Time: r.now(), Changes: changes}); err != nil {
				if log, lasting := r.logFailure(ctx, err); log {
					r.logger.Warn("cannot save node roles; retrying", "since", lasting, "err", err,
						"todo", "if this persists, run 'miniswarm doctor' on this manager")
				}
				return false
			}
			for _, c := range changes {
				r.logger.Info("role changed", "node", c.ID, "role", c.Node.Role)
			}
		}
		if !removed {
			break
		}
	}
	if ok {
		r.failure.Recovered(r.now())
	}
	return ok
}

// removeMember removes a member from the raft group.
func (r *roleManager) removeMember(ctx context.Context, s roleStep) error {
	limited, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	err := r.store.RemoveMember(limited, s.remove)
	if err == nil || errors.Is(err, raftstore.ErrNoMember) {
		r.logger.Info("node removed from the managers", "node", s.node)
		return nil
	}
	if _, transferred := errors.AsType[*raftstore.ErrNotLeader](err); transferred {
		// The next leader removes this member.
		r.logger.Info("demoted manager handed over leadership", "node", s.node)
		return err
	}
	if log, lasting := r.logFailure(ctx, err); log {
		r.logger.Warn("cannot remove manager; retrying", "node", s.node, "since", lasting, "err", err,
			"todo", "if this persists, start the managers that 'miniswarm node ls' shows as unreachable")
	}
	return err
}

// logFailure reports whether to log err now, and how long steps have been failing.
func (r *roleManager) logFailure(ctx context.Context, err error) (log bool, lasting time.Duration) {
	if ctx.Err() != nil {
		return false, 0
	}
	log, lasting = r.failure.Failed(r.now(), err.Error())
	return log, lasting.Round(time.Second)
}
