package portfilter

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

func addrs(list string) (all []netip.Addr) {
	for a := range strings.FieldsSeq(list) {
		all = append(all, netip.MustParseAddr(a))
	}
	return all
}

func testHost() Host {
	return Host{
		Interfaces:    []Interface{{"eth0", addrs("192.0.2.1 2001:db8::1 fe80::1")}},
		DefaultBridge: netip.MustParseAddr("172.17.0.1"),
	}
}

// published returns TCP ports with the target 80, a local replica and a remote one.
func published(numbers ...uint16) (four, six []Port) {
	to := netip.MustParseAddrPort
	for _, n := range numbers {
		key := plan.PortKey{Protocol: plan.TCP, Port: n}
		four = append(four, Port{PortKey: key, Paths: []Path{{to("10.0.0.5:80"), "msb-a"}, {to("10.0.0.6:80"), "eth0"}}})
		six = append(six, Port{PortKey: key, Paths: []Path{{to("[fd00::5]:80"), "msb-a"}}})
	}
	return four, six
}

// parse reads rules that are separated by semicolons, and belong to DOCKER-USER unless they name a chain.
func parse(t *testing.T, rules string) Rules {
	saved := "*filter\n"
	for line := range strings.SplitSeq(rules, "; ") {
		if !strings.HasPrefix(line, "-A ") && strings.HasPrefix(line, "-") {
			saved += "-A DOCKER-USER "
		}
		saved += line + "\n"
	}
	parsed, err := Parse(saved + `*filter
-A FORWARD -m connmark --mark 0x6d000000/0xff000000 -j MINISWARM
-A INPUT -m connmark --mark 0x6d800000 -j MINISWARM
-A MINISWARM -j DOCKER-USER
-A MINISWARM -j ACCEPT`)
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

func TestCheck(t *testing.T) {
	const (
		drop = "-j DROP"
		raw  = "*raw; -A PREROUTING -p tcp -m tcp --dport 8080 -m addrtype --dst-type LOCAL -j DROP"
	)
	closed, restricted := []Kind{Closed}, []Kind{Restricted}
	add := func(name, list string) func(*Host) {
		return func(h *Host) { h.Interfaces = append(h.Interfaces, Interface{name, addrs(list)}) }
	}
	for _, tc := range []struct {
		name, four, six string
		change          func(*Host)
		want            []Kind
	}{
		{"no rules", "-j RETURN", "", nil, nil},
		{"a blocklist", "-s 198.51.100.7/32 -j DROP; -m set --match-set bad src -j DROP", "", nil, nil},
		{"another protocol", "-p udp -j DROP", "", nil, nil},
		{"--dport sees the target port", "-p tcp -m tcp --dport 8080 -j DROP", "", nil, nil},
		{"one container", "-d 172.17.0.2/32 -j DROP", "", nil, nil},
		{"invalid packets", "-m state --state INVALID -j DROP; -p tcp --tcp-flags SYN,ACK NONE -j DROP", "", nil, nil},
		{"a range", "-i eth+ -p tcp -m multiport --dports 22,70:90 -j REJECT --reject-with tcp-reset", drop, nil, closed},
		{"a comment", `-m comment --comment "-j ACCEPT isn\'t meant" -j DROP`, drop, nil, closed},
		{"only replies", "-m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT; -j LOG; -j DROP", drop, nil, closed},
		{"a chain that returns", "-j own; -j DROP; -A own -j RETURN", drop, nil, closed},
		{"goto", "-g own; -j DROP; -A own -j RETURN", "", nil, nil},
		{"an allowlist in an ipset", "-m set ! --match-set good src -j DROP", drop, nil, restricted},
		{"an unknown match", "-m geoip --source-country NL -j RETURN; -j DROP", "", nil, []Kind{Uncertain}},
		{"a private interface", "-i eth0 -j DROP", "-i eth0 -j DROP", add("wg0", "10.9.0.1 fd09::1"), restricted},
		{"an IPv6 tunnel", drop, "-i eth0 -j DROP", add("sit1", "2001:db8:1::1"), []Kind{OpenOverIPv6, Closed}},
		{"no IPv6", drop, "", func(h *Host) { h.Interfaces[0].Addrs = addrs("192.0.2.1") }, closed},
		{"the proxy has no target port", drop, "-p tcp --dport 80 -j DROP", nil, []Kind{OpenOverIPv6, Closed}},
		{"the raw table", raw, raw, nil, closed},
		{"accepted earlier", "-A FORWARD -j ACCEPT; -j DROP", "", nil, []Kind{Missed}},
		{"the default bridge", "-o docker0 -j DROP", "", nil, []Kind{Missed}},
		{"a direct route", "-o eth0 -j RETURN; -j DROP", "", nil, []Kind{Missed}},
	} {
		h := testHost()
		h.IPv4, h.IPv6 = parse(t, tc.four), parse(t, tc.six)
		if tc.change != nil {
			tc.change(&h)
		}
		var got []Kind
		for _, f := range h.Check(published(8080)) {
			got = append(got, f.Kind)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: kinds %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestPortsShareAFinding(t *testing.T) {
	h := testHost()
	h.IPv4, h.IPv6 = parse(t, "-j DROP"), parse(t, "")
	four, six := published(5432, 443, 8000, 8001, 8002)
	four[0].Addr = netip.MustParseAddr("127.0.0.1")
	want := Finding{OpenOverIPv6, "443/tcp, 8000-8002/tcp", "eth0", "for port in 443 8000:8002; do " +
		"ip6tables -I DOCKER-USER -i eth0 -p tcp -m conntrack --ctdir ORIGINAL --ctorigdstport $port -j DROP; done"}
	if got := h.Check(four, six[1:]); len(got) != 2 || got[0] != want {
		t.Errorf("got %+v, want %+v and the closed ports", got, want)
	}
}

func TestAnUnmarkedPortFollowsInput(t *testing.T) {
	h := testHost()
	h.IPv4, h.IPv6 = parse(t, "-j DROP"), parse(t, "-j DROP")
	four, _ := published(8080)
	six := []Port{{PortKey: four[0].PortKey, Unmarked: true}}
	const want = "ip6tables -t raw -I PREROUTING -i eth0 -p tcp -m addrtype --dst-type LOCAL --dport 8080 -j DROP"
	if got := h.Check(four, six); got[0].Command != want {
		t.Errorf("got %+v, want the command %s", got, want)
	}
	h.IPv6 = parse(t, ":INPUT DROP [0:0]")
	if got := h.Check(four, six); got[0].Kind != Closed {
		t.Errorf("with the policy DROP: %+v", got)
	}
}

func TestAnUnreadableTableIsNotEmpty(t *testing.T) {
	if _, err := Parse("# Table `filter' is incompatible, use 'nft' tool.\n"); err == nil {
		t.Error("no error")
	}
}

func FuzzParse(f *testing.F) {
	f.Add("*filter\n-A FORWARD ! -s 192.0.2.0/24 -m comment --comment \"a b\" -j own\n-A own --dport 1:90 -g own\n")
	f.Fuzz(func(t *testing.T, saved string) {
		rules, err := Parse(saved)
		if err != nil {
			return
		}
		h := testHost()
		four, _ := published(8080)
		packets := four[0].packets(h.Interfaces[0], netip.Addr.Is4)
		if anyone := rules.dropsAll(packets, maybe); anyone != maybe && anyone != rules.dropsAll(packets, no) {
			t.Error("what holds for every client does not hold for a stranger")
		}
	})
}
