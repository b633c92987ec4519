package ingress

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// heldConnection connects in the background. retransmitted also reports true if the attempt has ended. result gets the
// name of the server that responds, or the error.
func (s *space) heldConnection(to string) (retransmitted func() bool, result <-chan string) {
	ended := make(chan string, 1)
	s.t.Cleanup(s.background(func(ctx context.Context) error {
		dialer := net.Dialer{Timeout: testTimeout, Control: markAsClient}
		conn, err := dialer.DialContext(ctx, "tcp", to)
		server := ""
		if err == nil {
			defer conn.Close()
			server, _, err = ask(conn)
		}
		if err != nil {
			server = err.Error()
		}
		ended <- server
		return nil
	}))
	return func() bool {
		return len(ended) > 0 || strings.Contains(s.run("ss", "-Htni", "state", "syn-sent", "dst", to), "retrans:")
	}, ended
}

// heldCluster has two nodes and a service whose connections are held. Its replicas do not listen yet.
type heldCluster struct {
	dualCluster
	held, queued                   []string
	near, far, starting, successor *container
}

func newHeldCluster(t *testing.T) *heldCluster {
	c := &heldCluster{dualCluster: newDualCluster(t, 2), held: []string{"db"}}
	c.adjust = func(in *plan.Input) {
		in.Networks[0].Subnet6, in.Held, in.Queued = netip.MustParsePrefix("fd00::/64"), c.held, c.queued
	}
	c.route()
	c.near, c.far = c.container(1, backID), c.container(2, backID)
	c.starting, c.successor = c.container(1, backID), c.container(2, backID)
	for _, ct := range []*container{c.starting, c.successor} {
		ports := []plan.PortKey{{Protocol: plan.TCP, Port: 9000}}
		ct.must(func() error { return ct.host.mesh.IPv6().Attach(unix.Gettid(), ct.addr, ports) })
		ct.task.IPv6 = true
	}
	return c
}

func (c *heldCluster) route(replicas ...*container) {
	port := plan.PublishedPort{ServiceID: "db", Protocol: plan.TCP, Published: 80, Target: 9000}
	vip := plan.Virtual{ServiceID: "db", NetworkID: backID, Addr: virtual}
	for _, ct := range replicas {
		port.Backends = append(port.Backends, ct.task)
		vip.Backends = append(vip.Backends, plan.Backend{TaskID: ct.name, NodeID: ct.host.name, Addr: ct.back})
	}
	bound := port
	bound.Published, bound.Addr = 81, addr("127.0.0.1")
	c.ports = []plan.PublishedPort{port, bound}
	c.virtuals = []plan.Virtual{vip, {ServiceID: "other", NetworkID: backID, Addr: virtual.Next()}}
	c.apply()
}

// paths returns the service's addresses for each kind of client.
func (c *heldCluster) paths() map[*space][]string {
	return map[*space][]string{
		c.client:         {"192.0.2.1:80", "192.0.2.2:80", "[2001:db8::1]:80", "[2001:db8::2]:80"},
		c.hosts[0].space: {"127.0.0.1:80", "127.0.0.1:81", "192.0.2.2:80", "[::1]:80", at(virtual, 9000)},
		c.near.space:     {at(virtual, 9000), "192.0.2.1:80"},
		c.far.space:      {at(virtual, 9000)},
	}
}

func (c *heldCluster) listen() {
	c.successor.serve(9000)
	c.successor.serveOn("6", ":9000")
}

func (s *space) expectRefusal(to string) {
	s.t.Helper()
	if _, err := s.dial("tcp", to); !errors.Is(err, syscall.ECONNREFUSED) {
		s.t.Errorf("from %s to %s: %v, want a refusal", s.name, to, err)
	}
}

func TestHeldConnectionsReachTheSuccessor(t *testing.T) {
	for _, meanwhile := range []string{"no replica", "a closed port", "no container"} {
		t.Run(meanwhile, func(t *testing.T) {
			c := newHeldCluster(t)
			h, near, starting, successor := c.hosts[0], c.near, c.starting, c.successor
			c.listen()
			switch meanwhile {
			case "a closed port":
				c.route(starting)
				starting.expectRefusal(at(virtual, 9000))
			case "no container":
				starting.run("ip", "addr", "del", starting.back.String()+"/24", "dev", "eth1")
				starting.run("ip", "route", "replace", "default", "via", h.gateway(ingressSubnet).String())
				c.route(starting)
			}
			near.expectRefusal(at(virtual.Next(), 80))

			results := map[string]<-chan string{}
			var waiting []func() bool
			for from, addrs := range c.paths() {
				for _, to := range addrs {
					retransmitted, result := from.heldConnection(to)
					waiting = append(waiting, retransmitted)
					results[from.name+" to "+to] = result
				}
			}
			for _, retransmitted := range waiting {
				wait.For(t, "the client retransmits its SYN", retransmitted)
			}
			h.run("nft", "add", "table", "ip", "other") // the tables must be read again
			h.must(func() error {
				if repaired, err := h.mesh.Verify(t.Context()); err != nil || repaired {
					return fmt.Errorf("an intact table: repaired %t (%v)", repaired, err)
				}
				return nil
			})

			if meanwhile == "no container" {
				// An exited replica leaves the routes before its successor runs. SYNs that wait for its address
				// fail when ARP gives up, which only a hold that is still in place can hide.
				c.route()
				for _, node := range c.hosts { // each one resolves the address for its own clients
					wait.For(t, "ARP gives up on "+node.name, func() bool {
						return !strings.Contains(node.run("ip", "neigh", "show", starting.back.String()), "INCOMPLETE")
					})
				}
			}
			c.held = nil
			c.route(successor)
			for path, result := range results {
				if got := <-result; got != successor.name {
					t.Errorf("from %s: %s", path, got)
				}
			}
			c.route()
			c.client.expectRefusal("192.0.2.1:80")
			c.client.expectRefusal("[2001:db8::1]:80")
			h.expectRefusal("127.0.0.1:81")
			near.expectRefusal(at(virtual, 9000))
		})
	}
}
