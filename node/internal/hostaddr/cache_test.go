package hostaddr

import (
	"net/netip"
	"runtime"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestCacheReadsOnlyAfterAChange(t *testing.T) {
	runtime.LockOSThread() // the thread ends with the test, and its namespace too
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("a network namespace needs root: %v", err)
	}
	lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}
	c := NewCache()
	defer c.Close()
	for _, step := range []struct {
		change func(netlink.Link, *netlink.Addr) error
		addr   string
		has    bool
	}{{netlink.AddrAdd, "192.0.2.1", true}, {netlink.AddrAdd, "192.0.2.2", true}, {netlink.AddrDel, "192.0.2.2", false}} {
		ip := netip.MustParseAddr(step.addr)
		if err := step.change(lo, &netlink.Addr{IPNet: netlink.NewIPNet(ip.AsSlice())}); err != nil {
			t.Fatal(err)
		}
		all, err := c.All()
		if err != nil || slices.Contains(all, ip) != step.has {
			t.Fatalf("addresses %v, error %v; want that they contain %v: %v", all, err, ip, step.has)
		}
		if again, _ := c.All(); &again[0] != &all[0] {
			t.Error("the addresses were read again without a change")
		}
	}
}
