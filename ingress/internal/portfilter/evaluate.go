package portfilter

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file interprets iptables rules, to predict whether they drop a connection to a published port. The result is
// "maybe" if it depends on something unknown, such as a rate limit. A stranger is a client whose address no rule names.

// tristate is a value of three-valued logic, in which min is "and" and max is "or".
type tristate int

const (
	no tristate = iota
	maybe
	yes
)

func known(b bool) tristate {
	if b {
		return yes
	}
	return no
}

func (a tristate) not() tristate { return yes - a }

// packet is the first packet of a connection to a published port.
type packet struct {
	// listed is whether the client is among the sources that a rule names: no for a stranger, maybe for any client.
	listed   tristate
	protocol plan.Protocol
	in       string
	// mark is the connection mark.
	mark uint32
	// published is the destination before NAT.
	published netip.AddrPort
	Path
}

var dockerUser = chain{"filter", "DOCKER-USER"}

// drops reports whether the raw table or the filter table drops a packet.
func (r Rules) drops(p packet) tristate {
	beforeNAT, hook := p, "FORWARD"
	beforeNAT.Path = Path{To: p.published}
	if p.Out == "" {
		hook = "INPUT"
	}
	return max(
		r.evaluate(chain{"raw", "PREROUTING"}, beforeNAT, nil).drops(),
		r.evaluate(chain{"filter", hook}, p, nil).drops())
}

// outcomes is a set of the things that a chain may do with a packet.
type outcomes int

const (
	accepted outcomes = 1 << iota
	dropped
	returned
)

func (o outcomes) drops() tristate {
	switch {
	case o == dropped:
		return yes
	case o&dropped != 0:
		return maybe
	}
	return no
}

// evaluate follows a packet through a chain, and takes both branches where a rule may or may not match.
func (r Rules) evaluate(c chain, p packet, callers []chain) (possible outcomes) {
	if slices.Contains(callers, c) {
		return returned // the kernel rejects a loop only once a built-in chain leads to it
	}
	for _, rule := range r[c] {
		matches := rule.matches(p)
		if matches == no {
			continue
		}
		continues := matches == maybe
		switch rule.target {
		case "ACCEPT":
			possible |= accepted
		case "DROP", "REJECT":
			possible |= dropped
		case "RETURN":
			possible |= returned
		default: // a target such as LOG acts like an empty chain
			result := r.evaluate(chain{c.table, rule.target}, p, append(callers, c))
			if result&returned != 0 && !rule.isGoto {
				result, continues = result&^returned, true
			}
			possible |= result
		}
		if !continues {
			return possible
		}
	}
	return possible | returned
}

func (r rule) matches(p packet) tristate {
	all := yes
	for _, c := range r.conditions {
		holds := c.holds(p)
		if c.negated {
			holds = holds.not()
		}
		all = min(all, holds)
	}
	return all
}

// knownModules are the match extensions that test nothing but their options.
var knownModules = []string{
	"tcp", "udp", "multiport", "conntrack", "state", "comment", "set", "iprange", "addrtype", "connmark",
}

// holds evaluates a condition without its negation. An unknown one, such as a rate limit, may hold.
func (c condition) holds(p packet) tristate {
	translated := p.To != p.published
	switch c.option {
	case "-m":
		return max(maybe, known(slices.Contains(knownModules, c.value)))
	case "-p":
		return known(c.value == p.protocol.String())
	case "-i":
		return isInterface(c.value, p.in)
	case "-o":
		return isInterface(c.value, p.Out)
	case "-s", "--ctorigsrc", "--src-range":
		return p.listed
	case "--match-set":
		if strings.HasSuffix(c.value, " src") {
			return p.listed
		}
	case "--sport", "--sports":
		const ephemeral = 50000
		return hasPort(c.value, ephemeral)
	case "-d":
		return hasAddress(c.value, p.To.Addr())
	case "--ctorigdst":
		return hasAddress(c.value, p.published.Addr())
	case "--dst-type":
		return known(hasWord(c.value, "LOCAL") && !translated || hasWord(c.value, "UNICAST") && translated)
	case "--dport", "--dports":
		return hasPort(c.value, p.To.Port())
	case "--ctorigdstport":
		return hasPort(c.value, p.published.Port())
	case "--ctstate", "--state":
		return known(hasWord(c.value, "NEW") || hasWord(c.value, "DNAT") && translated)
	case "--mark":
		return hasMark(c.value, p.mark)
	case "--ctdir":
		return known(c.value == "ORIGINAL")
	case "--tcp-flags":
		examined, set, _ := strings.Cut(c.value, " ")
		if hasWord(examined, "SYN") {
			return known(set == "SYN")
		}
		return known(set == "NONE")
	}
	return maybe
}

func hasWord(list, word string) bool { return slices.Contains(strings.Split(list, ","), word) }

func isInterface(pattern, name string) tristate {
	if prefix, ok := strings.CutSuffix(pattern, "+"); ok {
		return known(strings.HasPrefix(name, prefix))
	}
	return known(name == pattern)
}

// hasMark compares a mark with "value" or "value/mask".
func hasMark(text string, mark uint32) tristate {
	value, mask := uint32(0), ^uint32(0)
	if n, _ := fmt.Sscanf(text, "%v/%v", &value, &mask); n == 0 {
		return maybe
	}
	return known(mark&mask == value)
}

func hasAddress(subnet string, a netip.Addr) tristate {
	if one, err := netip.ParseAddr(subnet); err == nil {
		return known(one == a)
	}
	if prefix, err := netip.ParsePrefix(subnet); err == nil {
		return known(prefix.Contains(a))
	}
	return maybe
}

// hasPort looks for a port in a list such as "80,8000:8080".
func hasPort(list string, port uint16) tristate {
	for item := range strings.SplitSeq(list, ",") {
		bounds := strings.Split(item, ":")
		first, firstErr := strconv.Atoi(bounds[0])
		last, lastErr := strconv.Atoi(bounds[len(bounds)-1])
		if firstErr != nil || lastErr != nil {
			return maybe
		}
		if first <= int(port) && int(port) <= last {
			return yes
		}
	}
	return no
}
