package node

import "time"

// A cloned machine has the same node id as its original, and the leader refuses a session (the agent's connection) to
// the one that connects second. This file records that refusal, so that 'miniswarm doctor' and /info can show it.

// onRefused saves why the leader refuses a session with this node: another machine has the same node id and is in
// session.
func (m *membership) onRefused(why string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refused = why
}

// refusedReason returns why the leader refuses a session with this node, "" if it does not.
func (m *membership) refusedReason() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.refused
}

// IsDuplicate reports whether the leader refuses this machine because another one has its node ID.
func (n *Node) IsDuplicate() bool {
	m := n.current()
	return m != nil && m.refusedReason() != ""
}

// onSession deletes the reasons that onRefused and onNoSession have saved.
func (m *membership) onSession() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refused, m.untrustedSince, m.untrusted = "", time.Time{}, false
}
