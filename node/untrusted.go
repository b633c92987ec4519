package node

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/manager/identity"
)

// untrustedDelay is how long managers must refuse this node's certificate before the node reports it. While the root
// CA rotates, one of them may lag behind for a moment.
const untrustedDelay = 3 * time.Second

// The most likely reason why managers refuse this node's certificate, and what to do. The containers stay until a
// person has decided: the responses may come from machines that are not the cluster's.
const (
	textUntrusted = "the managers do not trust this node's certificate: most likely this node was removed while the " +
		"root CA was changed, or these managers belong to another cluster"
	hintUntrusted = "run 'miniswarm node ls' on a manager; if this node is missing there, run 'miniswarm leave --force' " +
		"here and then 'miniswarm join' with a new token ('miniswarm token worker' on a manager)"
	// doctorHintUntrusted is hintUntrusted worded for a finding of doctor.
	doctorHintUntrusted = "1. Run 'miniswarm node ls' on a manager. " +
		"2. If this node is missing there, run 'miniswarm leave --force' here. " +
		"3. Then run 'miniswarm join' here with a new token ('miniswarm token worker' on a manager). " +
		"4. If this node is listed, do not leave yet: run 'miniswarm doctor' on the manager that refuses it, " +
		"which may belong to another cluster or lack the new root CA."
)

// onNoSession handles the errors of all known managers, by address, after none of them has given this node a session.
func (m *membership) onNoSession(errs map[string]error) {
	errs = maps.Clone(errs)
	delete(errs, m.state.AdvertiseAddr) // a manager on this machine trusts the same roots as this node
	if !identity.Untrusted(slices.Collect(maps.Values(errs))...) {
		return
	}
	now := time.Now()
	m.mu.Lock()
	if m.untrustedSince.IsZero() {
		m.untrustedSince = now
	}
	report := !m.untrusted && now.Sub(m.untrustedSince) >= untrustedDelay
	m.untrusted = m.untrusted || report
	m.mu.Unlock()
	if report {
		m.logger.Error("managers refuse this node's certificate", "node", m.nodeID, "reason", textUntrusted,
			"todo", hintUntrusted)
	}
}

// untrustedReason returns why managers refuse this node's certificate, "" while none does.
func (m *membership) untrustedReason() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.untrusted {
		return ""
	}
	return textUntrusted
}

// explainUntrusted adds the most likely reason to err if a manager refuses this node's certificate.
func explainUntrusted(err error) error {
	if !identity.Untrusted(err) {
		return err
	}
	return fmt.Errorf("%w; %s; %s", err, textUntrusted, hintUntrusted)
}
