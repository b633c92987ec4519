package ingress

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

func TestOwnChangesAreNoRepairs(t *testing.T) {
	c := newCluster(t, options{hosts: 1})
	h := c.hosts[0]
	verify := func() { h.must(func() error { _, err := h.mesh.Verify(t.Context()); return err }) }

	// The engine's list is older than a network.
	in := c.input(h)
	in.Networks = in.Networks[:1]
	h.must(func() error { return h.mesh.Apply(t.Context(), in) })
	outdated := h.mesh.list(t.Context())
	ct := c.replicas(ingressID, 1)[0]
	index := func() string { return strings.Fields(h.run("ip", "-o", "link", "show", plan.VXLANName(backID)))[0] }
	before := index()
	h.must(func() error { _, err := h.mesh.verify(t.Context(), outdated); return err })
	if index() != before {
		t.Error("the device of the new network was made again")
	}

	// A program has released a port.
	var l net.Listener
	h.must(func() (err error) { l, err = net.Listen("tcp4", ":81"); return err })
	c.ports[0].Published = 81
	if err := h.do(func() error { return h.mesh.Apply(t.Context(), c.input(h)) }); err == nil {
		t.Fatal("the port was reserved twice")
	}
	h.must(func() error { return h.mesh.reapply(t.Context()) }) // what Run does is not failing because of that
	l.Close()
	// A child process that another test has just started has a copy of the socket until it executes its program.
	wait.For(t, "the mesh has reserved the port", func() bool {
		return h.do(func() error { _, err := h.mesh.Verify(t.Context()); return err }) == nil
	})
	h.countResponses("tcp", h.at(81), h.underlay.String(), 1)

	// udev has set the defaults of a new device.
	h.run("sysctl", "-w", "net.ipv4.conf."+plan.BridgeName(backID)+".send_redirects=1")
	verify()
	if s := h.mesh.Stats(); s.Repairs != 0 {
		t.Errorf("%d repairs, the last of %s", s.Repairs, s.Repaired)
	}

	c.virtual(ct)
	for change, want := range map[string]string{
		"ip addr del " + virtual.String() + "/32 dev " + plan.BridgeName(backID): "address " + virtual.String(),
		"ip link del " + plan.VXLANName(backID):                                  "device " + plan.VXLANName(backID),
		"sysctl -w net.ipv4.conf.all.send_redirects=1":                           "all/send_redirects",
		"nft flush chain ip miniswarm enter":                                     "nftables table ip miniswarm",
	} {
		h.run("sh", "-c", change)
		verify()
		if got := h.mesh.Stats().Repaired; !strings.Contains(got, want) {
			t.Errorf("after %q: repaired %q, want %s", change, got, want)
		}
	}
}

func TestNetworkInheritsSubnet(t *testing.T) {
	n := plan.Network{ID: "new", Subnet: backSubnet}
	for _, c := range []struct {
		old    netip.Prefix
		wanted []plan.Network
		want   bool
	}{
		{backSubnet, []plan.Network{n}, true},
		{ingressSubnet, []plan.Network{n}, false},
		{backSubnet, []plan.Network{n, {ID: "old"}}, false},
	} {
		if got := inheritsSubnet(n, c.wanted, map[string]BridgeNetwork{"old": {Subnet: c.old}}); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}
