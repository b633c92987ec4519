package simulate

import (
	"errors"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file models leader election and quorum in a World, a simulated cluster. No Raft runs: a reachable majority
// elects a leader after a fixed delay, and replication is instant. traffic.Stirred tells the simulated load that the
// cluster has changed.

// Leader returns the node of the leader, nil if there is none.
func (w *World) Leader() *cluster.Node {
	if m := w.leader(); m != nil {
		return w.Snapshot().Node(m.NodeID)
	}
	return nil
}

func (w *World) leader() *Manager {
	if i := slices.IndexFunc(w.managers, func(m Manager) bool { return m.Leader }); i >= 0 {
		return &w.managers[i]
	}
	return nil
}

func (w *World) hasLeader() bool { return len(w.managers) == 0 || w.leader() != nil }

func (w *World) reachableManagers() (n int) {
	for _, m := range w.managers {
		if !w.unreachable[m.NodeID] {
			n++
		}
	}
	return n
}

func (w *World) hasQuorum() bool { return w.reachableManagers() > len(w.managers)/2 }

// checkLeader ends the term of a leader that is unreachable or has no majority, and starts an election if one can
// succeed.
func (w *World) checkLeader() {
	w.traffic = w.traffic.Stirred(w.now) // machines or managers have changed
	for i := range w.managers {
		w.managers[i].Reachable = !w.unreachable[w.managers[i].NodeID]
	}
	if m := w.leader(); m != nil && (!m.Reachable || !w.hasQuorum()) {
		m.Leader = false
		if w.hasQuorum() {
			w.Notef("there is no leader: %s cannot be reached, so the other managers hold an election", m.Hostname)
		} else {
			w.Notef("there is no leader: %d of %d managers can be reached, and an election needs %d",
				w.reachableManagers(), len(w.managers), len(w.managers)/2+1)
		}
	}
	switch key := (timerKey{kind: election}); {
	case w.hasLeader() || !w.hasQuorum():
		w.timers.stop(key)
	case w.timers.byKey[key] == nil:
		w.timers.set(timer{timerKey: key, at: w.now.Add(w.timing.Election)})
	}
	w.replicate()
}

// elect makes the first reachable manager with the longest log the leader. In raft, chance chooses among these. The new
// leader knows only what is in the tables.
func (w *World) elect() {
	var winner *Manager
	for i := range w.managers {
		if m := &w.managers[i]; m.Reachable && (winner == nil || m.Index > winner.Index) {
			winner = m
		}
	}
	winner.Leader = true
	w.Notef("%s is elected leader", winner.Hostname)
	w.planner.Reset(w.Snapshot())
	w.duty.reset()
	w.traffic = w.player.Elected(w.traffic.Stirred(w.now))
	w.passDue = true
	w.checkLeader()
}

// replicate copies the leader's log to the managers that it reaches.
func (w *World) replicate() {
	for i := range w.managers {
		if m := &w.managers[i]; m.Reachable && w.hasLeader() {
			m.Index = w.state.Index()
		}
	}
}

// maxManagers is far more than a cluster should have. Every frame lists the managers.
const maxManagers = 99

// setMembers adds nodes to the raft group or removes them, as their roles say.
func (w *World) setMembers(nodes []*cluster.Node) error {
	for _, n := range nodes {
		i := slices.IndexFunc(w.managers, func(m Manager) bool { return m.NodeID == n.ID })
		switch manager := n.Spec.Role == swarm.NodeRoleManager; {
		case manager && i < 0:
			if len(w.managers) == maxManagers {
				return errors.New("a simulation has at most 99 managers: make the other nodes workers")
			}
			first := len(w.managers) == 0
			w.managers = append(w.managers, Manager{NodeID: n.ID, Hostname: n.Description.Hostname, Leader: first})
		case !manager && i >= 0:
			if w.managers = slices.Delete(w.managers, i, i+1); !w.hasQuorum() {
				return errors.New("cannot demote " + n.Description.Hostname + ": too few reachable managers " +
					"would remain to elect a leader; promote another node first")
			}
		}
	}
	w.checkLeader()
	return nil
}
