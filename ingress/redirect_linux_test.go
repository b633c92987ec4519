package ingress

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/testkit/need"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

var testRedirect = nft.Redirect{
	Ingress: netip.MustParseAddr("10.0.0.2"), Own: netip.MustParseAddr("10.0.1.2"),
	Ports: []plan.PortKey{{Protocol: plan.UDP, Port: 53}},
}

// redirectTest runs in the namespace of a container. Its client keeps one port, like that of a VPN.
type redirectTest struct {
	*testing.T
	client net.Conn
}

// newRedirectTest never unlocks the thread, so that the namespaces end with the test.
func newRedirectTest(t *testing.T, gateway string) redirectTest {
	need.Root(t, "ip", "nft", "iptables")
	r := redirectTest{T: t}
	runtime.LockOSThread()
	container, err := netns.New()
	r.check(err)
	defer container.Close()
	r.check(syscall.Unshare(syscall.CLONE_NEWNET))
	const configure = `for i in 0 1 2; do ip addr add 10.0.$i.$host/24 dev net$i; ip link set net$i up; done
		ip link set lo up; echo 2 >/proc/sys/net/ipv4/conf/all/rp_filter; `
	r.shell(fmt.Sprintf("for i in 0 1 2; do ip link add net$i type veth peer net$i netns /proc/%d/fd/%d; done",
		os.Getpid(), container))
	r.shell("host=1; " + configure + "ip addr add 192.0.2.1/32 dev lo")
	r.client, err = net.DialUDP("udp4", &net.UDPAddr{IP: net.IPv4(192, 0, 2, 1)},
		&net.UDPAddr{IP: testRedirect.Ingress.AsSlice(), Port: 53})
	r.check(err)
	t.Cleanup(func() { r.client.Close() })
	r.check(r.client.SetDeadline(time.Now().Add(time.Minute)))
	r.check(netns.Set(container))
	r.shell("host=2; " + configure + "ip route add default via " + gateway)
	// The engine's resolver has such a rule, which turns on conntrack.
	r.shell("iptables -t nat -A OUTPUT -d 127.0.0.11 -j DNAT --to 127.0.0.1")
	return r
}

func (r redirectTest) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r redirectTest) shell(script string) {
	r.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		r.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func (r redirectTest) exchange() error {
	_, err := r.client.Write([]byte{0})
	if err == nil {
		_, err = r.client.Read(make([]byte, 1))
	}
	return err
}

func (r redirectTest) expectRefusal() {
	r.Helper()
	if err := r.exchange(); !errors.Is(err, syscall.ECONNREFUSED) {
		r.Fatalf("without a server: %v", err)
	}
}

func (r redirectTest) expectReplyOfServerAt(addr string) {
	r.Helper()
	server, err := net.ListenPacket("udp4", addr)
	r.check(err)
	defer server.Close()
	go func() {
		if _, from, err := server.ReadFrom(make([]byte, 1)); err == nil {
			_, _ = server.WriteTo([]byte{0}, from) // the client notices a failure
		}
	}()
	r.check(r.exchange())
}

func TestRedirectServesAClientThatCameBeforeRulesAndServer(t *testing.T) {
	for _, gateway := range []string{"10.0.0.1", "10.0.1.1", "10.0.2.1"} {
		for _, server := range []string{"0.0.0.0", "10.0.0.2", "10.0.1.2"} {
			t.Run(server+" via "+gateway, func(t *testing.T) {
				r := newRedirectTest(t, gateway)
				r.expectRefusal()
				r.check(ApplyRedirect(testRedirect))
				r.expectRefusal()
				r.expectReplyOfServerAt(server + ":53")
			})
		}
	}
}

func TestRedirectYieldsToTheContainersOwnRules(t *testing.T) {
	r := newRedirectTest(t, "10.0.1.1")
	r.check(ApplyRedirect(testRedirect))
	r.shell("iptables -t nat -A PREROUTING -p udp --dport 53 -j DNAT --to 10.0.1.2:5353")
	r.expectReplyOfServerAt(":5353")
}

func TestRedirectSurvivesSavingAndRestoring(t *testing.T) {
	r := newRedirectTest(t, "10.0.1.1")
	r.check(ApplyRedirect(testRedirect))
	r.shell(`saved=$(nft list table miniswarm-redirect); nft flush ruleset; echo "$saved" | nft -f -`)
	r.expectReplyOfServerAt("10.0.1.2:53")
}

// Clients behind NAT reuse ports while the server's previous connection is in TIME_WAIT.
func TestRedirectServesAClientThatReusesItsPort(t *testing.T) {
	c := newCluster(t, options{})
	client, server := c.plug("client", addr("10.0.0.1")), c.plug("server", testRedirect.Ingress)
	server.run("ip", "addr", "add", testRedirect.Own.String(), "dev", "lo")
	for i, bound := range []netip.Addr{testRedirect.Ingress, testRedirect.Own} {
		r, port := testRedirect, 80+i
		r.Ports = []plan.PortKey{{Protocol: plan.TCP, Port: uint16(port)}}
		var l net.Listener
		server.must(func() (err error) {
			l, err = net.Listen("tcp4", at(bound, port))
			return errors.Join(err, ApplyRedirect(r))
		})
		defer l.Close()
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{Port: 20000 + i}, Timeout: testTimeout}
		for range 3 {
			var conn net.Conn
			var err error
			wait.For(t, "the client's port is free", func() bool {
				err = client.do(func() (err error) { conn, err = dialer.Dial("tcp4", at(r.Ingress, port)); return err })
				return !errors.Is(err, syscall.EADDRINUSE)
			})
			if err != nil {
				t.Fatalf("server at %v: %v", bound, err)
			}
			accepted, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			accepted.Close()
			io.Copy(io.Discard, conn)
			conn.Close()
		}
	}
}
