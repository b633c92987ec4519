package portfilter

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/shlex"
)

// Rules has the chains of one address family. The zero value has none, and accepts everything.
type Rules map[chain][]rule

type chain struct{ table, name string }

type rule struct {
	conditions []condition
	target     string
	// isGoto is set for -g: the target's chain does not return to this one.
	isGoto bool
	// destination is that of the target DNAT.
	destination netip.AddrPort
}

// condition is an option of a rule, such as "! -s 192.0.2.0/24".
type condition struct {
	negated bool
	option  string
	value   string
}

// Parse reads the output of iptables-save or ip6tables-save.
func Parse(saved string) (Rules, error) {
	if strings.Contains(saved, "# Table `filter' is incompatible") { // the command succeeds all the same
		return nil, errors.New("nft has added rules to the filter table that iptables cannot read")
	}
	all, table := Rules{}, ""
	var dropByPolicy []chain
	for line := range strings.Lines(saved) {
		if name, ok := strings.CutPrefix(line, "*"); ok {
			table = strings.TrimSpace(name)
		}
		if name, _, ok := strings.Cut(line, " DROP "); ok && strings.HasPrefix(name, ":") {
			dropByPolicy = append(dropByPolicy, chain{table, name[1:]})
		}
		if !strings.HasPrefix(line, "-A ") {
			continue
		}
		words, err := shlex.Split(line)
		if err != nil || len(words) < 2 {
			return nil, fmt.Errorf("cannot parse the rule %q", strings.TrimSpace(line))
		}
		c := chain{table, words[1]}
		all[c] = append(all[c], parseRule(words[2:]))
	}
	for _, c := range dropByPolicy {
		all[c] = append(all[c], rule{target: "DROP"})
	}
	return all, nil
}

func parseRule(words []string) (r rule) {
	beginsCondition := func(word string) bool { return word == "!" || strings.HasPrefix(word, "-") }
	negated := false
	for len(words) > 0 {
		option, rest := words[0], words[1:]
		n := slices.IndexFunc(rest, beginsCondition)
		if n < 0 {
			n = len(rest)
		}
		if option == "--comment" {
			n = min(1, len(rest)) // the text may look like an option
		}
		switch value := strings.Join(rest[:n], " "); option {
		case "-j", "-g":
			r.target, r.isGoto = value, option == "-g"
			if r.target == "DNAT" {
				r.destination, _ = netip.ParseAddrPort(rest[len(rest)-1]) // the engine writes no other form
			}
			return r
		case "!", "--comment":
		default:
			r.conditions = append(r.conditions, condition{negated, option, value})
		}
		negated, words = option == "!", rest[n:]
	}
	return r
}
