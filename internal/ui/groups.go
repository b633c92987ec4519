package ui

import (
	"maps"
	"net/url"
	"slices"
	"strconv"

	"github.com/miniswarm/miniswarm/scheduler"
)

// The web UI's cluster map draws at most maxNodes nodes one by one. This file collapses a larger cluster into groups,
// by label or by name, that the user can open. A moment is the cluster at one step of the timeline.

// group stands for many nodes on the map.
type group struct {
	Name string `json:"name"`
	// Filter is what the query needs in addition to show the nodes of this group.
	Filter string `json:"filter"`
	Nodes  int    `json:"nodes"`
	Down   int    `json:"down"`
	Tasks  int    `json:"tasks"`
	// Cells has a character for each node: x if it is down, p if it takes no tasks, 0 if it has none, and 1 to 4 for
	// the reserved quarters of its scarcer resource.
	Cells string `json:"cells"`
}

// selectNodes returns the nodes that a query selects, or groups of them if they are too many. In the query, groupBy is
// the key of a label, group is the name of one group by that label, and from is the position of the first node.
func (m *moment) selectNodes(nodes []scheduler.NodeUsage, query url.Values) ([]scheduler.NodeUsage, []group) {
	byLabel := map[string][]scheduler.NodeUsage{}
	if key := query.Get("groupBy"); key != "" {
		for _, n := range nodes {
			name := "no " + key
			if value, ok := m.snap.Node(n.NodeID).Spec.Labels[key]; ok {
				name = key + "=" + value
			}
			byLabel[name] = append(byLabel[name], n)
		}
	}
	if query.Has("group") {
		nodes, byLabel = byLabel[query.Get("group")], nil
	}
	if from, err := strconv.Atoi(query.Get("from")); err == nil {
		nodes, _ = limited(nodes[min(max(0, from), len(nodes)):], maxNodes)
	}
	if len(nodes) <= maxNodes {
		return nodes, nil
	}
	var groups []group
	if len(byLabel) > 0 && len(byLabel) <= maxGroups {
		for _, name := range slices.Sorted(maps.Keys(byLabel)) {
			groups = append(groups, m.group(name, "group="+url.QueryEscape(name), byLabel[name]))
		}
		return nil, groups
	}
	for chunk := range slices.Chunk(nodes, maxNodes) {
		name := chunk[0].Hostname + " – " + chunk[len(chunk)-1].Hostname
		groups = append(groups, m.group(name, "from="+strconv.Itoa(len(groups)*maxNodes), chunk))
	}
	return nil, groups
}

// maxGroups is how many values a label may have. With more, nodes are grouped by name.
const maxGroups = 1000

func (m *moment) group(name, filter string, nodes []scheduler.NodeUsage) group {
	g := group{Name: name, Filter: filter, Nodes: len(nodes)}
	cells := make([]byte, len(nodes))
	for i, n := range nodes {
		g.Tasks += n.Tasks
		switch state := nodeState(m.snap.Node(n.NodeID)); {
		case state == "down":
			cells[i] = 'x'
			g.Down++
		case state != "ready":
			cells[i] = 'p'
		case n.Tasks == 0:
			cells[i] = '0'
		default:
			cpu := 4 * n.Reserved.NanoCPUs / max(1, n.Total.NanoCPUs)
			memory := 4 * n.Reserved.MemoryBytes / max(1, n.Total.MemoryBytes)
			cells[i] = '1' + byte(min(3, max(0, cpu, memory)))
		}
	}
	g.Cells = string(cells)
	return g
}
