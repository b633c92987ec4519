package raftstore

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
	"github.com/miniswarm/miniswarm/raftstore/internal/storetest"
	"github.com/miniswarm/miniswarm/raftstore/internal/transport"
)

// The followers notice that the leader's process has exited, and do not wait for their election timeout.
func TestThreeMembersOverTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newHTTPGroup(t, func(c *Config) { c.SnapshotEvery, c.KeepEntries = 50, 10 })
		g.grow(3)
		old := g.leader()
		for i := range 60 {
			old.mustPut(fmt.Sprint("a", i))
		}
		g.settle()

		old.kill()
		begin := time.Now()
		g.leader().mustPut("after")
		if took := time.Since(begin); took > 1500*time.Millisecond {
			t.Errorf("the next write took %v after the leader's end, want less than 1.5 s", took)
		}
		for i := range 100 {
			g.leader().mustPut(fmt.Sprint("b", i))
		}
		back := old.restart() // needs a snapshot
		g.settle()
		if got := back.Snapshot().Len(cluster.KindConfig); got != 161 {
			t.Errorf("the restarted member has %d objects, want 161", got)
		}
		snap, err := g.follower().Read(t.Context())
		if err != nil || snap.Len(cluster.KindConfig) != 161 {
			t.Errorf("read on a follower: %v", err)
		}

		time.Sleep(time.Second) // until all members are connected to the restarted one
		if err := g.leader().stop(); err != nil {
			t.Error(err)
		}
		begin = time.Now()
		g.leader().mustPut("after an orderly stop")
		if took := time.Since(begin); took > 200*time.Millisecond {
			t.Errorf("the next write took %v after the leader was stopped: it did not transfer leadership", took)
		}
	})
}

func TestARemovedMemberIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newHTTPGroup(t, nil)
		g.grow(3)
		removed := g.follower()
		if err := g.leader().RemoveMember(t.Context(), removed.self); err != nil {
			t.Fatal(err)
		}
		if err := removed.waitEnded(); !errors.Is(err, ErrRemoved) {
			t.Errorf("the removed member ended with %v, want %v", err, ErrRemoved)
		}
		g.leader().mustPut("a")
		g.settle()
	})
}

func TestInvalidRequestsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newHTTPGroup(t, nil)
		g.grow(1)
		m := g.leader()
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := g.http.dial(ctx, "", m.cfg.Addr)
			if err != nil {
				return nil, err
			}
			return tls.Client(conn, g.http.clientConfig("n9")("n1")), nil
		}
		client := &http.Client{Transport: &http.Transport{DialTLSContext: dial}}
		defer client.CloseIdleConnections()
		headers := func(to string) map[string]string {
			return map[string]string{transport.HeaderFrom: "1", HeaderNode: "n9", transport.HeaderTo: to}
		}
		self := fmt.Sprintf("%x", m.self)
		var announcement bytes.Buffer
		if err := codec.WriteChunk(&announcement, []byte{8, 1}); err != nil {
			t.Fatal(err)
		}
		const (
			stream, snapshot = transport.PathStream, transport.PathSnapshot
			unprocessable    = http.StatusUnprocessableEntity
		)
		for name, c := range map[string]struct {
			method, path string
			header       map[string]string
			body         string
			want         int
		}{
			"no headers":          {"GET", stream, nil, "", http.StatusBadRequest},
			"another member":      {"GET", stream, headers("2"), "", http.StatusMisdirectedRequest},
			"no upgrade":          {"GET", stream, headers(self), "", http.StatusUpgradeRequired},
			"no snapshot":         {"POST", snapshot, headers(self), "", unprocessable},
			"damaged snapshot":    {"POST", snapshot, headers(self), "nonsense, nonsense", unprocessable},
			"unexpected snapshot": {"POST", snapshot, headers(self), announcement.String(), unprocessable},
			"unknown path":        {"GET", protocol.PathRaft + "/x", nil, "", http.StatusNotFound},
		} {
			body := bytes.NewReader([]byte(c.body))
			req, err := http.NewRequestWithContext(t.Context(), c.method, "https://"+m.cfg.Addr+c.path, body)
			if err != nil {
				t.Fatal(err)
			}
			for k, v := range c.header {
				req.Header.Set(k, v)
			}
			resp, err := client.Do(req)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			text, _ := io.ReadAll(resp.Body)
			resp.Body.Close()
			if resp.StatusCode != c.want {
				t.Errorf("%s: %s (%s), want %d", name, resp.Status, bytes.TrimSpace(text), c.want)
			}
		}
		m.mustPut("still there")
	})
}

func TestTheTransportFollowsAMovedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newHTTPGroup(t, nil)
		g.grow(3)
		m := g.follower()
		if err := m.stop(); err != nil {
			t.Fatal(err)
		}
		m.cfg.Addr = "moved:2377"
		back := m.restart()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := g.leader().UpdateMemberAddr(ctx, back.self, m.cfg.Addr); err != nil {
			t.Fatal(err)
		}
		g.leader().mustPut("a")
		g.settle()
		for _, o := range g.members {
			if got, _ := o.view.membership().member(back.self); got.Addr != m.cfg.Addr {
				t.Errorf("%s has address %s for the member, want %s", o.cfg.NodeID, got.Addr, m.cfg.Addr)
			}
		}
	})
}

// While a member is away, another one joins and becomes the leader. The first must respond to that leader to receive
// the entry that makes it a member.
func TestAMemberRespondsToALeaderThatItDoesNotKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// a snapshot has a request of its own
		g := newHTTPGroup(t, func(c *Config) { c.SnapshotEvery, c.KeepEntries = 20, 5 })
		g.grow(3)
		slow := g.follower()
		store := func(c cluster.Change) {
			t.Helper()
			if _, err := g.leader().Propose(t.Context(),
				&cluster.Txn{Time: time.Now(), Changes: []cluster.Change{c}}); err != nil {
				t.Fatal(err)
			}
		}
		n := &cluster.Node{Role: swarm.NodeRoleWorker} // the first member only knows this
		n.ID = "n4"
		store(cluster.CreateOf(n))
		g.settle()
		if err := slow.stop(); err != nil {
			t.Fatal(err)
		}
		store(cluster.PatchNode("n4", cluster.NodePatch{Role: swarm.NodeRoleManager}))
		for i := range 60 {
			g.leader().mustPut(fmt.Sprint("meanwhile", i))
		}
		joined := g.join("n4")
		if err := g.leader().TransferLeadership(t.Context(), joined.self); err != nil {
			t.Fatal(err)
		}
		joined.mustPut("a")
		back := slow.restart()
		g.settle()
		if back.Snapshot().Config("a") == nil {
			t.Error("the member that was away lacks a write")
		}
		back.addresses.mu.Lock()
		defer back.addresses.mu.Unlock()
		for _, m := range back.addresses.unconfirmed {
			t.Errorf("%+v is still unconfirmed", m)
		}
	})
}

func TestALargeTransactionReachesAllMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newHTTPGroup(t, func(c *Config) { c.SnapshotEvery, c.KeepEntries = 5, 1 })
		g.grow(3)
		slow := g.follower()
		if err := slow.stop(); err != nil {
			t.Fatal(err)
		}
		txn := &cluster.Txn{} // larger than a message, a chunk and a segment of the log
		for i := range 20 {
			txn.Changes = append(txn.Changes, cluster.CreateOf(storetest.Config(fmt.Sprint("large", i), 100<<10)))
		}
		index, err := g.leader().Propose(t.Context(), txn)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 10 {
			g.leader().mustPut(fmt.Sprint("a", i))
		}
		g.wait("a snapshot of it", func() bool { return g.leader().Status().SnapshotIndex > index })
		back := slow.restart() // receives everything as a snapshot
		g.settle()
		if got := back.Snapshot().Len(cluster.KindConfig); got != 30 {
			t.Errorf("the follower has %d objects, want 30", got)
		}
	})
}
