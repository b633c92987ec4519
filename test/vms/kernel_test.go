package vms

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const neighborSubnet = "198.18.0.0/21"

// checkNeighbors gives a node more clients on its own link than the kernel's default limit of 1,024 neighbors.
func checkNeighbors(t *testing.T) {
	want := []string{"8192", "49152", "65536", "8192", "49152", "65536"}
	for _, m := range machines {
		got := strings.Fields(m.run(t, "cat /proc/sys/net/ipv[46]/neigh/default/gc_thresh[123]"))
		if !slices.Equal(got, want) {
			t.Errorf("%s has the neighbor thresholds %v, want %v", m, got, want)
		}
	}

	const clients = 1200
	vm2.run(t, "ip route replace "+neighborSubnet+" dev eth0")
	defer vm2.run(t, "ip route delete "+neighborSubnet)
	client := netip.MustParsePrefix(neighborSubnet).Addr()
	for n := range clients {
		client = client.Next()
		if _, err := (route{client.String(), vm2.ipv4()}).udp(); err != nil {
			t.Errorf("client %d: %v", n+1, err)
			break
		}
	}
	if n := strings.Count(vm2.run(t, "ip neighbor show to "+neighborSubnet), "lladdr"); n != clients {
		t.Errorf("vm2 has %d of the %d clients as neighbors", n, clients)
	}
	// The machine has one CPU, and so one row.
	if got := vm2.run(t, "awk '{ print $NF }' /proc/net/stat/arp_cache"); got != "table_fulls\n00000000" {
		t.Errorf("vm2's neighbor table has overflowed: %q", got)
	}
}

// checkSmallMachine checks the settings that protect a machine of 1 GiB. No lab can: the limit of tracked connections
// belongs to the whole kernel, and a negative OOM score needs CAP_SYS_RESOURCE.
func checkSmallMachine(t *testing.T, m *machine) {
	for _, name := range []string{"nf_conntrack_max", "nf_conntrack_buckets"} {
		if n, err := strconv.Atoi(m.run(t, "cat /proc/sys/net/netfilter/"+name)); err != nil || n < 131072 {
			t.Errorf("%s has %s %d (%v), want at least 131072", m, name, n, err)
		}
	}
	for script, want := range map[string]string{
		"cat /proc/$(systemctl show --value -p MainPID miniswarm)/oom_score_adj": "-500",
		"systemctl show --value -p OOMPolicy miniswarm":                          "continue",
	} {
		if got := m.run(t, script); got != want {
			t.Errorf("%s prints %s, want %s", script, got, want)
		}
	}
}

var kernelWarning = regexp.MustCompile(
	`.*(miniswarm|netlink:|table overflow|table full|Out of memory|WARNING:|BUG:).*`)

func checkKernelLog(t *testing.T) {
	for _, m := range machines {
		if lines := kernelWarning.FindAllString(m.run(t, "dmesg --level warn+"), 5); lines != nil {
			t.Errorf("%s's kernel logged:\n%s", m, strings.Join(lines, "\n"))
		}
	}
}
