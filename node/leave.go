package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/node/internal/recovery"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// This file implements 'miniswarm leave'. It stops the node's membership (the agent, the data plane and any manager),
// removes the cluster's containers and networks, and deletes the state on disk. Without --force a manager refuses,
// because leaving erases its Raft log and may cost the cluster its quorum.

// leaveTimeout bounds how long leave stops containers.
const leaveTimeout = 2 * time.Minute

const (
	// hintLeftovers says how to remove what membership.cleanUp has left.
	hintLeftovers = "remove the cluster's containers and networks if 'docker ps -a' or 'docker network ls' " +
		"still shows them; a reboot removes leftover routes, firewall rules and mounts"
	// hintOldState follows an error of deleteState at the start of init or join.
	hintOldState = "make the state directory writable, then run the command again"
)

// errLeaving ends the membership at leave.
var errLeaving = errors.New("another command made this node leave the cluster")

// Leave implements engineapi.Local: this node leaves its cluster, and removes its containers and state.
func (n *Node) Leave(ctx context.Context, force bool) error {
	n.changing.Lock()
	defer n.changing.Unlock()
	if !n.inCluster() && force {
		return n.removeLeftovers()
	}
	if !n.inCluster() {
		return apierror.Unavailable(apierror.NotInSwarm)
	}
	// Not even --force deletes these: it is what a person runs after an init by mistake, to get that cluster back.
	if dirs := recovery.StrayLogs(n.cfg.StateDir); len(dirs) > 0 {
		return apierror.Conflict("this node has not left: %s has the secrets of an earlier cluster, and may be its only "+
			"copy; delete it, or move it elsewhere if you need it, then leave again", strings.Join(dirs, ", "))
	}
	m := n.current()
	if m != nil && m.locked && !force {
		return apierror.LeaveLocked.Mark(apierror.Unavailable(
			"Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message."))
	}
	if m != nil && !force {
		if lm := m.manager(); lm != nil {
			return lm.leaveWarning(ctx)
		}
		if m.lostLog.Load() {
			problem, _ := m.logProblem()
			return apierror.Unavailable("%s, and leaving would erase the keys that decrypt it. "+
				"For help, run 'miniswarm doctor'. To leave anyway, use `--force`.", problem)
		}
	}
	if !force && n.failedAsManager() {
		return apierror.Unavailable(
			"This manager has failed, and leaving would erase its copy of the cluster's state. " +
				"To see the cause, run 'miniswarm doctor'. To leave anyway, use `--force`.")
	}
	// A client that disconnects does not stop the leave. The end of the daemon does.
	ctx, cancel := context.WithTimeout(n.runContext(), leaveTimeout)
	defer cancel()
	var cleanErr error
	if m != nil {
		// A copy of another machine has nothing to demote: the other machine is the manager.
		if lm := m.manager(); lm != nil && m.refusedReason() == "" {
			if err := lm.demoteSelf(ctx); err != nil {
				n.cfg.Logger.Warn("cannot demote this manager before leaving", "node", m.nodeID, "err", err,
					"effect", "this node leaves anyway and counts as a failed manager, "+
						"which may cost the cluster its majority",
					"todo", "run 'miniswarm doctor' on another manager and follow its steps")
			}
		}
		m.stop(errLeaving)
		<-m.done
		cleanErr = m.cleanUp(ctx)
	} else {
		cleanErr = n.cleanUpFromDisk(ctx)
	}
	if n.ending() {
		// The node must not forget what is left to clean up. It stays a member until the cleanup is complete.
		return errors.Join(errors.New("this node has not left the cluster, because its daemon is stopping: "+
			"run 'miniswarm start', then leave again"), cleanErr)
	}
	if cleanErr != nil {
		cleanErr = fmt.Errorf("%w; %s", cleanErr, hintLeftovers)
	}
	asideErr := os.RemoveAll(filepath.Join(n.cfg.StateDir, recovery.AsideDir))
	if err := errors.Join(cleanErr, n.discardMembership(), asideErr); err != nil {
		return fmt.Errorf("the node left, but not everything was cleaned up: %w", err)
	}
	n.cfg.Logger.Info("left cluster")
	return nil
}

// failedAsManager reports whether the node has failed and has a manager's data on its disk.
func (n *Node) failedAsManager() bool {
	_, err := os.Stat(filepath.Join(n.cfg.StateDir, statedir.RaftDir))
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.failed != nil && err == nil
}

// runContext returns the context of Run.
func (n *Node) runContext() context.Context {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.root
}

// cleanUpFromDisk removes the containers and networks of a membership that could not start. If the machine does not
// know its node id any more, there is nothing to look for.
func (n *Node) cleanUpFromDisk(ctx context.Context) error {
	state, err := statedir.Load(n.cfg.StateDir)
	if err != nil { // the cleanup needs no more than the node's id and some addresses
		state, _ = n.newState("", "", "", func() (netip.Addr, error) { return netip.ParseAddr("127.0.0.1") })
	}
	if state == nil {
		return nil
	}
	id, err := n.credentials.Identity()
	if err != nil {
		return nil
	}
	return n.cleanUpAs(ctx, id.NodeID, state)
}

// cleanUpAs removes what the node with that id has on this machine.
func (n *Node) cleanUpAs(ctx context.Context, nodeID string, state *statedir.State) error {
	m := emptyMembership(n, state, nodeID)
	if err := m.prepareAgent(); err != nil {
		return err
	}
	return errors.Join(m.cleanUp(ctx), m.close())
}

// discardMembership ends the membership and deletes it from the disk.
func (n *Node) discardMembership() error {
	var errs []error
	if m := n.current(); m != nil {
		m.stop(errLeaving)
		<-m.done
		errs = append(errs, m.close())
	}
	n.mu.Lock()
	n.membership, n.local, n.failed = nil, swarm.LocalNodeStateInactive, nil
	n.mu.Unlock()
	if err := n.deleteState(); err != nil {
		errs = append(errs, n.explainOldState(err))
	}
	return errors.Join(errs...)
}

// explainOldState adds to an error of deleteState what is left to delete.
func (n *Node) explainOldState(err error) error {
	left := slices.DeleteFunc(append([]string{statedir.StateFile, "certificates"}, dataNames()...),
		func(name string) bool { return !statedir.Exists(filepath.Join(n.cfg.StateDir, name)) })
	if len(left) == 0 {
		return err
	}
	return fmt.Errorf("%w; make %s writable, then delete these from it: %s",
		err, n.cfg.StateDir, strings.Join(left, ", "))
}

// dataNames returns what a membership keeps in the state directory, besides state.json, certificates and images.
func dataNames() []string {
	return append([]string{statedir.RaftDir, statedir.DataKeysFile, statedir.AgentDir}, recovery.Names()...)
}

// clearForNewMembership is deleteState before init or join. It keeps a copy of any Raft log that an earlier cluster has
// left, because nobody has asked to delete it.
func (n *Node) clearForNewMembership() error {
	dir, err := recovery.KeepStrayLog(n.cfg.StateDir)
	if err != nil {
		return err
	}
	if dir != "" {
		n.cfg.Logger.Warn("kept an earlier cluster's data", "dir", dir,
			"todo", "the directory contains secrets: delete it unless you need that cluster (docs/recovery.md)")
	}
	return n.deleteState()
}

// deleteState deletes what a former membership or an interrupted attempt has left on disk. state.json goes first:
// from then on the machine is part of no cluster, wherever a crash interrupts.
func (n *Node) deleteState() error {
	if err := statedir.RemoveFile(filepath.Join(n.cfg.StateDir, statedir.StateFile)); err != nil {
		return fmt.Errorf("cannot delete this node's old state: %w", err)
	}
	n.keys.Unload()
	deleteImages(n.cfg.StateDir, n.cfg.Logger)
	errs := []error{n.credentials.Clear()}
	for _, name := range dataNames() {
		errs = append(errs, os.RemoveAll(filepath.Join(n.cfg.StateDir, name)))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("cannot delete this node's old state: %w", err)
	}
	return nil
}

// howToJoinAgain says how a node returns that the cluster has removed.
func (m *membership) howToJoinAgain() string {
	return fmt.Sprintf(`to join again, run "docker swarm leave --force" on this machine and then `+
		`"docker swarm join --token TOKEN %s"; "docker swarm join-token worker" on a manager prints the token`,
		m.otherManagerAddr())
}

// otherManagerAddr returns the address of another manager, for hints.
func (m *membership) otherManagerAddr() string {
	if all := m.otherManagers(); len(all) > 0 {
		return all[0].Addr
	}
	return "MANAGER:2377"
}
