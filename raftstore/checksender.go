package raftstore

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/transport"
)

// This file authorizes incoming Raft requests beyond the TLS check. It refuses managers that were removed, demoted or
// cloned. A member is a manager in the Raft group. The epoch rises with each recovery from a lost quorum or a backup,
// so different epochs mean that one side has missed a recovery.

// onlyManagers is the suffix of the error for a request that no manager would send.
const onlyManagers = "; this route is only for traffic between managers"

// checkSender returns the sender of a request. If the sender may not send to this member, checkSender writes an error
// response and returns ok=false. The reason appears in the sender's log, so it calls the sender "your node".
func (s *Store) checkSender(w http.ResponseWriter, r *http.Request) (m protocol.Member, ok bool) {
	refuse := func(status int, reason string) (protocol.Member, bool) {
		http.Error(w, reason, status)
		return protocol.Member{}, false
	}
	from, err := strconv.ParseUint(r.Header.Get(transport.HeaderFrom), 16, 64)
	to, terr := strconv.ParseUint(r.Header.Get(transport.HeaderTo), 16, 64)
	node := r.Header.Get(HeaderNode)
	if err != nil || terr != nil || from == 0 || node == "" {
		return refuse(http.StatusBadRequest, fmt.Sprintf(
			"the headers %s and %s must be raft ids, and %s must be a node id"+onlyManagers,
			transport.HeaderFrom, transport.HeaderTo, HeaderNode))
	}
	if slices.Contains(s.view.membership().removed, from) {
		return refuse(http.StatusGone,
			"your node was demoted or removed, or the cluster was recovered without it")
	}
	if status, reason := s.compareEpoch(r.Header.Get(transport.HeaderEpoch)); reason != "" {
		return refuse(status, reason)
	}
	if reason := s.staleSenderReason(from, node, certifiedSince(r)); reason != "" {
		return refuse(http.StatusForbidden, reason)
	}
	if to != s.self {
		return refuse(http.StatusMisdirectedRequest, fmt.Sprintf(
			"your node is behind: it does not know yet that the answering node (%s) left the managers "+
				"and joined them again; your node catches up with the leader automatically", s.cfg.NodeID))
	}
	return protocol.Member{RaftID: from, NodeID: node, Addr: r.Header.Get(transport.HeaderAddr)}, true
}

// certificateSlack is how much older than its true age a certificate may look. Certificates are valid from one hour
// before they are issued, and clocks may differ by nearly as much.
const certificateSlack = 2 * time.Hour

// certifiedSince returns the NotBefore time of the sender's certificate, or zero without one.
func certifiedSince(r *http.Request) time.Time {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return time.Time{}
	}
	return r.TLS.PeerCertificates[0].NotBefore
}

// staleSenderReason returns why a node may not send as member from, or "" if it may. since is the NotBefore time of the
// node's certificate.
//
// An unknown member is usually allowed: it may have joined, and become the leader, while this member was away. That is
// also true if the node is a worker in this member's tables, because it may have been promoted since.
//
// But a manager that was demoted or removed may still have its certificate, which can be valid for months, and could
// invent a member. Such a node is refused in these cases:
//
//   - It is a worker in tables that are up to date, because they come from a leader that is itself a known member. (If
//     the leader is unknown, this member has still to learn of other members too.)
//   - It is a worker, and its certificate is older than that information. A promotion would have brought a new one.
//   - It does not exist, and its certificate is older than the last change of the cluster object, which notes removals.
//     The certificate can outlive that note if --cert-expiry was longer before.
func (s *Store) staleSenderReason(from uint64, node string, since time.Time) string {
	if m, ok := s.view.membership().member(from); ok {
		if m.NodeID != node {
			return fmt.Sprintf("your node (%s) runs on the data of manager %s, such as a copy of its state directory; "+
				"run 'miniswarm leave --force' on your node and join again", node, m.NodeID)
		}
		return ""
	}
	snap, age, known := s.Stale()
	_, leaderKnown := s.view.membership().member(s.Leadership().LeaderID)
	upToDate := leaderKnown && known && age < s.cfg.Tick*time.Duration(s.cfg.ElectionTicks)
	certifiedBefore := func(at time.Time) bool {
		// A time in the future comes from a wrong clock and proves nothing.
		return !since.IsZero() && at.Before(s.cfg.Now()) && since.Add(certificateSlack).Before(at)
	}
	switch n := snap.Node(node); {
	case n == nil:
		if c := snap.Cluster(); c != nil && certifiedBefore(c.UpdatedAt) {
			return "your node (" + node + ") was removed from the cluster; " +
				"run 'miniswarm leave --force' on your node, then join again"
		}
	case n.Role == swarm.NodeRoleWorker:
		if upToDate || certifiedBefore(n.UpdatedAt) {
			return "your node (" + node + ") has probably missed its demotion, " +
				"and becomes a worker automatically once it reaches the leader; " +
				"to keep it a manager, run 'miniswarm node promote " + node + "' on a manager"
		}
	}
	return ""
}

// compareEpoch returns why a sender with that epoch is refused: either its cluster or this member's was recovered
// since; see [cluster.NextEpoch].
func (s *Store) compareEpoch(header string) (status int, reason string) {
	own, known := s.Epoch()
	if header == "" || !known {
		return 0, ""
	}
	epoch, err := strconv.ParseUint(header, 16, 64)
	switch {
	case err != nil:
		return http.StatusBadRequest, "the header " + transport.HeaderEpoch + " must be a hex number" + onlyManagers
	case epoch < own:
		return http.StatusGone, fmt.Sprintf("the cluster was recovered without this manager at %s",
			cluster.EpochTime(own).Format(time.RFC3339))
	case epoch > own:
		return http.StatusConflict, fmt.Sprintf(
			"your node is up to date, but node %s has missed the cluster's recovery at %s; "+
				"on node %[1]s, run 'miniswarm rejoin' with your node's address",
			s.cfg.NodeID, cluster.EpochTime(epoch).Format(time.RFC3339))
	}
	return 0, ""
}
