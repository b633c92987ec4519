package sim

import (
	"context"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/stream/handshakequeue"
	"github.com/miniswarm/miniswarm/internal/testkit/need"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
	"github.com/miniswarm/miniswarm/manager/identity"
)

func TestOverload(t *testing.T) {
	need.Time(t)
	for name, overload := range map[string]func(*world, *rand.Rand){
		"slow store":    (*world).slowStore,
		"busy leader":   (*world).busyLeader,
		"mass silence":  (*world).massSilence,
		"mass arrival":  (*world).massArrival,
		"handshakes":    (*world).manyHandshakes,
		"large cluster": (*world).largeCluster,
	} {
		for _, seed := range testseed.Range(t, max(1, ordinarySeeds()/40)) {
			t.Run(fmt.Sprint(name, "/", seed+1), func(t *testing.T) {
				t.Parallel()
				if r := run(t, options{seed: seed + 1, overload: overload}); len(r.violations) > 0 {
					t.Errorf("%s\n\n%s", r.trace, strings.Join(r.violations, "\n"))
				}
			})
		}
	}
}

// playOverload plays an overload, in which no node may be marked Down.
func (w *world) playOverload(overload func(*world, *rand.Rand)) {
	r := w.random(2)
	time.Sleep(between(r, time.Second, 3*time.Second))
	w.invariants.countFault(w.hosts, 1)
	overload(w, r)
	time.Sleep(3 * time.Second)
	w.invariants.countFault(w.hosts, -1)
	for _, g := range w.runningManagers() {
		if n := g.manager.Counters().Lost.Load(); n > 0 {
			w.violation("%s has marked %d living nodes as Down", g.h, n)
		}
	}
}

func between(r *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(r.Int64N(int64(most-least)))
}

// slowStore makes commits take longer than a node may be silent, while one worker needs a new session.
func (w *world) slowStore(r *rand.Rand) {
	w.setSyncDelay(between(r, 3500*time.Millisecond, 4*time.Second))
	defer w.setSyncDelay(0)
	w.net.closeHost(w.managers, true)
	other := w.hosts[w.managers+1]
	if w.waitUntil(4*time.Second, func() bool { return time.Since(other.process().agent.Status().Heard) > time.Second }) {
		w.violation("the heartbeats of %s wait for the store", other)
	}
}

// busyLeader holds back everything that the leader sends to workers. They must keep their sessions.
func (w *world) busyLeader(r *rand.Rand) {
	leader := w.leader()
	before := leader.manager.Counters().Sessions.Load()
	for _, by := range []int{1, -1} {
		for _, h := range w.hosts[w.managers:] {
			w.cut(leader.h.i, h.i, by)
		}
		time.Sleep(between(r, 4*time.Second, 8*time.Second))
	}
	if n := leader.manager.Counters().Sessions.Load() - before; n > 0 {
		w.violation("%d sessions with a busy leader were replaced", n)
	}
}

// massSilence cuts off all workers at once. They return one after the other.
func (w *world) massSilence(r *rand.Rand) {
	cut := func(worker *host, by int) {
		for m := range w.managers {
			w.cut(worker.i, m, by)
			w.cut(m, worker.i, by)
		}
	}
	for _, h := range w.hosts[w.managers:] {
		cut(h, 1)
	}
	time.Sleep(between(r, 5*time.Second, 12*time.Second))
	for _, h := range w.hosts[w.managers:] {
		cut(h, -1)
		time.Sleep(between(r, 0, 500*time.Millisecond))
	}
}

// massArrival keeps one worker from the leader, while the other workers begin many sessions.
func (w *world) massArrival(r *rand.Rand) {
	late, leader := w.managers, w.leader().h.i
	w.cut(late, leader, 1)
	defer w.cut(late, leader, -1)
	for end := time.Now().Add(between(r, 3500*time.Millisecond, 4*time.Second)); time.Now().Before(end); {
		for _, h := range w.hosts[late+1:][:4] {
			w.net.closeHost(h.i, true)
		}
		time.Sleep(125 * time.Millisecond)
	}
}

// manyHandshakes asks the leader for more sessions than it begins in a second. It must refuse the rest, and must not
// make other connections wait.
func (w *world) manyHandshakes(r *rand.Rand) {
	from, leader := w.hosts[w.managers], address(w.leader().h.i)
	handshake := func(config *tls.Config) error {
		raw, err := w.net.dial(context.Background(), from.i, leader)
		if err != nil {
			return err
		}
		defer raw.Close()
		return tls.Client(raw, config).Handshake()
	}
	// Managers have no RSA key. So a handshake ends when its turn has come, and costs the test no cryptography.
	session := &tls.Config{
		ServerName:   "leader",
		NextProtos:   []string{handshakequeue.Protocol, "http/1.1"},
		MaxVersion:   tls.VersionTLS12,
		CipherSuites: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256},
	}
	var clients sync.WaitGroup
	var refused atomic.Int64
	n := 1300 + r.Int64N(100)
	for range n {
		clients.Go(func() {
			if handshakequeue.Refused(handshake(session)) {
				refused.Add(1)
			}
		})
		time.Sleep(50 * time.Microsecond)
	}
	began := time.Now()
	err := handshake(identity.ClientTLS(from.creds, identity.Manager, "", "http/1.1"))
	if took := time.Since(began); err != nil || took > 500*time.Millisecond {
		w.violation("a handshake that is not for a session took %s: %v", took, err)
	}
	clients.Wait()
	if begun := n - refused.Load(); begun < 1000 || begun > 1200 {
		w.violation("the leader began %d of %d handshakes, want those of one second", begun, n)
	}
}

// largeCluster adds nodes that have joined and have no session yet. The agents must then send fewer heartbeats, and
// spread their new sessions over time.
func (w *world) largeCluster(*rand.Rand) {
	var add, remove cluster.Txn
	for i := range 1600 {
		n := &cluster.Node{Role: swarm.NodeRoleWorker, NoDataPlane: true}
		n.ID, n.Spec.Role, n.Status.State = fmt.Sprintf("more%021d", i), n.Role, swarm.NodeStateUnknown
		add.Changes = append(add.Changes, cluster.CreateOf(n))
		remove.Changes = append(remove.Changes, cluster.Change{Action: cluster.Remove, Kind: cluster.KindNode, ID: n.ID})
	}
	leader := w.leader()
	commit := func(txn *cluster.Txn) {
		if _, err := leader.store.Propose(context.Background(), txn); err != nil {
			w.violation("change the number of nodes: %v", err)
		}
	}
	commit(&add)
	defer commit(&remove)
	time.Sleep(2 * time.Second)
	counters := leader.manager.Counters()
	before := counters.Heartbeats.Load()
	time.Sleep(1500 * time.Millisecond)
	if n := int(counters.Heartbeats.Load() - before); n != 2*len(w.hosts) {
		w.violation("%d agents sent %d heartbeats in 1.5 s, want two each", len(w.hosts), n)
	}
	before, began := counters.Sessions.Load(), time.Now()
	w.net.closeHost(leader.h.i, true)
	back := w.waitUntil(2*time.Second, func() bool { return int(counters.Sessions.Load()-before) >= len(w.hosts) })
	if took := time.Since(began); !back || took < 200*time.Millisecond {
		w.violation("all sessions are back: %t, after %s; want them spread over 1.6 s", back, took)
	}
}
