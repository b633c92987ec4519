package scheduler

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

const (
	nodeLabelPrefix   = "node.labels."
	engineLabelPrefix = "engine.labels."
)

// Constraint is one placement constraint, such as node.labels.zone==a.
type Constraint struct {
	// Key names the value of the node to compare, as the user wrote it.
	Key string
	// Equal is true for == and false for !=.
	Equal bool
	// Value is compared with the node's value, without regard to case.
	Value string
}

func (c Constraint) String() string {
	op := "!="
	if c.Equal {
		op = "=="
	}
	return c.Key + op + c.Value
}

// ParseConstraints parses placement constraints. Its errors have the text of Docker Swarm's and can be returned to the
// user.
func ParseConstraints(exprs []string) ([]Constraint, error) {
	cs := make([]Constraint, 0, len(exprs))
	for _, e := range exprs {
		// Swarm looks for == in the whole expression before it looks for !=.
		key, value, equal := strings.Cut(e, "==")
		if !equal {
			var found bool
			if key, value, found = strings.Cut(e, "!="); !found {
				return nil, errors.New("constraint expected one operator from ==, !=")
			}
		}
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		if !validConstraintKey(key) {
			return nil, fmt.Errorf("key '%s' is invalid", key)
		}
		if !validConstraintValue(value) {
			return nil, fmt.Errorf("value '%s' is invalid", value)
		}
		cs = append(cs, Constraint{Key: key, Equal: equal, Value: value})
	}
	return cs, nil
}

func asciiLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }
func asciiDigit(c byte) bool  { return c >= '0' && c <= '9' }

// validConstraintKey reports whether s has at least two characters: a letter or underscore, then letters, digits, - _
// or dots.
func validConstraintKey(s string) bool {
	if len(s) < 2 {
		return false
	}
	if !asciiLetter(s[0]) && s[0] != '_' {
		return false
	}
	for i := 1; i < len(s); i++ {
		if !asciiLetter(s[i]) && !asciiDigit(s[i]) && !strings.ContainsRune("-_.", rune(s[i])) {
			return false
		}
	}
	return true
}

func validConstraintValue(s string) bool {
	for i := range len(s) {
		if !asciiLetter(s[i]) && !asciiDigit(s[i]) && !strings.ContainsRune(":-_ \t\n\f\r.*()?+[]\\^$|/", rune(s[i])) {
			return false
		}
	}
	return s != ""
}

// Matches reports whether the node meets the constraint. An unknown key and a malformed address never match, whatever
// the operator is. A missing label is an empty string.
func (c Constraint) Matches(n *cluster.Node) bool {
	if strings.EqualFold(c.Key, "node.ip") {
		return c.matchesIP(n.Status.Addr)
	}
	have, known := attribute(c.Key, n)
	return known && strings.EqualFold(c.Value, have) == c.Equal
}

// matchesIP compares the node's address with an address or a network in CIDR form.
func (c Constraint) matchesIP(text string) bool {
	addr, _ := netip.ParseAddr(text) // on an error the zero address, which matches nothing
	if want, err := netip.ParseAddr(c.Value); err == nil {
		return (want.Unmap() == addr.Unmap()) == c.Equal
	}
	subnet, err := netip.ParsePrefix(c.Value)
	return err == nil && subnet.Contains(addr.Unmap()) == c.Equal
}

// attribute returns the node's value for a constraint key other than node.ip.
func attribute(key string, n *cluster.Node) (value string, known bool) {
	switch {
	case strings.EqualFold(key, "node.id"):
		return n.ID, true
	case strings.EqualFold(key, "node.hostname"):
		return n.Description.Hostname, true
	case strings.EqualFold(key, "node.role"):
		return string(n.Role), true
	case strings.EqualFold(key, "node.platform.os"):
		return n.Description.Platform.OS, true
	case strings.EqualFold(key, "node.platform.arch"):
		return n.Description.Platform.Architecture, true
	}
	return label(key, n)
}

// label returns the node's value for node.labels.X or engine.labels.X. The case of the prefix does not matter, the case
// of X does.
func label(key string, n *cluster.Node) (value string, known bool) {
	switch {
	case hasLabelPrefix(key, nodeLabelPrefix):
		return n.Spec.Labels[key[len(nodeLabelPrefix):]], true
	case hasLabelPrefix(key, engineLabelPrefix):
		return n.Description.Engine.Labels[key[len(engineLabelPrefix):]], true
	}
	return "", false
}

func hasLabelPrefix(key, prefix string) bool {
	return len(key) > len(prefix) && strings.EqualFold(key[:len(prefix)], prefix)
}

// known reports whether nodes have a value for the key. A constraint with an unknown key matches no node.
func (c Constraint) known() bool {
	_, known := attribute(c.Key, &cluster.Node{})
	return known || strings.EqualFold(c.Key, "node.ip")
}

// UnmatchableConstraints returns a warning for each constraint that no node can match. It returns nothing for a list
// that does not parse, as in MeetsConstraints.
func UnmatchableConstraints(exprs []string) []string {
	cs, err := ParseConstraints(exprs)
	if err != nil {
		return nil
	}
	var why []string
	for _, c := range cs {
		if !c.known() {
			why = append(why, c.explain(&cluster.Node{}))
		}
	}
	return why
}

// explain returns why the node does not meet the constraint.
func (c Constraint) explain(n *cluster.Node) string {
	have, _ := attribute(c.Key, n)
	if strings.EqualFold(c.Key, "node.ip") {
		have = n.Status.Addr
	}
	switch {
	case !c.known():
		return fmt.Sprintf("no node can match the constraint %s: unknown key %s; "+
			"use a key such as node.hostname, node.role or node.labels.zone", c, c.Key)
	case c.Equal:
		return fmt.Sprintf("%s is %q, must be %q", c.Key, have, c.Value)
	}
	return fmt.Sprintf("%s is %q, must not be %q", c.Key, have, c.Value)
}

// MeetsConstraints reports whether the node meets all constraints. As in Swarm, every node meets a list that does not
// parse. The API refuses such lists.
func (a *Accounts) MeetsConstraints(constraints []string, n *cluster.Node) bool {
	if len(constraints) == 0 {
		return true
	}
	if !slices.Equal(a.lastConstraints, constraints) {
		parsed, err := ParseConstraints(constraints)
		if err != nil {
			parsed = nil
		}
		// Callers check one list for many nodes, so the parsed list is kept.
		a.lastConstraints, a.lastParsed = slices.Clone(constraints), parsed
	}
	return meetsAll(a.lastParsed, n)
}

func meetsAll(cs []Constraint, n *cluster.Node) bool {
	for _, c := range cs {
		if !c.Matches(n) {
			return false
		}
	}
	return true
}
