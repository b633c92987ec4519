package volumetransfer

import (
	"context"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// A node stays active until its volumes have left, but must get no others meanwhile. Only the command knows whether
// the drain goes on, so its requests renew a lease in the leader's memory. Nothing needs undoing if it is killed.

// drainLease covers the pause between two requests of the command.
const drainLease = 5 * time.Second

// drainNotice lets drains that start together see each other. A small volume would stop its replicas at once.
const drainNotice = time.Second

// drain is the lease of one node.
type drain struct {
	// renewed is zero while the moves are being planned, which can take long.
	renewed time.Time
	moves   []api.TransferPlan
	// version is that of the node at the last request for moves.
	version uint64
}

func (d drain) goesOn(n *cluster.Node, now time.Time) bool {
	isFinished := len(d.moves) == 0 && n.Version.Index != d.version // updating the node is the command's last step
	return d.renewed.IsZero() || !isFinished && now.Sub(d.renewed) < drainLease
}

// beginDrain marks a node. The caller passes the result of its request to the returned function.
func (c *Coordinator) beginDrain(ctx context.Context, n *cluster.Node) (planned func(api.TransferPlans, error)) {
	isNew := !slices.Contains(c.draining(c.cfg.Store.Snapshot()), n.ID)
	c.mu.Lock()
	c.drains[n.ID] = drain{}
	c.mu.Unlock()
	if isNew {
		retry.Sleep(ctx, drainNotice)
	}
	return func(response api.TransferPlans, err error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.drains[n.ID] = drain{renewed: c.cfg.Now(), moves: response.Plans, version: n.Version.Index}
		if err != nil {
			delete(c.drains, n.ID)
		}
	}
}

// renewDrains notes that a command still follows a transfer.
func (c *Coordinator) renewDrains(transfer string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for node, d := range c.drains {
		if slices.ContainsFunc(d.moves, func(p api.TransferPlan) bool { return p.ID == transfer }) {
			d.renewed = c.cfg.Now()
			c.drains[node] = d
		}
	}
}

// draining returns the ids of the nodes that are being drained.
func (c *Coordinator) draining(snap *cluster.Snapshot) (nodes []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, d := range c.drains {
		if n := snap.Node(id); n != nil && d.goesOn(n, c.cfg.Now()) {
			nodes = append(nodes, id)
		}
	}
	return nodes
}

// turnAway ends the moves to a node that is being drained. The drain waits for a failover, and for a move that has
// already stopped replicas, and then moves that data on.
func (p *preflight) turnAway(node string) {
	for _, g := range groups(p.snap) {
		switch {
		case g.To != node, g.Kind == cluster.TransferCopy:
		case g.Hold, g.Kind == cluster.TransferRestore:
			p.joinUnderway(g.volumes[0], g.Kind, node)
		default:
			for _, name := range g.names() {
				abandonVolume(p.edit(name), p.name(node)+" is being drained", p.now)
			}
			p.notef("The drain cancels the move of %s to %s.", volumesText(g.names()), p.name(node))
		}
	}
}
