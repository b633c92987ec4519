package wireguard

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

func TestKeyOfFormerProcessIsReplacedIfPeersIgnoreIt(t *testing.T) {
	now, file := time.Unix(1000, 0), filepath.Join(t.TempDir(), "wireguard.key")
	former := state{Rotation: new("")}
	if _, err := former.rotate(now, nil); err != nil || former.save(file) != nil {
		t.Fatal("cannot make a key:", err)
	}
	silent, responding := &peer{alive: true, path: path{misses: 2 * endpointRounds}}, &peer{alive: true}
	for _, c := range []struct {
		name    string
		state   state
		peers   map[string]*peer
		rotates bool
	}{
		{"nobody answers", loadState(file), map[string]*peer{"a": silent, "dead": {}}, true},
		{"the relay does not answer", loadState(file), map[string]*peer{"relay": silent, "a": responding}, true},
		{"one peer does not answer", loadState(file), map[string]*peer{"a": silent, "b": responding}, false},
		{"no peers", loadState(file), nil, false},
		{"a key of this process", former, map[string]*peer{"a": silent}, false},
	} {
		tunnel := Tunnel{state: c.state, peers: c.peers, relay: "relay"}
		tunnel.self.WireGuard = &cluster.WireGuard{Key: public(former.Key)}
		if tunnel.rotate(now); (public(tunnel.state.Next) != "") != c.rotates {
			t.Errorf("%s: want a next key: %t", c.name, c.rotates)
		}
	}
}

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
