package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/checkup"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// This file implements 'miniswarm rejoin'. A cluster's epoch is a number that grows with every recovery, so of two
// copies of a cluster, the one with the greater epoch is the recovered one. A membership is everything that runs on
// this machine while it is in a cluster: the agent, the data plane and any manager.

// rejoinTimeout is how long a node looks for managers at the address that a user gave.
const rejoinTimeout = 15 * time.Second

// errRejoining ends the membership of a manager whose cluster was recovered on another machine.
var errRejoining = errors.New("the daemon or another rejoin has found the recovered cluster first, " +
	"and is making this node a worker of it")

// rejoinIfNeeded is the hint after something else has ended the membership during a rejoin.
const rejoinIfNeeded = "run 'miniswarm doctor' here, and rejoin again only if its check \"session\" fails"

// interrupted is the response to a rejoin during which this membership has ended.
func (m *membership) interrupted() error {
	err, advice := m.endErr(), rejoinIfNeeded
	switch {
	case errors.Is(err, errLeaving):
		advice = "to return to the cluster, use 'miniswarm join'"
	case errors.Is(err, errRecovering):
		advice = "once that has succeeded, this node is the only manager and needs no rejoin"
	case errors.Is(err, errRejoining):
		return fmt.Errorf("this rejoin has stopped, because %w; wait a moment, then check with 'miniswarm doctor'", err)
	}
	return fmt.Errorf("the rejoin was interrupted: %w; %s", err, advice)
}

// Rejoin implements engineapi.Local. It tells this node an address of its cluster's managers that the node could not
// know: the cluster was recovered on another machine, or all managers have moved. Node and managers prove their
// identity with their certificates. Containers are not affected.
//
// A manager becomes a worker if the cluster at that address is a later recovery of its own cluster.
func (n *Node) Rejoin(ctx context.Context, addr string) error {
	return n.rejoin(ctx, n.current(), addr)
}

// rejoin is Rejoin for the membership m.
func (n *Node) rejoin(ctx context.Context, m *membership, addr string) error {
	switch {
	case m == nil && n.inCluster():
		return apierror.Unavailable("this node is part of a cluster, but is still starting or has failed to start: " +
			"run 'miniswarm doctor' on it, fix what it finds, then try again")
	case m == nil:
		return apierror.Unavailable(apierror.NotInSwarm)
	case m.locked:
		return apierror.Unavailable(apierror.IsLocked)
	}
	addr, err := identity.ParseAddr(addr)
	if err != nil {
		return apierror.BadRequest("%v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	if lm := m.manager(); lm != nil {
		if m, err = n.rejoinManager(ctx, m, lm, addr); err != nil {
			return err
		}
	}
	conn, err := m.dial(ctx, addr) // only to see whether a manager is there
	if err != nil {
		return apierror.Unavailable("no manager of this node's cluster answers at %s: %v", addr, explainNoResponse(err))
	}
	_ = conn.Close()
	// Whether the manager trusts this node shows only with a request.
	if _, err := m.askClock(ctx, protocol.ManagerAddr{Addr: addr}); identity.Untrusted(err) {
		return apierror.Unavailable("the manager at %s refuses this node: %v", addr, explainUntrusted(err))
	}
	select {
	case <-m.agent.Seek(addr):
		return nil
	case <-ctx.Done():
		return apierror.Unavailable("the manager at %s answers, but this node has not reached a leader yet; "+
			"run 'miniswarm doctor' on that manager, and read this node's log (%s)", addr, checkup.DaemonLog)
	case <-m.done:
		return m.interrupted()
	}
}

// explainNoResponse adds a hint to the error of a request to the address that rejoin was given.
func explainNoResponse(err error) error {
	const hint = "check the address, that the manager there runs and is unlocked, and that no firewall blocks the port"
	switch op, isNetwork := errors.AsType[*net.OpError](err); {
	case isNetwork && op.Op == "dial":
		return fmt.Errorf("%w; %s", err, hint)
	case errors.Is(err, context.DeadlineExceeded):
		return errors.New("timed out; " + hint)
	}
	return explainUntrusted(err)
}

// rejoinManager compares the epoch of the cluster at addr with that of this manager's cluster. If it is the same
// cluster, the managers get to know each other. If it is a later recovery, this manager ends, and rejoinManager
// returns the membership that continues as a worker.
func (n *Node) rejoinManager(ctx context.Context, m *membership, lm *localManager, addr string) (*membership, error) {
	epoch, err := n.askEpoch(ctx, "", addr)
	if err != nil {
		return nil, apierror.Unavailable("cannot rejoin through the manager at %s: %v", addr, explainNoResponse(err))
	}
	own, known := lm.store.Epoch()
	if known && epoch == own {
		return m, lm.connectTo(ctx, addr)
	}
	if known && epoch < own {
		return nil, apierror.Conflict("rejoin must run on the other machine: this node has the recovered cluster, "+
			"and %[1]s still has the one from before the recovery. On %[1]s, run 'miniswarm rejoin %[2]s'; "+
			"the cluster then lacks the changes made there since the recovery", addr, m.state.AdvertiseAddr)
	}
	n.changing.Lock()
	defer n.changing.Unlock()
	if n.current() != m {
		return nil, apierror.Unavailable("the rejoin was interrupted: another command, a new address or an error "+
			"has made this node reconnect or leave in the meantime; %s", rejoinIfNeeded)
	}
	m.stop(errRejoining)
	<-m.done
	n.cfg.Logger.Warn("cluster was recovered elsewhere; stepping down",
		"addr", addr, "recovered", cluster.EpochTime(epoch),
		"todo", "nothing: this manager becomes a worker of that cluster; "+
			"to make it a manager again, run 'miniswarm node promote NODE' on a manager")
	if err := m.keepManager(); err != nil {
		return nil, errors.Join(err, m.close(), n.startAgain())
	}
	// The epoch is saved first: from now on this node does not follow the former managers. The present ones issue its
	// certificate as a worker.
	err = m.updateState(func(s *statedir.State) {
		s.RaftID, s.Epoch, s.Managed, s.Managers = 0, epoch, &own, []protocol.ManagerAddr{{Addr: addr}}
	})
	if err == nil {
		err = m.close()
	}
	if err == nil {
		err = m.deleteReplica()
	}
	if err == nil {
		err = n.startAgain()
	}
	if err != nil {
		n.setFailed("rejoin failed", err)
		return nil, fmt.Errorf("this manager has stopped, but does not run as a worker of the recovered cluster "+
			"yet: %w; containers keep running: fix the cause, wait %s for the daemon to try again, "+
			"then run 'miniswarm rejoin %s' again", err, maxRetryPause, addr)
	}
	return n.current(), nil
}

// connectTo tells a manager that has lost the others where one of them is, and tells that one where this manager is.
// It returns when they have a leader, which tells the rest.
func (lm *localManager) connectTo(ctx context.Context, addr string) error {
	m := lm.membership
	id, err := m.managerAt(ctx, addr)
	if err != nil {
		return apierror.Unavailable("cannot rejoin through the manager at %s: %v", addr, explainNoResponse(err))
	}
	if id == m.nodeID {
		return apierror.BadRequest("%s is this manager's own address. Use the address of another manager, "+
			"or run the command on the other managers with this address", addr)
	}
	lm.transport.Meet(protocol.Member{NodeID: id, Addr: addr})
	announceCtx, stopAnnouncing := context.WithCancel(ctx)
	var announcing sync.WaitGroup
	announcing.Go(func() {
		there := func() []protocol.ManagerAddr { return []protocol.ManagerAddr{{NodeID: id, Addr: addr}} }
		_, err := m.node.joinRaft(announceCtx, there, m.joinRequest(false))
		if err != nil && announceCtx.Err() == nil {
			m.logger.Debug("rejoin request to other manager failed", "addr", addr, "err", err,
				"effect", "this request is not repeated; the rejoin fails unless a leader appears in time")
		}
	})
	defer announcing.Wait()
	defer stopAnnouncing()
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for lm.store.Status().Leader == 0 {
		select {
		case <-poll.C:
		case <-ctx.Done():
			return apierror.Unavailable("this node has reached the manager at %[1]s, but there is no leader yet: "+
				"more than half of the managers must reach each other. "+
				"Run 'miniswarm rejoin %[1]s' on the remaining managers too", addr)
		case <-m.done:
			return m.interrupted()
		}
	}
	return nil
}

// askEpoch asks a manager for the epoch of its cluster. The manager proves that it belongs to this node's cluster,
// and that it has the node id unless that is empty.
func (n *Node) askEpoch(ctx context.Context, nodeID, addr string) (uint64, error) {
	client := &http.Client{Transport: newManagerTransport(n.credentials, nodeID)}
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+addr+protocol.PathEpoch, nil)
	if err != nil {
		return 0, err
	}
	resp, err := client.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // callers name the address, and the path means nothing to a user
	}
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	if err != nil {
		return 0, err
	}
	if resp.StatusCode == http.StatusNotFound {
		return 0, fmt.Errorf("the manager answered: %s; it does not know this request: "+
			"check that both machines run the same version", apierror.Text(resp.Status, body))
	}
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("the manager answered: %s", apierror.Text(resp.Status, body))
	}
	var response protocol.EpochAnswer
	if err := json.Unmarshal(body, &response); err != nil {
		return 0, fmt.Errorf("the manager's answer is unreadable: %w; "+
			"check that both machines run the same version", err)
	}
	return response.Epoch, nil
}
