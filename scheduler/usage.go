package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

// Resources are amounts of what tasks can reserve.
type Resources struct {
	NanoCPUs    int64
	MemoryBytes int64
	// Generic has the number of generic resources, by kind.
	Generic map[string]int64 `json:",omitempty"`
}

// NodeUsage says what is reserved and free on a node, as the scheduler counts it.
type NodeUsage struct {
	NodeID, Hostname    string
	State, Availability string
	// Tasks counts the tasks of services that hold their reservations: from ASSIGNED until they have stopped.
	Tasks                 int
	Total, Reserved, Free Resources
	// Limit is the sum of the tasks' limits. It may exceed Total; the scheduler does not look at it.
	Limit Resources
}

// Usage returns the usage of all nodes, ordered by [CompareNames] of their hostnames.
func Usage(snap *cluster.Snapshot) []NodeUsage {
	all := make([]NodeUsage, 0, snap.Len(cluster.KindNode))
	for n := range snap.Nodes() {
		all = append(all, UsageOf(snap, n))
	}
	slices.SortStableFunc(all, func(a, b NodeUsage) int { return CompareNames(a.Hostname, b.Hostname) })
	return all
}

// UsageOf returns the usage of one node.
func UsageOf(snap *cluster.Snapshot, n *cluster.Node) NodeUsage {
	has := n.Description.Resources
	u := NodeUsage{
		NodeID: n.ID, Hostname: n.Description.Hostname,
		State: string(n.State()), Availability: string(availability(n)),
		Total: Resources{NanoCPUs: has.NanoCPUs, MemoryBytes: has.MemoryBytes},
	}
	var nd node
	nd.setGenericCapacity(has.GenericResources)
	for t := range snap.TasksOfNode(n.ID) {
		if !placed(t) || t.Attachment() {
			continue
		}
		u.Tasks++
		nd.claim(t.GenericResources, 1)
		if r := reservations(t); r != nil {
			u.Reserved.NanoCPUs += r.NanoCPUs
			u.Reserved.MemoryBytes += r.MemoryBytes
		}
		if r := t.Spec.Resources; r != nil && r.Limits != nil {
			u.Limit.NanoCPUs += r.Limits.NanoCPUs
			u.Limit.MemoryBytes += r.Limits.MemoryBytes
		}
	}
	u.Free.NanoCPUs = max(0, has.NanoCPUs-u.Reserved.NanoCPUs)
	u.Free.MemoryBytes = max(0, has.MemoryBytes-u.Reserved.MemoryBytes)
	if len(nd.generic) > 0 {
		u.Total.Generic, u.Reserved.Generic, u.Free.Generic = map[string]int64{}, map[string]int64{}, map[string]int64{}
	}
	for kind, g := range nd.generic {
		u.Total.Generic[kind], u.Reserved.Generic[kind], u.Free.Generic[kind] = g.total(), g.total()-g.left(), g.left()
	}
	return u
}

// CompareNames orders names as people do: a number at the end counts by its value, so node2 comes before node10.
func CompareNames(a, b string) int {
	const digits = "0123456789"
	return cmp.Or(
		strings.Compare(strings.TrimRight(a, digits), strings.TrimRight(b, digits)),
		cmp.Compare(len(a), len(b)),
		strings.Compare(a, b),
	)
}

// FormatCPUs formats billionths of a CPU as the scheduler's explanations do: "0.5".
func FormatCPUs(nano int64) string { return cpus(nano) }
