package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file places tasks by custom strategies, which score nodes in simulations.

// ScoreFunc is a custom strategy. It ranks nodes for a task in place of the cluster's strategy. It gets all nodes,
// ordered by id, and returns a score for each one that fits; nil excludes the node. Equal arguments must give equal
// scores. Only simulations have one, because it looks at every node for every task.
type ScoreFunc func(t *cluster.Task, nodes []NodeState) ([]Score, error)

// Score says how good a node is for a task. The highest wins.
type Score interface {
	fmt.Stringer
	// Compare returns a positive number if this score is the higher one, and 0 if both are equal.
	Compare(Score) int
}

// NodeState is what the scheduler knows of a node. It is valid during one call of a [ScoreFunc].
type NodeState struct {
	Node *cluster.Node
	// Fits is set if the node passes all filters.
	Fits                     bool
	FreeNanoCPUs, FreeMemory int64
	// The counts are as in [NodeResult].
	RecentFailures, ServiceTasks, ActiveTasks int

	accounts *Accounts
	entry    *node
}

// Services returns the numbers of the node's active tasks, by the id of their service.
func (n *NodeState) Services() map[string]int {
	tasks := make(map[string]int)
	for id, s := range n.accounts.services {
		if count := s.count(n.entry.num); count > 0 {
			tasks[id] = int(count)
		}
	}
	return tasks
}

// FreeResources returns the node's free generic resources, by kind.
func (n *NodeState) FreeResources() map[string]int64 {
	free := make(map[string]int64)
	for kind, g := range n.entry.generic {
		free[kind] = g.left()
	}
	return free
}

// scoring is a ScoreFunc in use. After its first error it is not called again.
type scoring struct {
	name  Strategy
	score ScoreFunc
	err   error
}

// SetScores lets f rank the nodes from now on. name is for explanations.
func (a *Accounts) SetScores(name Strategy, f ScoreFunc) { a.scoring = &scoring{name: name, score: f} }

// ScoreErr returns the first error of the function that was last given to SetScores. No task got a node after it.
func (a *Accounts) ScoreErr() error {
	if a.scoring == nil {
		return nil
	}
	return a.scoring.err
}

// scoredNode is a node that passes the filters and has a score.
type scoredNode struct {
	candidate
	score Score
	// branches has the service's tasks in each branch that the node is in, by the level of the preference.
	branches []int
}

// compareScored ranks two nodes. The usual ranking breaks ties.
func compareScored(x, y scoredNode) int {
	return cmp.Or(y.score.Compare(x.score), slices.Compare(x.branches, y.branches), x.compareFully(&y.candidate))
}

// scoreNodes returns the nodes that may get the task, and counts the others.
func (a *Accounts) scoreNodes(t *cluster.Task, d *requirements, now time.Time) (fit []scoredNode, out filterCounts) {
	nodes, failures := make([]NodeState, len(a.sorted())), a.failures[versionOf(t)]
	for i, nd := range a.sorted() {
		f := d.firstFailed(nd)
		if f != filterNone {
			out[f]++
		}
		nodes[i] = NodeState{
			Node: nd.obj, Fits: f == filterNone, FreeNanoCPUs: nd.cpu - nd.usedCPU, FreeMemory: nd.mem - nd.usedMem,
			RecentFailures: int(recentFailures(failures[nd.num], now)),
			ServiceTasks:   int(d.service.count(nd.num)), ActiveTasks: int(nd.active), accounts: a, entry: nd,
		}
	}
	var scores []Score
	if a.scoring.err == nil {
		scores, a.scoring.err = a.scoring.score(t, nodes)
	}
	var branchTasks map[string]int
	if len(d.rules.spread) > 0 {
		branchTasks = d.branchTasks()
	}
	for i, n := range nodes {
		if !n.Fits {
			continue
		}
		if a.scoring.err != nil || scores[i] == nil {
			out[FilterStrategy]++
			continue
		}
		c := scoredNode{score: scores[i]}
		c.node, c.service, c.total = n.entry, int32(n.ServiceTasks), int32(n.ActiveTasks)
		if n.RecentFailures >= failureLimit {
			c.failures = int32(n.RecentFailures)
		}
		var path []string
		for _, descriptor := range d.rules.spread {
			value, _ := label(descriptor, n.Node)
			path = append(path, value)
			c.branches = append(c.branches, branchTasks[branchKey(path)])
		}
		fit = append(fit, c)
	}
	return fit, out
}

// placeByScores is Place with a ScoreFunc: one task after the other goes to the best node.
func (a *Accounts) placeByScores(g Group, now time.Time) Result {
	p := groupPlacement{a: a, requirements: a.requirementsOf(g.Task), left: max(g.N, 0)}
	var winners []candidate // with the counts that choiceOf expects
	for p.left > 0 {
		var fit []scoredNode
		if fit, p.rejected = a.scoreNodes(g.Task, p.requirements, now); len(fit) == 0 {
			break
		}
		best := slices.MinFunc(fit, compareScored).candidate
		p.assign(best.node)
		p.book(&candidate{node: best.node, placed: 1})
		i := slices.IndexFunc(winners, func(c candidate) bool { return c.node == best.node })
		if i < 0 {
			i, winners = len(winners), append(winners, best)
		}
		winners[i].placed++
		winners[i].service++
		winners[i].total++
	}
	res := Result{Placements: p.placements}
	if p.left > 0 {
		res.Explanation = p.explanation()
	}
	d := &res.Decision
	p.summarize(d, g, now)
	d.Strategy, d.Explanation, d.WinnerNodes = a.scoring.name, res.Explanation, len(winners)
	for i := range winners[:min(len(winners), maxWinners)] {
		d.Winners = append(d.Winners, choiceOf(&winners[i]))
	}
	d.Failing = make(map[string]int)
	for num, times := range a.failures[versionOf(g.Task)] {
		d.Failing[a.byNumber[num].id] = int(recentFailures(times, now)) // a ScoreFunc sees those below the limit too
	}
	p.finish()
	return res
}

// explainScores ranks the table of a full decision by scores.
func (a *Accounts) explainScores(d *Decision, t *cluster.Task, now time.Time) {
	fit, out := a.scoreNodes(t, a.requirementsOf(t), now)
	slices.SortFunc(fit, compareScored)
	ranks := make(map[string]int)
	for i, c := range fit {
		ranks[c.node.id] = i + 1
	}
	for i := range d.Table {
		row := &d.Table[i]
		switch row.Rank, row.ReservedPercent = ranks[row.NodeID], 0; {
		case row.Rank > 0:
			row.Score = fit[row.Rank-1].score.String()
		case row.Fits && a.scoring.err != nil:
			row.Fits = false
			row.Filters = append(row.Filters, FilterResult{FilterStrategy, false, "the strategy has failed"})
		case row.Fits:
			row.Fits, row.Score = false, "None"
			row.Filters = append(row.Filters, FilterResult{FilterStrategy, false, string(d.Strategy) + " returned None"})
		}
	}
	slices.SortFunc(d.Table, func(x, y NodeResult) int {
		return cmp.Or(boolInt(y.Fits)-boolInt(x.Fits), x.Rank-y.Rank, cmp.Compare(x.NodeID, y.NodeID))
	})
	d.Rejected, d.RunnersUp = out.list(), nil
	for i := 1; i < min(len(fit), 1+maxRunnersUp); i++ {
		d.RunnersUp = append(d.RunnersUp, choiceOf(&fit[i].candidate))
	}
	switch {
	case a.scoring.err != nil:
		d.Why = a.scoring.err.Error()
	case len(fit) == 0 && out[FilterStrategy] > 0:
		d.Why = fmt.Sprintf("%s returned None for every node that passes the filters", d.Strategy)
	case len(fit) == 1:
		d.Why = fmt.Sprintf("%s is the only suitable node; its score is %s", fit[0].node.name(), fit[0].score)
	case len(fit) > 1:
		d.Why = whyScored(fit[0], fit[1])
	}
}

// whyScored returns why the best node ranks before the next one.
func whyScored(best, next scoredNode) string {
	b, n := best.node.name(), next.node.name()
	tie := "the lower node id decides"
	switch {
	case best.score.Compare(next.score) > 0:
		return fmt.Sprintf("%s has the highest score: %s, %s has %s", b, best.score, n, next.score)
	case !slices.Equal(best.branches, next.branches):
		tie = "the placement preferences decide"
	case best.failures != next.failures:
		tie = "the service failed more often on " + n
	case best.service != next.service:
		tie = b + " has fewer tasks of this service"
	case best.total != next.total:
		tie = b + " has fewer tasks in total"
	}
	return fmt.Sprintf("%s and %s both have the score %s; %s", b, n, best.score, tie)
}

func boolInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
