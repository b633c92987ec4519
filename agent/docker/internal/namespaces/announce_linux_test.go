package namespaces

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// No test may run on the main thread: it never exits, and /proc/PID/net shows its network namespace.
func init() { runtime.LockOSThread() }

func TestAnnouncementUpdatesNeighborsInBothFamilies(t *testing.T) {
	need.Root(t, "ip")
	runtime.LockOSThread() // never unlocked, so the thread and its namespace end with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatalf("cannot create a network namespace: %v", err)
	}
	run := func(script string) string {
		out, err := exec.Command("sh", "-ec", script).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		return string(out)
	}
	run(`ip link add own type veth peer name other; ip link set own up; ip link set other up
		ip addr add 10.0.1.5/24 dev own; ip addr add fd01::5/64 dev own nodad
		for a in 10.0.1.5 fd01::5; do ip neigh add $a lladdr 02:00:00:00:00:01 dev other nud stale; done`)
	device, err := net.InterfaceByName("own")
	if err != nil {
		t.Fatal(err)
	}
	wait.Until(t, func() error {
		if err := announceOn(*device, []netip.Addr{netip.MustParseAddr("10.0.1.5")}); err != nil {
			return err
		}
		entries := run("ip neigh show 10.0.1.5; ip neigh show fd01::5")
		if strings.Count(entries, device.HardwareAddr.String()) != 2 {
			return fmt.Errorf("want %v in both entries:\n%s", device.HardwareAddr, entries)
		}
		return nil
	})
}
