package wireguard

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// Key rotation has three steps: a node generates its next key, the leader distributes the public key to all nodes, and
// the node switches to it. Nodes switch one at a time ("take turns"), in the order of their ids.

const (
	keyLifetime = 12 * time.Hour
	// A node uses its next key keyNotice after the leader has distributed it, plus a random part of keySpread.
	keyNotice = 2 * time.Second
	keySpread = 4 * time.Second
	// Two nodes that change their keys at the same moment lose their tunnel, and WireGuard repeats a handshake only after
	// five seconds. So nodes take turns, turnPause apart. A node waits for its turn for about turnLimit at most.
	turnPause = 500 * time.Millisecond
	turnLimit = time.Minute
	// announceDelay is how long a node uses its new key before it tells the leader. Peers learn of the change from its
	// handshake. If the leader were quicker, they would begin a handshake too, and handshakes that cross both fail.
	announceDelay = time.Second
)

// state is what a node keeps on disk, so that its tunnels work after a restart without a leader.
type state struct {
	// Key and Next are private keys. Next is zero outside a rotation.
	Key, Next  wgtypes.Key
	Generation uint32
	Created    time.Time
	// Rotation is the last request for new keys that the node has followed; nil until the leader has distributed Key.
	Rotation *string
	// Endpoints has the endpoints at which peers behind NAT or with public addresses last responded, by node id.
	Endpoints map[string]netip.AddrPort

	switchAt time.Time
	waited   time.Time // when another node last had its turn
	// inherited is set while Key is the one loaded from disk. ignored is set while peers do not respond.
	inherited, ignored bool
}

// loadState returns the zero state if the file is missing or damaged. The node then makes a new key.
func loadState(path string) state {
	var s state
	if safefile.ReadJSON(path, &s) != nil {
		return state{}
	}
	s.inherited = s.Key != wgtypes.Key{}
	return s
}

func (s *state) save(path string) error {
	if path == "" {
		return nil
	}
	text, err := json.Marshal(s)
	if err == nil {
		err = safefile.Write(path, append(text, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("save the WireGuard key: %w", err)
	}
	return nil
}

// public returns the public key of a private one, "" for none.
func public(private wgtypes.Key) string {
	if private == (wgtypes.Key{}) {
		return ""
	}
	return private.PublicKey().String()
}

// waitsForTurn reports whether the use of the next key must wait for a living node with a lower id.
func (s *state) waitsForTurn(now time.Time, id string, others []plan.Node) bool {
	if s.switchAt.IsZero() || now.Sub(s.switchAt) >= turnLimit {
		return false
	}
	if slices.ContainsFunc(others, func(n plan.Node) bool {
		return n.ID < id && n.Alive && n.WireGuard != nil && n.WireGuard.Next != ""
	}) {
		s.waited = now
	}
	return now.Sub(s.waited) < turnPause
}

// rotate makes the first key, or takes the next step of a rotation. spread has this node's public keys as the leader
// has distributed them to all nodes, and may be nil. Without a leader the key stays.
func (s *state) rotate(now time.Time, spread *cluster.WireGuard) (changed bool, err error) {
	var none wgtypes.Key
	switch {
	case s.Key == none:
		s.Key, err = wgtypes.GeneratePrivateKey()
		s.Created = now
	case spread == nil, s.Rotation == nil && spread.Key != public(s.Key):
		return false, nil
	case s.Rotation == nil:
		s.Rotation = new(spread.Rotation)
	case s.Next == none:
		// Peers drop handshakes that are older than the last one of their key, and the clock may have gone back during
		// a boot. Behind NAT the peers' own handshakes do not arrive either.
		due := *s.Rotation != spread.Rotation || now.Sub(s.Created).Abs() >= keyLifetime || s.inherited && s.ignored
		if !due || spread.Key != public(s.Key) {
			return false, nil
		}
		s.Next, err = wgtypes.GeneratePrivateKey()
		s.Rotation = new(spread.Rotation)
	case spread.Next != public(s.Next), now.Before(s.switchAt):
		return false, nil
	case s.switchAt.IsZero():
		s.switchAt = now.Add(keyNotice + rand.N(keySpread))
		return false, nil
	default:
		s.Key, s.Next, s.Created, s.switchAt = s.Next, none, now, time.Time{}
		s.Generation++
		s.inherited = false
	}
	return err == nil, err
}
