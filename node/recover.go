package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/node/internal/recovery"
	"github.com/miniswarm/miniswarm/raftstore"
)

// This file implements 'miniswarm recover', for a cluster that has lost its quorum. Package recovery plans and writes
// the new state. This file stops the node's membership (the agent, the data plane and any manager) and restarts it on
// that state. A trial restores a backup with all nodes drained. Survivors are former managers that still run.

// errRecovering ends the membership of a cluster that is being recovered.
var errRecovering = errors.New("another command is recovering the cluster on this node")

// Recover implements engineapi.Local. It makes a cluster whose only manager is this machine, from a backup in body or
// from this machine's own disk. Services, tasks, networks, secrets, nodes, join tokens and the CA stay. Agents that
// run find the cluster if it is at an address that they know.
//
// Nothing changes before the whole source has been read. A crash leaves the old state or the new one. Containers are
// not affected.
func (n *Node) Recover(ctx context.Context, req backup.RecoverRequest, body io.Reader) (*backup.Report, error) {
	if refusal := n.recoveryRefusal(req); refusal != "" && !req.DryRun {
		return nil, apierror.Conflict("%s", refusal)
	}
	var from *recovery.Source
	if req.FromBackup {
		secret, err := backup.ParseSecret(req.Secret)
		if err != nil {
			return nil, apierror.BadRequest("%v", err)
		}
		n.readingBackup.Lock()
		defer n.readingBackup.Unlock()
		if from, err = recovery.OpenBackup(body, secret, n.cfg.StateDir); err != nil {
			return nil, apierror.BadRequest(recovery.NotBegun+"%v", err)
		}
		defer from.Close()
		if req.All {
			return n.recoverAll(ctx, req, from)
		}
		if err := from.CheckImageSpace(); err != nil {
			return nil, err
		}
		// A client may send slowly. Read the backup before taking the lock that other changes need.
		if err := from.Unpack(ctx, nil, req.DryRun); err != nil {
			return nil, apierror.BadRequest(recovery.NotBegun+"%v", err)
		}
	} else if req.All {
		return nil, apierror.BadRequest("--all needs a backup: add --from FILE")
	}
	n.changing.Lock()
	defer n.changing.Unlock()
	refusal := n.recoveryRefusal(req)
	if refusal != "" && !req.DryRun {
		return nil, apierror.Conflict("%s", refusal)
	}
	report, err := n.recoverLocked(ctx, req, from)
	if report != nil && refusal != "" {
		report.Refused = refusal
	}
	return report, err
}

// recoveryRefusal refuses to recover a cluster that has a leader, unless the request forces it. It returns ""
// otherwise.
func (n *Node) recoveryRefusal(req backup.RecoverRequest) string {
	lm := n.manager()
	if lm == nil || req.Force || req.Trial || req.All { // a node refuses the last two for another reason
		return ""
	}
	l := lm.store.Leadership()
	if l.LeaderID == 0 {
		return ""
	}
	return fmt.Sprintf("the cluster still has a leader (node %s at %s), so it needs no recovery. "+
		"--force makes this machine the only manager anyway; with --from, the backup replaces the cluster's data",
		l.LeaderNodeID, l.LeaderAddr)
}

// recoverLocked recovers from a backup, or from this machine's own disk if from is nil. The caller holds changing.
func (n *Node) recoverLocked(ctx context.Context, req backup.RecoverRequest, from *recovery.Source) (
	*backup.Report, error,
) {
	if m := n.current(); from == nil && m != nil && m.lostLog.Load() && !raftstore.Exists(m.raftDir()) {
		return nil, apierror.Unavailable("%s. %s", logIsLost, hintLostLog)
	}
	survivors := &recovery.Survivors{Dial: n.dialSurvivor}
	plan, err := n.recoveryMachine(survivors).Plan(ctx, req, from)
	if err != nil {
		return nil, recovery.Unchanged(err)
	}
	if req.DryRun {
		return &plan.Report, nil
	}
	n.endMembership(errRecovering)
	if from == nil {
		// Plan again: the Raft log may have grown before the manager stopped.
		if plan, err = n.recoveryMachine(survivors).Plan(ctx, req, nil); err != nil {
			return nil, fmt.Errorf(recovery.NotBegun+"%w", errors.Join(err, n.startAgain()))
		}
	}
	return n.startRecovered(ctx, n.recoveryMachine(survivors), plan)
}

// startRecovered writes the plan and starts its cluster. The caller holds changing, and has ended the membership.
func (n *Node) startRecovered(ctx context.Context, m *recovery.Machine, plan *recovery.Plan) (*backup.Report, error) {
	if err := m.Write(plan); err != nil {
		step := "Fix the cause"
		if errors.Is(err, syscall.EIO) {
			step = "The disk may be failing (see 'dmesg'). Repair or replace it"
		}
		_ = n.startAgain() // its error usually repeats err, and the node logs and shows it
		return nil, fmt.Errorf("the recovery did not finish: %w\n"+
			"%s, then run the command again; an unfinished recovery is safe to repeat", err, step)
	}
	if err := n.startAgain(); err != nil {
		return nil, fmt.Errorf("the cluster is recovered on disk, but does not start: %w; "+
			"the daemon keeps trying, see 'miniswarm doctor'", err)
	}
	if err := n.current().awaitCluster(ctx); err != nil {
		return nil, fmt.Errorf("the cluster is recovered on disk, but is not ready: %w; "+
			"wait a moment, then run 'miniswarm doctor'", err)
	}
	r := &plan.Report
	if r.Trial {
		n.cfg.Logger.Info("backup restored as a trial", "node", r.NodeID, "addr", r.Addr,
			"effect", "all nodes are drained, so nothing runs", "todo", "end it with 'miniswarm leave --force'")
		return r, nil
	}
	n.cfg.Logger.Info("cluster recovered",
		"node", r.NodeID, "addr", r.Addr, "index", r.Index, "epoch", r.Epoch, "dropped", len(r.Dropped),
		"effect", "this node is the only manager now; 'dropped' counts the former managers, "+
			"'index' is the last change that was kept, and 'epoch' identifies this recovery",
		"todo", "see docs/recovery.md for how the other nodes return; "+
			"remove those that will not with 'miniswarm node rm --force NODE'")
	return r, nil
}

func (n *Node) recoveryMachine(survivors *recovery.Survivors) *recovery.Machine {
	return &recovery.Machine{
		StateDir:    n.cfg.StateDir,
		Credentials: n.credentials,
		Keys:        n.keys,
		IDs:         n.ids,
		Now:         n.cfg.Now,
		Logger:      n.cfg.Logger,
		NewState:    n.newState,
		ManagerRuns: n.manager() != nil,
		Survivors:   survivors,
	}
}

// startAgain starts the membership that is on disk now. If that fails, the node shows the error.
func (n *Node) startAgain() error {
	n.mu.Lock()
	n.membership = nil
	n.mu.Unlock()
	err := recovery.Finish(n.cfg.StateDir) // after an interruption, former and new files must not mix
	if err == nil {
		err = n.startFromDisk()
	}
	if err != nil {
		n.setFailed("cannot start after the recovery attempt", err)
	}
	return err
}
