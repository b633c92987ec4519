package orchestrator

import (
	"cmp"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Rebalancing moves running replicas to even out the nodes (rebalance.go). This file debounces its automatic form: it
// runs only after the nodes have not changed for a while, the quiet time, so that a flapping node causes no moves.

// RebalanceAfter returns the quiet time of automatic rebalancing that the cluster's labels set, 0 if it is off.
func RebalanceAfter(labels map[string]string) (time.Duration, error) {
	after, mode := settings.RebalanceAfter, settings.Rebalance
	err := cmp.Or(after.Validate(labels[after.Label]), mode.Validate(labels[mode.Label]))
	if err != nil || mode.Text(labels) != "auto" {
		return 0, err
	}
	return after.Duration(labels), nil
}

// AutoRebalancer decides when a cluster rebalances by itself: once, when no node has changed for the quiet time. To its
// zero value all nodes are new, so a new leader waits for the whole quiet time.
type AutoRebalancer struct {
	nodes map[string]*cluster.Node
	// seen is the log index of the last change of nodes that was looked at.
	seen uint64
	// changed is when a node last changed. since is when the present quiet time began, zero if nothing is left to do.
	changed, since time.Time
	// began is when the first moves since that change were due.
	began time.Time
}

// Due returns the moves that are due at the time now. The caller calls it regularly and commits the moves. It cannot
// see a change that was undone since the last call, so a caller that learns of a [NodeChanged] takes a new rebalancer.
func (a *AutoRebalancer) Due(snap *cluster.Snapshot, now time.Time) []Move {
	var quiet time.Duration
	if c := snap.Cluster(); c != nil {
		quiet, _ = RebalanceAfter(c.Spec.Labels) // the API refuses invalid values
	}
	if quiet == 0 {
		*a = AutoRebalancer{}
		return nil
	}
	if a.nodesChanged(snap) {
		a.changed, a.since, a.began = now, now, noTime
	}
	if a.since.IsZero() || now.Sub(a.since) < quiet {
		return nil
	}
	a.since = noTime
	var services []*cluster.Service
	for s := range snap.Services() {
		if !a.moveHasFailed(snap, s) {
			services = append(services, s)
		}
	}
	if len(services) == 0 {
		return nil
	}
	r := Rebalance(snap, now, services)
	again := len(r.Moves) > 0 // the commit may fail
	if again && a.began.IsZero() {
		a.began = now
	}
	for _, s := range r.Skipped {
		again = again || s.Busy
	}
	if again {
		a.since = now
	}
	return r.Moves
}

// Next returns when the quiet time ends that the last call of Due has seen, zero if nothing is left to do.
func (a *AutoRebalancer) Next(snap *cluster.Snapshot) time.Time {
	if a.since.IsZero() {
		return noTime
	}
	quiet, _ := RebalanceAfter(snap.Cluster().Spec.Labels)
	return a.since.Add(quiet)
}

// nodesChanged reports whether anything that the scheduler looks at has changed in a node since the last call.
func (a *AutoRebalancer) nodesChanged(snap *cluster.Snapshot) bool {
	if a.nodes != nil && a.seen == snap.Modified(cluster.KindNode) {
		return false
	}
	nodes := make(map[string]*cluster.Node, len(a.nodes))
	changed := snap.Len(cluster.KindNode) != len(a.nodes)
	for n := range snap.Nodes() {
		nodes[n.ID] = n
		if old := a.nodes[n.ID]; !changed && old != n {
			changed = old == nil || NodeChanged(old, n)
		}
	}
	a.nodes, a.seen = nodes, snap.Modified(cluster.KindNode)
	return changed
}

// NodeChanged reports whether the change of a node begins the quiet time of automatic rebalancing again.
func NodeChanged(was, is *cluster.Node) bool {
	return changesOf(withoutVolumes(was), withoutVolumes(is))&^nodeAttachments != 0
}

// withoutVolumes returns a node without its report of volumes. A volume that appears or grows makes no move useful.
func withoutVolumes(n *cluster.Node) *cluster.Node {
	c := *n
	c.Description = cluster.WithVolumes(c.Description, nil)
	return &c
}

// moveHasFailed reports whether a move of the service has failed since the last change of nodes. The history may have
// only the restarts of a moved task, so every failure since the first move counts.
func (a *AutoRebalancer) moveHasFailed(snap *cluster.Snapshot, s *cluster.Service) bool {
	for t := range snap.TasksOfService(s.ID) {
		mayFollowMove := hasFailed(t) && !a.began.IsZero() && t.UpdatedAt.After(a.began)
		if mayFollowMove || moveFailed(t) && t.UpdatedAt.After(a.changed) {
			return true
		}
	}
	return false
}

// moveFailed reports whether the move of t was canceled, or t was created by a move and has failed.
func moveFailed(t *cluster.Task) bool {
	if t.Labels[cluster.LabelMoveError] != "" && t.Wanted() {
		return true
	}
	return moved(t) && hasFailed(t)
}
