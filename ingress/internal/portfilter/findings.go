package portfilter

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// Kind says what the rules do to a port.
type Kind int

// The kinds of findings.
const (
	// Missed means that the rules close the port for 'docker run -p', but not for every replica.
	Missed Kind = iota
	// OpenOverIPv6 means that IPv6 clients escape a restriction for IPv4.
	OpenOverIPv6
	// Closed means that no other machine can connect over IPv4.
	Closed
	// Restricted means that only certain IPv4 clients can connect.
	Restricted
	// Uncertain means that the result depends on a condition such as a rate limit or the client's country.
	Uncertain
)

// Finding is a result that some ports have in common.
type Finding struct {
	Kind Kind
	// Ports is a list such as "80/tcp, 8000-8010/tcp".
	Ports string
	// Interface is where the ports are open, and Command closes them there. Only Missed and OpenOverIPv6 have these.
	Interface, Command string
}

// group identifies the ports of one finding.
type group struct {
	kind     Kind
	in       string
	protocol plan.Protocol
	table    string // for the rule that closes the ports
}

func findings(affected map[group][]uint16) (all []Finding) {
	for _, g := range slices.SortedFunc(maps.Keys(affected), func(a, b group) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.in, b.in), cmp.Compare(a.protocol, b.protocol),
			cmp.Compare(a.table, b.table))
	}) {
		ports, suffix := ranges(affected[g]), "/"+g.protocol.String()
		f := Finding{Kind: g.kind, Ports: strings.ReplaceAll(strings.Join(ports, suffix+", "), ":", "-") + suffix}
		if g.in != "" {
			f.Interface, f.Command = g.in, g.closeCommand(ports)
		}
		all = append(all, f)
	}
	return all
}

// ranges joins consecutive ports in the notation of iptables, such as 8000:8010.
func ranges(ports []uint16) (all []string) {
	ports = slices.Compact(slices.Sorted(slices.Values(ports)))
	for len(ports) > 0 {
		n := 1
		for n < len(ports) && ports[n] == ports[n-1]+1 {
			n++
		}
		text := strconv.Itoa(int(ports[0]))
		if n > 1 {
			text += ":" + strconv.Itoa(int(ports[n-1]))
		}
		all, ports = append(all, text), ports[n:]
	}
	return all
}

func (g group) closeCommand(ports []string) string {
	// Without the direction, the rule would drop replies to containers that connect to the same port elsewhere.
	program, insert, match := "iptables", "-I DOCKER-USER", "-m conntrack --ctdir ORIGINAL --ctorigdstport"
	if g.kind == OpenOverIPv6 {
		program = "ip6tables"
	}
	if g.table == "raw" {
		insert, match = "-t raw -I PREROUTING", "-m addrtype --dst-type LOCAL --dport"
	}
	rule := func(port string) string {
		return fmt.Sprintf("%s %s -i %s -p %v %s %s -j DROP", program, insert, g.in, g.protocol, match, port)
	}
	if len(ports) == 1 {
		return rule(ports[0])
	}
	return fmt.Sprintf("for port in %s; do %s; done", strings.Join(ports, " "), rule("$port"))
}
