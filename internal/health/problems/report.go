package problems

import (
	"cmp"
	"slices"
	"time"
)

// rank orders levels, the worst first.
var rank = map[Level]int{Failure: 0, Warning: 1, Ok: 2}

// Report contains the findings of one node.
type Report struct {
	NodeID   string `json:",omitempty"` // "" on a machine that is part of no cluster
	Hostname string
	// Role is manager or worker, "" on a machine that is part of no cluster.
	Role     string `json:",omitempty"`
	Version  string
	Time     time.Time
	Findings []Finding
}

// Cluster contains the leader's findings about the cluster, and the reports of all nodes that responded.
type Cluster struct {
	Findings []Finding
	Nodes    []Report
}

// Sort puts the worst findings first. Findings of one level keep their order.
func Sort(fs []Finding) {
	slices.SortStableFunc(fs, func(a, b Finding) int { return cmp.Compare(rank[a.Level], rank[b.Level]) })
}

// Worst returns the worst level of all findings.
func Worst(fs ...[]Finding) Level {
	worst := Ok
	for _, list := range fs {
		for _, f := range list {
			if rank[f.Level] < rank[worst] {
				worst = f.Level
			}
		}
	}
	return worst
}
