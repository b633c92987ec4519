package grouping

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// candidate is a proposed placement group: services that should share a node, if a suitable one exists.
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

// eligible returns the nodes that meet the constraints of all members.
func (c candidate) eligible() []string {
	nodes := c.members[0].eligible
	for _, m := range c.members[1:] {
		nodes = intersect(nodes, m.eligible)
	}
	return nodes
}

func (c candidate) hasDirectories() bool {
	return slices.ContainsFunc(c.members, func(m *member) bool { return len(m.locations) > 0 })
}

// howToUnite is the advice for data that is on several nodes.
func (c candidate) howToUnite() string {
	const move = "to bring different volumes together, run 'miniswarm volume move VOLUME NODE'; "
	if c.hasDirectories() {
		return move + "to unite directories, scale the services to 0, copy the files to one node, and give each " +
			"service the constraint node.hostname==NODE; then deploy again"
	}
	return move + "to keep only one volume of a name, scale its services to 0, save the others with " +
		"'miniswarm volume export', and delete their data with 'miniswarm volume rm --node NODE VOLUME'; then deploy again"
}

// demand returns the tasks for which the candidate needs capacity.
func (c candidate) demand() []scheduler.Group {
	var services []*cluster.Service
	for _, m := range c.members {
		services = append(services, m.Service)
	}
	demand := volumeplace.Demand(services)
	for i, m := range c.members {
		// Without the group, a start-first update of such a member could use another node.
		startsFirst := m.Spec.UpdateConfig != nil && m.Spec.UpdateConfig.Order == swarm.UpdateOrderStartFirst
		if startsFirst && len(m.volumes)+len(m.paths) == 0 {
			demand[i].N++
		}
	}
	return demand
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
		switch {
		case !c.keepsDeployedGroup(m):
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

// keepsDeployedGroup reports whether a member stays in its present group if the candidate cannot be formed.
func (c candidate) keepsDeployedGroup(m *member) bool {
	if m.was.Name == "" {
		return false
	}
	if c.isDeployed() {
		return false // its present group is the one that cannot be formed
	}
	// Of a candidate for the Docker socket, only a group for that socket stays. The rest is grouped by its data again.
	return !c.bySocket || m.was.Reason == c.reason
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
