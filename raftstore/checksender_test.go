package raftstore

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/raftstore/internal/storetest"
	"github.com/miniswarm/miniswarm/raftstore/internal/transport"
	"github.com/miniswarm/miniswarm/raftstore/transporttest"
)

// A node can only speak for its own member. A manager that was demoted, but still has its certificate, cannot invent
// one.
func TestANodeCannotSpeakForAnotherMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, nil)
		g.grow(2)
		m, follower := g.leader(), g.follower()
		for id, role := range map[string]swarm.NodeRole{"demoted": swarm.NodeRoleWorker,
			"promoted": swarm.NodeRoleManager} {
			n := &cluster.Node{Role: role}
			n.ID = id
			if _, err := m.Propose(t.Context(), &cluster.Txn{Time: time.Now(),
				Changes: []cluster.Change{cluster.CreateOf(n)}}); err != nil {
				t.Fatal(err)
			}
		}
		g.settle()
		var certified time.Time
		ask := func(to *member, from uint64, node string) int {
			r := httptest.NewRequest(http.MethodGet, transport.PathStream, nil)
			r.Header.Set(transport.HeaderFrom, strconv.FormatUint(from, 16))
			r.Header.Set(transport.HeaderTo, strconv.FormatUint(to.self, 16))
			r.Header.Set(HeaderNode, node)
			r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{NotBefore: certified}}}
			w := httptest.NewRecorder()
			to.Handler().ServeHTTP(w, r)
			return w.Code
		}
		const unknown, accepted = 4711, http.StatusUpgradeRequired
		for _, c := range []struct {
			from uint64
			node string
			want int
		}{
			{m.self, m.cfg.NodeID, accepted},
			{m.self, "promoted", http.StatusForbidden},
			{m.self, "demoted", http.StatusForbidden},
			{unknown, "demoted", http.StatusForbidden},
			{unknown, "promoted", accepted},
			{unknown, "unknown", accepted},
			{unknown, "", http.StatusBadRequest},
		} {
			if got := ask(follower, c.from, c.node); got != c.want {
				t.Errorf("%q as member %x: status %d, want %d", c.node, c.from, got, c.want)
			}
		}
		// Without a leader the data may be old: the sender may have been promoted since, and be the leader.
		g.net.Partition([]uint64{m.self}, []uint64{follower.self})
		time.Sleep(5 * time.Second)
		seen := follower.Snapshot().Node("demoted").UpdatedAt
		for _, c := range []struct {
			node  string
			since time.Time
			want  int
		}{
			// older than the information that the node is a worker
			{"demoted", seen.Add(-30 * 24 * time.Hour), http.StatusForbidden},
			// newer: certificates begin an hour before they are issued
			{"demoted", seen.Add(time.Minute - time.Hour), accepted},
			{"promoted", seen.Add(-30 * 24 * time.Hour), accepted},
			{"unknown", seen.Add(-30 * 24 * time.Hour), accepted},
		} {
			certified = c.since
			if got := ask(follower, unknown, c.node); got != c.want {
				t.Errorf("without a leader, %q with a certificate of %s: status %d, want %d", c.node, c.since, got,
					c.want)
			}
		}
		// The cluster object notes removals.
		g.net.Partition()
		g.settle()
		cl := &cluster.Cluster{}
		cl.ID = "cluster"
		if _, err := g.leader().Propose(t.Context(), &cluster.Txn{Time: time.Now(),
			Changes: []cluster.Change{cluster.CreateOf(cl)}}); err != nil {
			t.Fatal(err)
		}
		g.settle()
		time.Sleep(time.Second)
		noted := follower.Snapshot().Cluster().UpdatedAt
		for since, want := range map[time.Duration]int{-30 * 24 * time.Hour: http.StatusForbidden,
			time.Minute - time.Hour: accepted} {
			certified = noted.Add(since)
			if got := ask(follower, unknown, "unknown"); got != want {
				t.Errorf("an unknown node with a certificate of %s: status %d, want %d", certified, got, want)
			}
		}
	})
}

// A sender from before or after a recovery of the cluster is refused, whatever its raft id is.
func TestASenderWithAnotherEpochIsRefused(t *testing.T) {
	cfg := Config{
		Dir: storetest.Dir(t), NodeID: "n1", Addr: "n1:1", Bootstrap: true, Key: testKey, Transport: transporttest.Alone(),
	}
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	send := func(epoch string) (int, string) {
		r := httptest.NewRequest(http.MethodGet, transport.PathStream, nil)
		r.Header.Set(transport.HeaderFrom, "77")
		r.Header.Set(HeaderNode, "n77")
		r.Header.Set(transport.HeaderTo, strconv.FormatUint(s.self, 16))
		if epoch != "" {
			r.Header.Set(transport.HeaderEpoch, epoch)
		}
		w := httptest.NewRecorder()
		s.Handler().ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
	const accepted = http.StatusUpgradeRequired
	if status, _ := send("5"); status != accepted {
		t.Errorf("a new member without tables responds %d", status)
	}
	c := &cluster.Cluster{Epoch: 0x500000}
	c.ID = "c"
	if _, err := s.applier.state.Apply(&cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(c)}}, 2); err != nil {
		t.Fatal(err)
	}
	for epoch, want := range map[string]int{
		"":       accepted,
		"500000": accepted,
		"0":      http.StatusGone,
		"4fffff": http.StatusGone,
		"500001": http.StatusConflict,
		"x":      http.StatusBadRequest,
	} {
		if status, text := send(epoch); status != want {
			t.Errorf("epoch %q: status %d (%s), want %d", epoch, status, text, want)
		}
	}
}
