package node

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/node/internal/hostaddr"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// This file handles changing IP addresses, as after a new DHCP lease. The node restarts its membership, which is the
// agent, the data plane and any manager, with the new address.

const (
	// addressInterval is how often a node checks whether its machine still has the advertised address.
	addressInterval = 500 * time.Millisecond
	// An address counts as replaced after so many checks in a row: programs that configure interfaces remove addresses
	// and add them again.
	checksUntilMove = 2
	// An address that the machine had before may belong to another network, or move between machines. It replaces the
	// lost one only after so many checks in a row, because the lost one may come back.
	checksUntilMoveToOld = 60
)

// errMoved ends a membership because the machine has another address.
var errMoved = errors.New("the address of this machine has changed, so this node is reconnecting")

// watchAddress restarts the membership at the machine's new address when the address changes while the daemon runs,
// until ctx ends. Containers and kernel state are not affected.
func (n *Node) watchAddress(ctx context.Context) {
	addrs := hostaddr.NewCache()
	defer addrs.Close()
	missing := 0
	for pacing.WaitForBeat(ctx, addressInterval) {
		moved, needed := n.addressLost(addrs.All)
		if missing++; !moved {
			missing = 0
		}
		if missing >= max(needed, checksUntilMove) {
			missing = 0
			n.moveToNewAddress(ctx)
		}
	}
}

// addressLost reports whether the machine has lost the advertised address and its interface has another one instead,
// or has lost the address that it listens on. checks is how many times in a row this must be so before the node
// moves.
func (n *Node) addressLost(addrs func() ([]netip.Addr, error)) (lost bool, checks int) {
	m := n.current()
	if m == nil || m.locked { // Unlock updates the addresses
		return false, 0
	}
	m.mu.Lock()
	state := *m.state
	m.mu.Unlock()
	host := state.Host()
	if !host.IsValid() {
		return false, 0
	}
	all, err := addrs()
	if err != nil {
		return false, 0
	}
	if slices.Contains(all, host) {
		n.mu.Lock()
		n.addrsBefore = all
		n.mu.Unlock()
		if state.LostListenAddr(all).IsValid() {
			if state.Interface == "" { // the machine has just got the advertised address
				return true, checksUntilMove
			}
			return true, checksUntilMoveToOld
		}
		if state.Interface == "" {
			m.saveInterface(host)
			m.agent.Redescribe() // the address is not a router's after all
		}
		return false, 0
	}
	if state.Interface == "" { // the machine never had the address: it is a router's
		return false, 0
	}
	n.mu.Lock()
	before := n.addrsBefore
	n.mu.Unlock()
	_, isNew, err := hostaddr.Replacement(state.Interface, host, before)
	if !isNew {
		return err == nil, checksUntilMoveToOld
	}
	return err == nil, checksUntilMove
}

// saveInterface saves which interface has got the advertised address. From then on this node follows its addresses.
func (m *membership) saveInterface(host netip.Addr) {
	name := hostaddr.InterfaceWith(host)
	if name == "" {
		return // the address is gone again
	}
	if err := m.updateState(func(s *statedir.State) { s.Interface = name }); err != nil {
		m.logger.Warn("cannot save the advertised address's interface", "addr", host, "interface", name, "err", err,
			"effect", "if this interface gets another address, this node may not switch to it automatically",
			"todo", "check that the state directory has space and is writable")
	}
}

// moveToNewAddress restarts the membership with the addresses that the machine has now.
func (n *Node) moveToNewAddress(ctx context.Context) {
	n.changing.Lock()
	defer n.changing.Unlock()
	if lost, _ := n.addressLost(hostaddr.All); ctx.Err() != nil || !lost {
		return
	}
	n.endMembership(errMoved)
	n.resumeLocked()
}
