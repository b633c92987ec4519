package ingress

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/internal/synqueue"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// clientMark tells the sockets of heldConnection from the daemon's.
const clientMark = 7

func markAsClient(_, _ string, conn syscall.RawConn) (err error) {
	controlErr := conn.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, clientMark)
	})
	return errors.Join(controlErr, err)
}

// stopRetransmitting leaves a held connection only the SYN that it has sent already.
func (s *space) stopRetransmitting() {
	s.run("nft", fmt.Sprintf(`table inet test { chain out { type filter hook output priority -400;
		meta mark %d tcp flags & (syn|ack) == syn drop; }; }`, clientMark))
}

// dropProbes acts like a firewall that denies outgoing connections.
func (h *host) dropProbes() {
	h.run("iptables", "-A", "OUTPUT", "-p", "tcp", "--syn", "-j", "DROP")
}

func newQueueingCluster(t *testing.T) *heldCluster {
	c := newHeldCluster(t)
	if c.hosts[0].mesh.queue == nil {
		t.Skip("the kernel has no netfilter queue")
	}
	c.queued = c.held
	c.route()
	return c
}

// Columns of /proc/net/netfilter/nfnetlink_queue.
const queuedNow, queuedEver = 2, 7

func (c *heldCluster) queueCounter(column int) (sum int) {
	for _, h := range c.hosts {
		n, _ := strconv.Atoi(strings.Fields(h.run("cat", "/proc/self/net/netfilter/nfnetlink_queue"))[column])
		sum += n
	}
	return sum
}

func (c *heldCluster) awaitQueued(t *testing.T, n int) {
	t.Helper()
	wait.For(t, fmt.Sprintf("%d SYNs are queued", n), func() bool { return c.queueCounter(queuedNow) == n })
}

func TestQueuedConnectionsNeedNoRetransmission(t *testing.T) {
	for name, end := range map[string]func(*heldCluster){
		"the replica begins to listen": func(c *heldCluster) {
			c.route(c.successor)
			c.listen()
		},
		"the replica runs": func(c *heldCluster) {
			c.listen()
			c.queued = nil
			c.route(c.successor)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newQueueingCluster(t)
			results := map[string]<-chan string{}
			for from, addrs := range c.paths() {
				for _, to := range addrs {
					_, results[from.name+" to "+to] = from.heldConnection(to)
				}
			}
			c.awaitQueued(t, len(results))
			for from := range c.paths() {
				from.stopRetransmitting()
			}
			c.route(c.starting)
			c.starting.expectRefusal(at(virtual, 9000))
			c.near.expectRefusal(at(virtual.Next(), 80))
			end(c)
			for path, result := range results {
				if got := <-result; got != c.successor.name {
					t.Errorf("from %s: %s", path, got)
				}
			}
			c.awaitQueued(t, 0)
		})
	}
}

// Some programs serve only one connection, or block clients that send nothing.
func TestAReplicaSeesNoProbe(t *testing.T) {
	c := newQueueingCluster(t)
	c.route(c.successor)
	_, result := c.client.heldConnection("192.0.2.1:80")
	c.awaitQueued(t, 1)
	var listener net.Listener
	c.successor.must(func() (err error) { listener, err = net.Listen("tcp4", ":9000"); return err })
	defer listener.Close()
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatalf("the first connection, from %s, sends no request: %v", conn.RemoteAddr(), err)
	}
	fmt.Fprintln(conn, "first client")
	if got := <-result; got != "first" {
		t.Errorf("the client got %q", got)
	}
}

func TestQueuedConnectionsAreRefusedWhenTheHoldEnds(t *testing.T) {
	c := newQueueingCluster(t)
	_, result := c.client.heldConnection("192.0.2.1:80")
	wait.For(t, "the client retransmits its SYN", func() bool { return c.queueCounter(queuedEver) > 1 })
	c.client.stopRetransmitting()
	c.awaitQueued(t, 1)
	c.held = nil
	c.route()
	if got := <-result; !strings.Contains(got, syscall.ECONNREFUSED.Error()) {
		t.Errorf("the client got %q, want a refusal", got)
	}
}

func TestConnectionsPassAQueueThatDoesNotWork(t *testing.T) {
	for name, disable := range map[string]func(*testing.T, *heldCluster){
		"no daemon": func(_ *testing.T, c *heldCluster) { c.hosts[0].close() },
		"full": func(t *testing.T, c *heldCluster) {
			for port := range synqueue.MaxPackets + 10 {
				c.near.must(func() error { return sendSYN(10000+port, &unix.SockaddrInet4{Addr: virtual.As4(), Port: 1}) })
			}
			c.awaitQueued(t, synqueue.MaxPackets)
			t.Cleanup(func() { c.awaitQueued(t, synqueue.MaxPackets) })
		},
		"no probes": func(_ *testing.T, c *heldCluster) { c.hosts[0].dropProbes() },
	} {
		t.Run(name, func(t *testing.T) {
			c := newQueueingCluster(t)
			c.route(c.successor)
			disable(t, c)
			retransmitted, result := c.client.heldConnection("192.0.2.1:80")
			wait.For(t, "the client retransmits its SYN", retransmitted)
			c.listen()
			if got := <-result; got != c.successor.name {
				t.Errorf("the client got %q", got)
			}
		})
	}
}

func TestARunningReplicaDoesNotWaitForAnotherService(t *testing.T) {
	c := newQueueingCluster(t)
	c.held, c.queued = []string{"db", "other"}, []string{"other"}
	c.route(c.successor)
	c.listen()
	c.hosts[0].dropProbes()
	if _, result := c.near.heldConnection(at(virtual, 9000)); <-result != c.successor.name {
		t.Error("the client did not reach the replica")
	}
	c.awaitQueued(t, 0)
}

func TestDockerUserAppliesToQueuedConnections(t *testing.T) {
	c := newQueueingCluster(t)
	c.hosts[0].run("iptables", "-I", "DOCKER-USER", "-i", "eth0", "-p", "tcp",
		"-j", "REJECT", "--reject-with", "tcp-reset")
	_, restricted := c.client.heldConnection("192.0.2.1:80")
	_, allowed := c.client.heldConnection("192.0.2.2:80")
	c.awaitQueued(t, 2)
	c.client.stopRetransmitting()
	c.listen()
	c.held, c.queued = nil, nil
	c.route(c.successor)
	if got := <-restricted; !strings.Contains(got, syscall.ECONNREFUSED.Error()) {
		t.Errorf("through the node with the rule: %s, want a refusal", got)
	}
	if got := <-allowed; got != c.successor.name {
		t.Errorf("through the other node: %s", got)
	}
}

// sendSYN begins a connection, and abandons it.
func sendSYN(fromPort int, to unix.Sockaddr) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.Bind(fd, &unix.SockaddrInet4{Port: fromPort}); err != nil {
		return err
	}
	if err := unix.Connect(fd, to); !errors.Is(err, unix.EINPROGRESS) {
		return err
	}
	return nil
}
