package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/manager/identity"
)

const (
	// countTimeout bounds the request that asks the leader which managers are reachable.
	countTimeout = 5 * time.Second
	// demoteTimeout bounds the demotion of a manager that leaves with --force. Its progress is checked every
	// demoteInterval.
	demoteTimeout  = 5 * time.Second
	demoteInterval = 100 * time.Millisecond
)

// leaveWarning returns Docker's refusal about what happens if this manager leaves with --force (swarm-semantics, 10.4).
func (lm *localManager) leaveWarning(ctx context.Context) error {
	text := "You are attempting to leave the swarm on a node that is participating as a manager. "
	reachable, unreachable, err := lm.countManagers(ctx)
	switch {
	case err != nil:
		text += "Doing so may lose the consensus of your cluster. "
	case reachable == 1 && unreachable == 0:
		return apierror.LeaveAsLastManager.Mark(apierror.Unavailable(
			"%sRemoving the last manager erases all current state of the swarm. "+
				"Use `--force` to ignore this message. ", text))
	case reachable-2 <= unreachable: // Swarm's rule
		text += fmt.Sprintf("Removing this node leaves %d managers out of %d. "+
			"Without a Raft quorum your swarm will be inaccessible. ", reachable-1, reachable+unreachable)
	}
	return apierror.LeaveAsManager.Mark(
		apierror.Unavailable("%sThe only way to restore a swarm that has lost consensus is to reinitialize it with "+
			"`--force-new-cluster`. Use `--force` to suppress this message.", text))
}

// countManagers asks the leader how many managers it reaches.
func (lm *localManager) countManagers(ctx context.Context) (reachable, unreachable int, err error) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	if self, _, _ := lm.manager.Leader(); self {
		for _, m := range lm.store.Members() {
			if lm.manager.Reachability(m.NodeID) == swarm.ReachabilityReachable {
				reachable++
			} else {
				unreachable++
			}
		}
		return reachable, unreachable, nil
	}
	var nodes []swarm.Node
	if err := lm.askLeader(ctx, http.MethodGet, "/nodes", nil, &nodes); err != nil {
		return 0, 0, fmt.Errorf("count the managers: %w", err)
	}
	for _, n := range nodes {
		switch {
		case n.ManagerStatus == nil:
		case n.ManagerStatus.Reachability == swarm.ReachabilityReachable:
			reachable++
		default:
			unreachable++
		}
	}
	return reachable, unreachable, nil
}

// askLeader sends a request of the Engine API to the leader, which may be this manager.
func (lm *localManager) askLeader(ctx context.Context, method, path string, body, response any) error {
	_, leaderID, addr := lm.manager.Leader()
	if addr == "" {
		return errors.New("the cluster has no leader at the moment")
	}
	raw, err := json.Marshal(body)
	if err != nil {
		return err
	}
	url := "https://" + addr + protocol.PathEngine + path
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(raw))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := lm.membership.transports.to(leaderID).RoundTrip(req)
	if err != nil {
		return fmt.Errorf("ask the leader at %s: %w", addr, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 4096))
		return &identity.StatusError{
			Status:  resp.StatusCode,
			Message: fmt.Sprintf("the leader at %s answered: %s", addr, apierror.Text(resp.Status, text)),
		}
	}
	if response == nil {
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(response)
}

// demoteSelf demotes this manager before it leaves, so that the quorum is counted without it. It returns when that is
// done, or with the reason why it is not possible, for example that the others cannot form a quorum.
func (lm *localManager) demoteSelf(ctx context.Context) error {
	if len(lm.store.Members()) < 2 {
		return nil
	}
	ctx, cancel := withTimeout(ctx, demoteTimeout)
	defer cancel()
	id := lm.membership.nodeID
	var last error
	asked := false
	for lm.membership.manager() == lm {
		var n swarm.Node
		err := lm.askLeader(ctx, http.MethodGet, "/nodes/"+id, nil, &n)
		if err == nil && n.Spec.Role == swarm.NodeRoleManager {
			n.Spec.Role, asked = swarm.NodeRoleWorker, true
			path := fmt.Sprintf("/nodes/%s/update?version=%d", id, n.Version.Index)
			err = lm.askLeader(ctx, http.MethodPost, path, n.Spec, nil)
		}
		if isFinalRefusal(err, asked) {
			return err
		}
		if ctx.Err() == nil { // at the end, err only says that the time is over
			last = err
		}
		if !retry.Sleep(ctx, demoteInterval) {
			return cmp.Or(last, context.Cause(ctx))
		}
	}
	return nil
}

// isFinalRefusal reports whether the leader has refused a demotion for good. Once the demotion was requested,
// Forbidden is no refusal: the leader already treats this node as a worker.
func isFinalRefusal(err error, requested bool) bool {
	refusal, ok := errors.AsType[*identity.StatusError](err)
	if !ok || refusal.Status >= http.StatusInternalServerError {
		return false
	}
	return refusal.Status != http.StatusMisdirectedRequest && !(requested && refusal.Status == http.StatusForbidden)
}
