package ping

import (
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

// ownNetwork moves the rest of the test to a new network namespace, whose only device besides loopback is a bridge
// without ports. So no ping leaves the machine. The thread is never unlocked, so that the namespace ends with the
// test.
func ownNetwork(t *testing.T) {
	t.Helper()
	need.Root(t, "ip")
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatalf("network namespace: %v", err)
	}
	for _, args := range []string{
		"link set lo up",
		"link add silent type bridge",
		"addr add 192.0.2.1/24 dev silent",
		"link set silent up",
	} {
		if out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s", args, err, out)
		}
	}
}

func TestOnlyLiveMachinesReply(t *testing.T) {
	ownNetwork(t)
	here, silent := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("192.0.2.2")
	got, err := Answering(t.Context(), []netip.Addr{here, silent})
	if err != nil {
		t.Fatal(err)
	}
	if !got[here] || got[silent] {
		t.Errorf("answering are %v, want %s alone", got, here)
	}
}

// Responses to other pings must not end the wait: a live machine that has not responded yet would count as dead.
func TestRepliesToOthers(t *testing.T) {
	need.Root(t)
	here, there := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")
	conn, err := icmp.ListenPacket("ip4:icmp", "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// The other response arrives first. A flood of them would fill the socket's buffer, and the right one would be
	// lost.
	const id = 4712
	raw, err := (&icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: id}}).Marshal(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range []netip.Addr{here, there} {
		if _, err := conn.WriteTo(raw, &net.IPAddr{IP: a.AsSlice()}); err != nil {
			t.Fatal(err)
		}
	}
	waiting, got := map[netip.Addr]bool{there: true}, map[netip.Addr]bool{}
	if err := collect(t.Context(), conn, id, time.Now().Add(time.Minute), waiting, got); err != nil {
		t.Fatal(err)
	}
	if !got[there] || got[here] {
		t.Fatalf("answering are %v, want %s alone", got, there)
	}
}

// On a busy machine, replies are read long after they have arrived.
func TestRepliesReadLateCount(t *testing.T) {
	need.Root(t)
	conn, err := icmp.ListenPacket("ip4:icmp", "0.0.0.0")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const id = 4711
	waiting, alive := map[netip.Addr]bool{}, map[netip.Addr]bool{}
	for a := netip.MustParseAddr("127.0.0.2"); len(waiting) < 20; a = a.Next() {
		waiting[a] = true
		m := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: id}}
		raw, err := m.Marshal(nil)
		if err != nil {
			t.Fatal(err)
		}
		// Over loopback the response arrives at once.
		if _, err := conn.WriteTo(raw, &net.IPAddr{IP: a.AsSlice()}); err != nil {
			t.Fatal(err)
		}
	}
	if err := collect(t.Context(), conn, id, time.Now().Add(-time.Second), waiting, alive); err != nil {
		t.Fatal(err)
	}
	if len(alive) != 20 {
		t.Errorf("%d of 20 machines count as answering", len(alive))
	}
}
