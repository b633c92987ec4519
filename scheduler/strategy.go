package scheduler

import (
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file defines the built-in strategies, the placement strategies from which a cluster can choose.

// Strategy is a placement strategy. It says how the nodes that pass all filters are ranked.
type Strategy string

const (
	// Spread prefers the node with the fewest tasks of the service, as Swarm does. It is the default.
	Spread Strategy = "spread"
	// Even ranks as Spread does, but anew for each task of a group, where Swarm's rule can leave the nodes [Uneven].
	Even Strategy = "even"
	// Pack prefers the node with the largest reserved share, so that other nodes stay free. Tasks that reserve neither
	// CPUs nor memory are still spread: they never fill a node, so one node would get them all.
	Pack Strategy = "pack"
)

// LabelStrategy is the label of the cluster's spec that names the strategy. Docker's API has no field for it.
const LabelStrategy = "miniswarm.strategy"

// ParseStrategy returns the strategy with that name, Spread for "".
func ParseStrategy(name string) (Strategy, error) {
	return Strategy(settings.Strategy.Text(map[string]string{LabelStrategy: name})),
		settings.Strategy.Validate(strings.TrimSpace(name))
}

// StrategyOf returns the strategy of a cluster, which may be nil.
func StrategyOf(c *cluster.Cluster) Strategy {
	if c == nil {
		return Spread
	}
	return Strategy(settings.Strategy.Text(c.Spec.Labels))
}

// Packs reports whether the strategy packs tasks like t.
func (s Strategy) Packs(t *cluster.Task) bool {
	r := reservations(t)
	if s != Pack || r == nil {
		return false
	}
	return r.NanoCPUs > 0 || r.MemoryBytes > 0
}

// SetCluster observes the cluster's settings. c may be nil.
func (a *Accounts) SetCluster(c *cluster.Cluster) { a.strategy = StrategyOf(c) }

// wholeShare is the reserved share of a full node. Shares are integers, so that ties are the same on every machine.
const wholeShare = 1_000_000

// reservedShare returns the reserved share of the node's CPUs or of its memory, whichever is larger.
func (nd *node) reservedShare() int32 {
	share := func(used, total int64) int32 {
		if total <= 0 {
			return 0
		}
		return int32(float64(min(used, total)) * wholeShare / float64(total))
	}
	return max(share(nd.usedCPU, nd.cpu), share(nd.usedMem, nd.mem))
}

func percent(share int32) float64 { return float64(share) / (wholeShare / 100) }

// startPacking ranks, for the strategy Pack, all eligible nodes with room in one leaf of the preference tree (tree.go).
// No index has this order, so the cost grows with the number of nodes.
func (s *ranker) startPacking() {
	s.withService, s.failing = nil, nil
	walk := cursor{leaf: s.leaf}
	for nd := walk.next(); nd != nil; nd = walk.next() {
		service := s.p.service.count(nd.num)
		if room, first := s.p.capacity(nd, service); room == 0 {
			s.p.examined++
			s.p.rejected[first]++
			continue
		}
		s.sorted = append(s.sorted, candidate{
			node: nd, failures: s.p.failing[nd.num], service: service, total: nd.active,
			pack: true, reserved: nd.reservedShare(),
		})
	}
	s.sorted.init()
}
