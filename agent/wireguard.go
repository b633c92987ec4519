package agent

import (
	"net"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file supplies the fields of the agent's Hello message that the leader needs to set up WireGuard tunnels, which
// encrypt overlay traffic between nodes.

// wireGuard returns the node's WireGuard public keys for the first message of a session. The result is never nil.
func (a *Agent) wireGuard() *cluster.WireGuard {
	if a.cfg.WireGuard == nil {
		return &cluster.WireGuard{}
	}
	return new(a.cfg.WireGuard())
}

// fromDataAddr reports whether the session leaves this machine with the data path address as its source. If it does,
// and the leader sees another source address, the node is behind NAT.
func (s *session) fromDataAddr() bool {
	if s.a.cfg.WireGuard == nil {
		return false
	}
	local, ok := s.conn.LocalAddr().(*net.TCPAddr)
	return ok && local.IP.String() == s.a.cfg.DataAddr
}
