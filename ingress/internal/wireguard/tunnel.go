package wireguard

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netns"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// Config has the settings of a [Tunnel].
type Config struct {
	// StateDir keeps the private key, and RunDir the namespace, for the next process. Both may be empty.
	StateDir, RunDir string
	// InDaemon uses wireguard-go even if the kernel has WireGuard.
	InDaemon bool
	Logger   *slog.Logger
}

// Tunnel is a node's end of the tunnels to all its peers. Only Status and Changed are safe for concurrent use. The
// other methods must be called in the machine's network namespace.
type Tunnel struct {
	cfg                      Config
	statePath, namespacePath string
	status                   atomic.Pointer[Status]
	changed                  chan struct{}

	// These are the arguments of Apply. port is 0 while the tunnel is not in use.
	self  plan.Node
	nodes []plan.Node
	port  uint16

	numbers map[string]number // of all nodes, by id
	peers   map[string]*peer  // by node id
	relay   string            // node id

	state   state
	unsaved bool
	ns      *namespace
	link
	synced  time.Time
	err     error // of the last sync
	removed bool  // nothing is left on the machine

	announceAt time.Time // when the leader is told of a changed key; zero afterwards
}

// New returns a tunnel that is not in use. It changes nothing.
func New(c Config) *Tunnel {
	t := &Tunnel{cfg: c, changed: make(chan struct{}, 1)}
	if c.StateDir != "" {
		t.statePath = filepath.Join(c.StateDir, "wireguard.key")
	}
	if c.RunDir != "" {
		t.namespacePath = filepath.Join(c.RunDir, "wireguard.netns")
	}
	t.state = loadState(t.statePath)
	t.publish()
	return t
}

// Apply makes tunnels to the nodes that have keys, and ends all others.
func (t *Tunnel) Apply(now time.Time, self plan.Node, nodes []plan.Node, port uint16) error {
	same := func(a, b plan.Node) bool {
		return a.ID == b.ID && a.Underlay == b.Underlay && a.Alive == b.Alive && a.WireGuard.Equal(b.WireGuard)
	}
	if port != t.port {
		t.link.close()
	} else if same(self, t.self) && slices.EqualFunc(nodes, t.nodes, same) {
		return t.err
	}
	t.self, t.nodes, t.port, t.removed = self, slices.Clone(nodes), port, false
	t.setPeers()
	t.rotate(now)
	return t.sync(now)
}

// Tick rotates keys, pings peers and repairs the device. Call it several times a second while the tunnel is in use.
// reached reports whether the result of [Tunnel.Reached] or [Tunnel.Worked] may have changed.
func (t *Tunnel) Tick(now time.Time) (reached bool, err error) {
	if !t.announceAt.IsZero() && now.After(t.announceAt) {
		t.announceAt = time.Time{}
		t.publish()
	}
	changed, age := t.rotate(now), now.Sub(t.synced)
	if t.pinger != nil {
		changed = t.collect(now) || changed
	}
	if changed || age >= pingInterval || t.err != nil && age >= pingTimeout {
		_ = t.sync(now) // the error is in t.err
		reached = t.rememberEndpoints()
	}
	// A handshake fails while the peer does not know this node's key, and is repeated only after five seconds.
	if t.pinger != nil && t.self.WireGuard != nil && t.self.WireGuard.Key != "" {
		t.ping(now)
	}
	if t.unsaved && t.synced.Equal(now) {
		// With a full disk the tunnels work all the same. After a restart they need a leader.
		err = t.state.save(t.statePath)
		t.unsaved = err != nil
	}
	return reached, errors.Join(t.err, err)
}

func (t *Tunnel) rotate(now time.Time) (changed bool) {
	if t.state.waitsForTurn(now, t.self.ID, t.nodes) {
		return false
	}
	generation := t.state.Generation
	t.state.ignored = t.state.inherited && ignored(t.peers, t.relay)
	changed, err := t.state.rotate(now, t.self.WireGuard)
	if t.state.Generation != generation {
		t.announceAt = now.Add(announceDelay)
	}
	if err != nil {
		t.cfg.Logger.Error("cannot create a WireGuard key", "err", err,
			"todo", "if this repeats, run 'miniswarm doctor' on this node")
	}
	if changed {
		t.unsaved = t.state.save(t.statePath) != nil // Tick tries again, and reports the error
	}
	return changed
}

// collect reads the responses to pings. It reports whether the device may need a change.
func (t *Tunnel) collect(now time.Time) (changed bool) {
	responses := t.pinger.responses()
	for _, p := range t.peers {
		p.largest = max(p.largest, responses[p.number.ping()])
		answered, mtu := p.answers(), p.mtu
		if p.finish(now) {
			p.setLimit(routeLimit(p.endpoint))
			changed = changed || p.answers() != answered || p.mtu != mtu || p.try.IsValid() || p.misses == silentAfter
		}
		changed = changed || p.alive && p.next != wgtypes.Key{}
	}
	return changed
}

func (t *Tunnel) ping(now time.Time) {
	for _, p := range t.peers {
		if p.sent.IsZero() && !now.Before(p.due) {
			for _, size := range p.begin(now) {
				t.pinger.send(p.number.ping(), size)
			}
		}
	}
}

func (t *Tunnel) rememberEndpoints() (changed bool) {
	if t.state.Endpoints == nil {
		t.state.Endpoints = map[string]netip.AddrPort{}
	}
	for id, p := range t.peers {
		needsTunnel := p.indirect || p.exposed || id == t.relay
		if needsTunnel && p.responds && t.state.Endpoints[id] != p.endpoint {
			t.state.Endpoints[id], t.unsaved, changed = p.endpoint, true, true
		}
	}
	if changed {
		t.publish()
	}
	return changed
}

// sync makes the machine match the keys and peers.
func (t *Tunnel) sync(now time.Time) (err error) {
	if t.ns == nil {
		t.ns, err = openNamespace(t.namespacePath)
	}
	if err == nil {
		if err = t.configure(); err != nil {
			t.link.close()
			err = fmt.Errorf("set up WireGuard: %w", err)
		}
	}
	t.synced, t.err = now, err
	t.publish()
	return err
}

// Namespace returns the namespace for the sockets of VXLAN devices. It is not open while the tunnel is not in use.
func (t *Tunnel) Namespace() netns.NsHandle {
	if t.ns == nil {
		return netns.None()
	}
	return t.ns.fd
}

// Addr returns the destination of VXLAN packets for a node of the last Apply. They are dropped while it has no key.
func (t *Tunnel) Addr(nodeID string) netip.Addr { return t.numbers[nodeID].destination() }

// Reached reports whether a node is [Indirect], and the tunnel to it, or to the relay, has ever worked.
func (t *Tunnel) Reached(nodeID string) bool {
	p := t.peers[nodeID]
	return p != nil && p.indirect && (t.Worked(nodeID) || t.Worked(t.relay))
}

// Worked reports whether the tunnel to a node that needs one has ever worked, also in a former process.
func (t *Tunnel) Worked(nodeID string) bool { return t.state.Endpoints[nodeID].IsValid() }

// Close leaves the namespace and the key for the next process. The kernel's WireGuard continues to work.
func (t *Tunnel) Close() {
	t.link.close()
	if t.ns != nil {
		t.ns.close()
	}
	t.ns, t.port, t.peers, t.err = nil, 0, nil, nil
}

// Remove removes the device, the namespace and the key, also those of a former process. Apply may be called again.
func (t *Tunnel) Remove() error {
	if t.removed {
		return nil
	}
	t.Close()
	t.state, t.unsaved, t.announceAt = state{}, false, time.Time{}
	t.publish()
	err := errors.Join(removeNamespace(t.namespacePath), removeFile(t.statePath))
	t.removed = err == nil
	return err
}
