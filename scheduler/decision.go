package scheduler

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// This file defines the record that explains a placement, and fills in its short form. A group is a number of identical
// tasks that are placed together. Placement preferences split the nodes into a tree of branches, whose leaves hold the
// nodes (tree.go). A candidate is a node that has passed the filters.

// Limits of the short form of a Decision.
const (
	maxWinners   = 8
	maxRunnersUp = 3
	// lookAhead limits how many nodes are checked only to name runners-up.
	lookAhead = 16
)

// Decision says how tasks were placed. Every [Result] has the short form, which costs little. [Accounts.Explain]
// computes the full form, with Table. Both can be stored as JSON.
//
// A decision does not depend on chance: Index, Time and the task reproduce it.
type Decision struct {
	ServiceID string `json:"service_id,omitempty"`
	Service   string `json:"service,omitempty"`
	// TaskID is the explained task, or one task of the group.
	TaskID string `json:"task_id,omitempty"`
	// Index is the log index of the state that the decision is based on, see SetIndex.
	Index uint64    `json:"index,omitempty"`
	Time  time.Time `json:"time"`
	// Wanted is the number of tasks in the group, Placed the number of those that got a node.
	Wanted int `json:"wanted"`
	Placed int `json:"placed"`
	// Nodes is the number of nodes in the cluster.
	Nodes int `json:"nodes"`
	// Examined is the number of nodes that were checked before all tasks had a node, without those that their own
	// description excludes. The remaining nodes would have ranked lower.
	Examined int `json:"examined"`
	// Rejected counts nodes by the filter that excluded them. In the short form, the filter ready and those from plugin
	// to gpus count all nodes, and the others count the examined nodes only.
	Rejected []Rejection `json:"rejected,omitempty"`
	// Winners are the chosen nodes, at most the first 8. WinnerNodes is the number of all chosen nodes.
	Winners     []Choice `json:"winners,omitempty"`
	WinnerNodes int      `json:"winner_nodes"`
	// RunnersUp are the nodes that rank next, as far as they were examined.
	RunnersUp []Choice `json:"runners_up,omitempty"`
	// Explanation is Swarm's text for tasks that fit nowhere.
	Explanation string `json:"explanation,omitempty"`
	// Strategy is the one that placed the tasks, and empty for Spread.
	Strategy Strategy `json:"strategy,omitempty"`
	// Uneven is set if Spread has placed them less evenly than Even would have.
	Uneven *Uneven `json:"uneven,omitempty"`
	// Failing has the recent failures of the nodes that ranked last because of them, by node id.
	Failing map[string]int `json:"failing,omitempty"`

	// The fields below belong to the full form.

	// CurrentNode is the node that the task is on. Table does not count the task itself.
	CurrentNode string `json:"current_node,omitempty"`
	// Spread has the descriptors of the placement preferences that apply.
	Spread []string `json:"spread,omitempty"`
	// Why says why the first of Winners was chosen, for people to read.
	Why string `json:"why,omitempty"`
	// Table has every node: first those that fit, by rank, then the others, by id.
	Table []NodeResult `json:"table,omitempty"`
}

// Rejection counts the nodes that a filter excluded.
type Rejection struct {
	Filter Filter `json:"filter"`
	Nodes  int    `json:"nodes"`
}

// Choice is a node with the values that ranked it before the group was placed.
type Choice struct {
	NodeID   string `json:"node_id"`
	Hostname string `json:"hostname,omitempty"`
	// Tasks is how many tasks of the group the node got.
	Tasks int `json:"tasks,omitempty"`
	// RecentFailures counts failures of this service and spec version. Fewer than five are shown as 0, because they do
	// not affect the ranking.
	RecentFailures int `json:"recent_failures,omitempty"`
	// ServiceTasks counts the active tasks of the service on the node, ActiveTasks those of all services.
	ServiceTasks int `json:"service_tasks"`
	ActiveTasks  int `json:"active_tasks"`
	// ReservedPercent is as in [NodeResult].
	ReservedPercent float64 `json:"reserved_percent,omitempty"`
}

// NodeResult is one row of the full form.
type NodeResult struct {
	NodeID   string `json:"node_id"`
	Hostname string `json:"hostname,omitempty"`
	Fits     bool   `json:"fits"`
	// Filters has the results of all filters that the task enables, also after the first that fails.
	Filters []FilterResult `json:"filters"`
	// RecentFailures counts failures of this service and spec version within five minutes. Five or more put the node
	// last.
	RecentFailures int `json:"recent_failures"`
	ServiceTasks   int `json:"service_tasks"`
	ActiveTasks    int `json:"active_tasks"`
	// ReservedPercent is the reserved share of CPUs or memory, whichever is larger. Only the strategy Pack sets it.
	ReservedPercent float64 `json:"reserved_percent,omitempty"`
	// Score is what a [ScoreFunc] gave the node, "None" if it excluded the node. It is empty if none was asked.
	Score string `json:"score,omitempty"`
	// Rank is the rank among the nodes that fit, 1 for the best; 0 if the node does not fit.
	Rank int `json:"rank,omitempty"`
	// Branch has the node's values for the spread preferences.
	Branch []string `json:"branch,omitempty"`
	Winner bool     `json:"winner,omitempty"`
}

// Lacks returns what excludes the node, "" if nothing does.
func (v *NodeResult) Lacks() string {
	var lacks []string
	for _, f := range v.Filters {
		if !f.Passed {
			lacks = append(lacks, f.Detail)
		}
	}
	return strings.Join(lacks, "; ")
}

// LacksOnly reports whether no other filter than f excludes the node.
func (v *NodeResult) LacksOnly(f Filter) bool {
	return !slices.ContainsFunc(v.Filters, func(r FilterResult) bool { return !r.Passed && r.Filter != f })
}

// FilterResult is the result of one filter for one node.
type FilterResult struct {
	Filter Filter `json:"filter"`
	Passed bool   `json:"passed"`
	// Detail has the compared numbers or values, for people to read.
	Detail string `json:"detail"`
}

func choiceOf(c *candidate) Choice {
	ch := Choice{
		NodeID: c.node.id, Tasks: int(c.placed), RecentFailures: int(c.failures),
		ServiceTasks: int(c.service - c.placed), ActiveTasks: int(c.total - c.placed),
		ReservedPercent: percent(c.reserved),
	}
	if c.node.obj != nil {
		ch.Hostname = c.node.obj.Description.Hostname
	}
	return ch
}

// summarize writes the short form of the decision.
func (p *groupPlacement) summarize(d *Decision, g Group, now time.Time) {
	d.ServiceID, d.Service, d.TaskID = g.Task.ServiceID, g.Task.ServiceAnnotations.Name, g.Task.ID
	d.Index, d.Time, d.Wanted, d.Placed, d.Nodes = p.a.index, now, g.N, len(p.placements), len(p.a.sorted())
	switch {
	case p.pack:
		d.Strategy = Pack
	case p.a.strategy == Even:
		d.Strategy = Even
	case d.Placed > 1:
		d.Uneven, _, _ = findUneven(&p.eligible.root, p.rules.spread)
	}
	if !p.passed {
		d.Examined = d.Nodes
		d.Rejected = p.rejected.list()
		return
	}
	if len(p.failing) > 0 {
		d.Failing = make(map[string]int, len(p.failing))
		for num, n := range p.failing {
			d.Failing[p.a.byNumber[num].id] = int(n)
		}
	}
	// With several branches, the runners-up are chosen from the examined nodes: a search in every branch would cost too
	// much.
	if r := p.leaves[0]; len(p.leaves) == 1 && p.eligible.root.leaf != nil && !r.hasAhead {
		r.ahead, r.hasAhead = r.ranker.next(lookAhead)
	}
	var won, next [maxWinners]*candidate
	winners, runners := won[:0], next[:0]
	ranked := len(p.leaves) == 1 && p.leaves[0].visits == 1 // the candidates are in the order of their ranks
	for _, r := range p.leaves {
		r.each(func(c *candidate) {
			switch {
			case c.placed > 0:
				d.WinnerNodes++
				if !ranked || len(winners) < maxWinners {
					winners = keepBest(winners, c, maxWinners)
				}
			case !ranked || len(runners) < maxRunnersUp:
				runners = keepBest(runners, c, maxRunnersUp)
			}
		})
	}
	choices := make([]Choice, len(winners)+len(runners))
	for i, c := range winners {
		choices[i] = choiceOf(c)
	}
	for i, c := range runners {
		choices[len(winners)+i] = choiceOf(c)
	}
	d.Winners, d.RunnersUp = choices[:len(winners):len(winners)], choices[len(winners):]
	d.Examined = p.examined
	for f := range p.rejected {
		p.rejected[f] += p.eligible.excluded[f]
	}
	d.Rejected = p.rejected.list()
}

// list returns the counts that are not 0.
func (c *filterCounts) list() []Rejection {
	n := 0
	for f := filterNone + 1; f < filterCount; f++ {
		if c[f] > 0 {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	list := make([]Rejection, 0, n)
	for f := filterNone + 1; f < filterCount; f++ {
		if c[f] > 0 {
			list = append(list, Rejection{f, c[f]})
		}
	}
	return list
}

// keepBest inserts c into the k best candidates, ordered as they ranked before the group was placed.
func keepBest(best []*candidate, c *candidate, k int) []*candidate {
	at := len(best)
	for at > 0 && before(c, best[at-1]) < 0 {
		at--
	}
	if at == k {
		return best
	}
	if len(best) == k {
		best = best[:k-1]
	}
	return slices.Insert(best, at, c)
}

// before compares two candidates by their ranks before the group was placed.
func before(x, y *candidate) int {
	if x.pack {
		return x.compareFully(y)
	}
	if r := cmp.Or(int(x.failures-y.failures), int(x.service-x.placed-y.service+y.placed),
		int(x.total-x.placed-y.total+y.placed)); r != 0 {
		return r
	}
	return cmp.Compare(x.node.id, y.node.id)
}
