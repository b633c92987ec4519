package grouping

import (
	"fmt"
	"slices"
)

// candidate is a group that may yet fail to be formed.
type candidate struct {
	members []*member
	// reason is empty for a service that needs no group.
	reason string
	// bySocket is set if the members are together for the Docker socket, and not only for their data.
	bySocket bool
}

func (c candidate) String() string {
	if len(c.members) == 1 {
		return fmt.Sprintf("the replicas of %s (%s)", c.members[0].name(), c.reason)
	}
	var names []string
	for _, m := range c.members {
		names = append(names, m.name())
	}
	return fmt.Sprintf("%s (%s)", list(names), c.reason)
}

// isDeployed reports whether all members are in one group already.
func (c candidate) isDeployed() bool {
	name := c.members[0].was.Name
	return name != "" && !slices.ContainsFunc(c.members, func(m *member) bool { return m.was.Name != name })
}

// fallback returns the smaller candidates that take the place of one that cannot be formed. A deployed group is not
// dissolved because a further service cannot join it.
func (c candidate) fallback() (parts []candidate) {
	if len(c.members) == 1 {
		return nil
	}
	var rest []*member
	for _, m := range c.members {
		i := slices.IndexFunc(parts, func(p candidate) bool { return p.members[0].was.Name == m.was.Name })
		keepsGroup := m.was.Name != "" && !c.isDeployed() && (!c.bySocket || m.was.Reason == c.reason)
		switch {
		case !keepsGroup:
			rest = append(rest, m)
		case i < 0:
			parts = append(parts, candidate{members: []*member{m}, reason: m.was.Reason})
		default:
			parts[i].members = append(parts[i].members, m)
		}
	}
	if c.bySocket {
		return append(parts, byData(rest)...)
	}
	for _, m := range rest {
		parts = append(parts, alone(m))
	}
	return parts
}

// withDirectories returns those of the nodes that have the directories which the members have not used yet.
func (c candidate) withDirectories(nodes []string) []string {
	used := make(map[string]bool)
	for _, m := range c.members {
		for _, s := range m.locations {
			used[s.path] = used[s.path] || len(s.used) > 0
		}
	}
	for _, m := range c.members {
		for _, s := range m.locations {
			if !used[s.path] {
				nodes = intersect(nodes, s.choices)
			}
		}
	}
	return nodes
}
