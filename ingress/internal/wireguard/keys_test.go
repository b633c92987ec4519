package wireguard

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

func TestNodesChangeKeysInTurns(t *testing.T) {
	s := state{switchAt: time.Unix(1000, 0)}
	rotating := &cluster.WireGuard{Key: "old", Next: "new"}
	for _, step := range []struct {
		name  string
		after time.Duration
		other plan.Node
		waits bool
	}{
		{"a higher id", 0, plan.Node{ID: "c", Alive: true, WireGuard: rotating}, false},
		{"a dead node", 0, plan.Node{ID: "a", WireGuard: rotating}, false},
		{"a lower id", 0, plan.Node{ID: "a", Alive: true, WireGuard: rotating}, true},
		{"just after its turn", turnPause / 2, plan.Node{ID: "a", Alive: true}, true},
		{"after the pause", turnPause, plan.Node{ID: "a", Alive: true}, false},
		{"a turn that does not end", turnLimit, plan.Node{ID: "a", Alive: true, WireGuard: rotating}, false},
	} {
		if got := s.waitsForTurn(s.switchAt.Add(step.after), "b", []plan.Node{step.other}); got != step.waits {
			t.Errorf("%s: the node waits: %v, want %v", step.name, got, step.waits)
		}
	}
}
