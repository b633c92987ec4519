package ingress

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	objects "github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// tunnelCluster is a cluster in which the test does the leader's part for WireGuard. Host 1 is the manager. Host 2
// always encrypts in the process. So on a kernel with WireGuard, both kinds talk to each other.
type tunnelCluster struct {
	*cluster
	announced map[string]*objects.WireGuard
	public    map[string]netip.Addr
	rotation  string
	removed   string // a host that the others no longer know
}

func newTunnelCluster(t testing.TB, o options, encrypted ...string) *tunnelCluster {
	t.Helper()
	if _, err := os.Stat("/dev/net/tun"); err != nil {
		t.Skip("WireGuard in the process needs /dev/net/tun")
	}
	o.run, o.bridgeFilter = true, true
	if o.configure == nil {
		o.configure = func(h *host, c *Config) { c.RunDir, c.WireGuardInDaemon = h.stateDir, h.number == 2 }
	}
	c := &tunnelCluster{
		cluster: newCluster(t, o), announced: map[string]*objects.WireGuard{}, public: map[string]netip.Addr{},
	}
	t.Cleanup(func() {
		for _, h := range c.hosts {
			h.close()
			_ = unix.Unmount(h.stateDir+"/wireguard.netns", unix.MNT_DETACH)
		}
	})
	c.adjust = func(in *plan.Input) {
		for i := range in.Networks {
			in.Networks[i].Encrypted = slices.Contains(encrypted, in.Networks[i].ID)
		}
		in.Self.WireGuard = c.announced[in.Self.ID]
		in.Peers = slices.DeleteFunc(in.Peers, func(p plan.Node) bool { return p.ID == c.removed })
		for i := range in.Peers {
			in.Peers[i].WireGuard = c.announced[in.Peers[i].ID]
		}
	}
	return c
}

// spreadUntil spreads the hosts' keys until ok returns true for all hosts.
func (c *tunnelCluster) spreadUntil(what string, ok func(*host, TunnelStatus) bool) {
	c.t.Helper()
	for end := time.Now().Add(3 * testTimeout); ; time.Sleep(20 * time.Millisecond) {
		changed, waiting := false, ""
		for _, h := range c.hosts {
			s := h.mesh.Stats().Tunnel
			w := s.Announce
			w.Public, w.Manager, w.Rotation = c.public[h.name], h.number == 1, c.rotation
			changed = changed || !w.Equal(c.announced[h.name])
			c.announced[h.name] = &w
			if !ok(h, s) {
				waiting += fmt.Sprintf("\n%s: %+v", h.name, s)
			}
		}
		switch {
		case time.Now().After(end):
			c.t.Fatalf("timed out waiting for %s:%s", what, waiting)
		case changed:
			c.apply()
		case waiting == "":
			return
		}
	}
}

func (c *tunnelCluster) awaitTunnels() {
	c.t.Helper()
	c.spreadUntil("tunnels", func(_ *host, s TunnelStatus) bool {
		for _, p := range s.Peers {
			if !p.Answers {
				return false
			}
		}
		return len(s.Peers) == len(c.hosts)-1
	})
	c.apply() // waits for changes of routes that are in progress
}

// useIPv6 makes the hosts know each other by IPv6 addresses.
func (c *cluster) useIPv6() {
	for _, h := range c.hosts {
		h.underlay = addr(fmt.Sprintf("2001:db8::%d", h.number))
		h.run("ip", "addr", "add", h.underlay.String()+"/64", "dev", "eth0", "nodad")
	}
}

// behindRouter moves a host behind a router of its own that masquerades. All such hosts have the same address.
func (c *tunnelCluster) behindRouter(h *host, masquerade string) {
	c.public[h.name], h.underlay = addr(fmt.Sprintf("192.0.2.%d", 50+h.number)), addr("192.168.1.2")
	router := c.plug("router-"+h.name, c.public[h.name])
	h.run("ip", "link", "del", "eth0")
	cable(router, "home", h.space, "eth0")
	router.run("sh", "-ec", `ip addr add 192.168.1.1/24 dev home; sysctl -qw net.ipv4.ip_forward=1
		nft 'table ip router {
			chain out { type nat hook postrouting priority 100; oifname eth0 `+masquerade+`; }
			chain in { type filter hook input priority 0; iifname eth0 drop; }
		}'`)
	h.run("sh", "-ec", "ip addr add 192.168.1.2/24 dev eth0; ip route add default via 192.168.1.1")
}

// capture records the frames on all devices of a namespace. saw reports whether one since the last call had the text.
func (s *space) capture() (saw func(text string) bool) {
	s.t.Helper()
	var fd int
	s.must(func() (err error) {
		all := int(binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL}))
		if fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, all); err != nil {
			return err
		}
		return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 64<<20)
	})
	s.t.Cleanup(func() { unix.Close(fd) })
	return func(text string) (found bool) {
		for frame := make([]byte, 1<<16); ; {
			n, err := unix.Read(fd, frame)
			if err != nil {
				return found
			}
			found = found || bytes.Contains(frame[:n], []byte(text))
		}
	}
}

// sendUDP sends one datagram and expects no response.
func (s *space) sendUDP(to, text string) {
	s.t.Helper()
	s.must(func() error {
		conn, err := net.Dial("udp", to)
		if err == nil {
			defer conn.Close()
			_, err = io.WriteString(conn, text)
		}
		return err
	})
}

// transfer sends many full-sized packets to a server of serveHTTP, and receives a MiB.
func (s *space) transfer(to string) {
	s.t.Helper()
	conn, err := s.dial("tcp", to)
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "GET /bulk HTTP/1.0\r\nPadding: %s\r\n\r\n", strings.Repeat("x", 100_000))
	if n, err := io.Copy(io.Discard, conn); err != nil || n < 1<<20 {
		s.t.Fatalf("%s received %d bytes from %s: %v", s.name, n, to, err)
	}
}

// publishHTTP publishes a container's serveHTTP on port 8080.
func (c *cluster) publishHTTP(ct *container) {
	ct.serveHTTP(8080)
	c.ports = append(slices.Clip(c.ports), plan.PublishedPort{
		ServiceID: "http", Name: "http", Protocol: plan.TCP, Published: 8080, Target: 8080,
		Backends: []plan.Backend{ct.task},
	})
	c.apply()
}
