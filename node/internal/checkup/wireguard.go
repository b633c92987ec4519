package checkup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

const (
	checkWireGuard = "wireguard"
	// maxListed limits the nodes that one finding names.
	maxListed = 10
	// handshakeLimit allows for two lost handshakes, which WireGuard repeats after five seconds.
	handshakeLimit = 15 * time.Second
)

// NewTunnels waits for the tunnels of a node that has just joined, and reports those that do not work.
func NewTunnels(ctx context.Context, mesh *ingress.Mesh) []problems.Finding {
	ctx, cancel := context.WithTimeout(ctx, handshakeLimit)
	defer cancel()
	waits := func(p ingress.TunnelPeer) bool { return !p.Answers }
	for {
		s := mesh.Stats()
		peers := slices.Collect(maps.Values(s.Tunnel.Peers))
		if s.Tunnel.Port == 0 || len(s.Gateways) == 0 || len(peers) > 0 && !slices.ContainsFunc(peers, waits) {
			return nil
		}
		if !retry.Sleep(ctx, 50*time.Millisecond) {
			return append(wireGuard(s.Tunnel, time.Now()), plainText(s)...)
		}
	}
}

// plainText fails while an upgraded node has not switched to WireGuard.
func plainText(s ingress.Stats) []problems.Finding {
	if len(s.Unencrypted) == 0 {
		return nil
	}
	return []problems.Finding{problems.Fail(checkWireGuard,
		"Upgrade miniswarm on all nodes, and open the data path port plus one (by default 4790/udp) between them. "+
			"They then switch to WireGuard by themselves; see docs/encryption.md.",
		"container traffic with %s crosses a public network in plain text", listSome(s.Unencrypted))}
}

// wireGuard reports how the node's tunnels reach each peer. It reports nothing on a node without tunnels.
func wireGuard(s ingress.TunnelStatus, now time.Time) []problems.Finding {
	if s.Port == 0 {
		return nil
	}
	if s.Err != nil {
		return []problems.Finding{problems.Fail(checkWireGuard,
			"Fix the cause named above; see docs/encryption.md. The daemon retries automatically.",
			"encrypted traffic and nodes behind NAT are cut off: %v", s.Err)}
	}
	age := now.Sub(s.KeyCreated).Round(time.Second)
	out := []problems.Finding{problems.Pass(checkWireGuard, "runs in the kernel on %d/udp; the key is %s old", s.Port,
		age)}
	if !s.InKernel {
		out[0] = problems.Note(checkWireGuard, "runs in the daemon on %d/udp, because the kernel lacks the module: "+
			"WireGuard traffic pauses while the daemon restarts; the key is %s old", s.Port, age)
	}
	var reached, silent []string
	for _, id := range slices.Sorted(maps.Keys(s.Peers)) {
		p := s.Peers[id]
		way := fmt.Sprintf("%s at %v", id, p.Endpoint)
		if p.Relay != "" {
			way = id + " through " + p.Relay
		}
		if p.Answers {
			reached = append(reached, fmt.Sprintf("%s (MTU %d)", way, p.MTU))
		} else if p.Silent {
			silent = append(silent, way)
		}
	}
	if len(reached) > 0 {
		out = append(out, problems.Pass(checkWireGuard, "reaches %s", listSome(reached)))
	}
	if len(silent) > 0 {
		out = append(out, problems.Warn(checkWireGuard,
			fmt.Sprintf("If these nodes are up, open %d/udp between the nodes. "+
				"A manager behind a router needs the port forwarded.", s.Port),
			"no response from %s", listSome(silent)))
	}
	return out
}

func listSome(all []string) string { return humanize.FirstFew(all, maxListed) }
