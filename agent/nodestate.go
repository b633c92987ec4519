package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/agent/taskdb"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// addressLimit is how long a task waits until the managers have given its node an address in a network
// (swarm-semantics.md, 9.8).
const addressLimit = 30 * time.Second

// errNoAddress has Swarm's text.
var errNoAddress = errors.New("node is missing network attachments, ip addresses may be exhausted")

// nodeState has this node's object and its networks, as the leader last sent them. It also saves them to the task
// database, so that they are known after a restart without a leader.
type nodeState struct {
	recorder *taskdb.Recorder

	mu       sync.Mutex                  // guards all fields below
	node     *cluster.Node               // nil until it is known
	networks map[string]*cluster.Network // by id
	changed  chan struct{}               // closed and replaced when node changes
}

func newNodeState(r *taskdb.Recorder) *nodeState {
	return &nodeState{recorder: r, networks: map[string]*cluster.Network{}, changed: make(chan struct{})}
}

// restore uses the state that was saved before the last restart.
func (s *nodeState) restore(c taskdb.Content) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range c.Networks {
		s.networks[n.ID] = n
	}
	s.node = c.Node
}

// update uses what the leader sent. It reports whether routes depend on the change, and whether a network was removed.
func (s *nodeState) update(a *protocol.Assignments) (routesChanged, networkRemoved bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	listed := map[string]bool{}
	for _, n := range a.Networks {
		listed[n.ID] = true
		s.networks[n.ID] = n
		s.recorder.PutNetwork(n)
	}
	remove := slices.Clone(a.RemoveNetworks)
	if a.Complete {
		for id := range s.networks {
			if !listed[id] {
				remove = append(remove, id)
			}
		}
	}
	for _, id := range remove {
		delete(s.networks, id)
		s.recorder.RemoveNetwork(id)
	}
	routesChanged = len(a.Networks)+len(remove) > 0
	if a.Node != nil {
		routesChanged = routesChanged || addressesChanged(s.node, a.Node)
		s.node = a.Node
		s.recorder.PutNode(a.Node)
		close(s.changed)
		s.changed = make(chan struct{})
	}
	return routesChanged, len(remove) > 0
}

// addressesChanged reports whether the node's addresses in the data plane have changed. old may be nil.
func addressesChanged(old, next *cluster.Node) bool {
	return old == nil || old.DataAddr != next.DataAddr || !maps.Equal(old.Attachments, next.Attachments)
}

// get returns the node and its networks. The node is nil until it is known.
func (s *nodeState) get() (node *cluster.Node, networks []*cluster.Network) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(s.networks)) {
		networks = append(networks, s.networks[id])
	}
	return s.node, networks
}

// networkIDs returns the ids of the node's networks.
func (s *nodeState) networkIDs() map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := map[string]bool{}
	for id := range s.networks {
		ids[id] = true
	}
	return ids
}

// allowed returns which special rights this node's containers may have, such as privileged mode.
func (s *nodeState) allowed() cluster.Allowance {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node == nil {
		return cluster.Allowance{}
	}
	return cluster.Allowed(s.node)
}

// waitForAddress returns the node's own address in a network. It waits until the managers have allocated one.
func (s *nodeState) waitForAddress(ctx context.Context, networkID string) (netip.Prefix, error) {
	limit := time.NewTimer(addressLimit)
	defer limit.Stop()
	for {
		s.mu.Lock()
		node, changed := s.node, s.changed
		s.mu.Unlock()
		if node != nil {
			if p, err := netip.ParsePrefix(node.Attachments[networkID]); err == nil {
				return p, nil
			}
		}
		select {
		case <-changed:
		case <-limit.C:
			return netip.Prefix{}, fmt.Errorf("%w: the managers gave this node no address in network %s within %v; "+
				"if that network is full, recreate it with a larger --subnet", errNoAddress, networkID, addressLimit)
		case <-ctx.Done():
			return netip.Prefix{}, context.Cause(ctx)
		}
	}
}
