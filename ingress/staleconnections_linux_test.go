package ingress

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"testing"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

func TestRoutesChangeWhileConnectionsAreSearched(t *testing.T) {
	c := newCluster(t, options{hosts: 1, bridgeFilter: true, run: true})
	h, client := c.hosts[0], c.plug("client", addr("192.0.2.100"))
	all := c.replicas(ingressID, 1, 1)
	switchTo := func(replica *container) net.Conn {
		t.Helper()
		c.publish(replica.task)
		conn, err := client.dial("tcp", h.at(80))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		if server, _, err := ask(conn); err != nil || server != replica.name {
			t.Fatalf("a new connection reached %q (%v), want %s", server, err, replica.name)
		}
		return conn
	}
	search := h.mesh.stale
	wait.For(t, "the start of Run", search.running.Load)
	search.mu.Lock() // as during a long search
	endSearch := sync.OnceFunc(search.mu.Unlock)
	defer endSearch()
	old := switchTo(all[0])
	kept := switchTo(all[1]) // this replica was no backend when the search became due
	endSearch()
	wait.For(t, "a reset of the connection to the removed replica", func() bool {
		_, _, err := ask(old)
		return errors.Is(err, syscall.ECONNRESET)
	})
	search.mu.Lock()
	defer search.mu.Unlock()
	if _, _, err := ask(kept); err != nil {
		t.Errorf("connection to the new replica: %v", err)
	}
}
