package metrics

import "github.com/miniswarm/miniswarm/ingress"

// This file computes the Prometheus metrics of a node's WireGuard tunnels. series.go has their names and help texts.

// ofTunnel returns the reader of a series that only nodes with WireGuard tunnels have.
func ofTunnel(read func(ingress.TunnelStatus, emit)) func(*View, emit) {
	return func(v *View, emit emit) {
		if v.DataPlane != nil && v.DataPlane.Tunnel.Port != 0 {
			read(v.DataPlane.Tunnel, emit)
		}
	}
}

func tunnelUp(s ingress.TunnelStatus, emit emit) {
	up, in := 0.0, "daemon"
	if s.Err == nil {
		up = 1
	}
	if s.InKernel {
		in = "kernel"
	}
	emit(up, in)
}

func tunnelPeers(s ingress.TunnelStatus, emit emit) {
	var direct, relayed, none float64
	for _, p := range s.Peers {
		switch {
		case !p.Answers:
			none++
		case p.Relay != "":
			relayed++
		default:
			direct++
		}
	}
	emit(direct, "direct")
	emit(relayed, "relayed")
	emit(none, "none")
}

func tunnelMTU(s ingress.TunnelStatus, emit emit) {
	least := 0
	for _, p := range s.Peers {
		if least == 0 || p.MTU < least {
			least = p.MTU
		}
	}
	if least > 0 {
		emit(float64(least))
	}
}

func tunnelKeyCreated(s ingress.TunnelStatus, emit emit) { emit(float64(s.KeyCreated.Unix())) }
