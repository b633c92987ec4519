package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
)

// This file explains why a task gets its node. It repeats the placement on the Accounts, the scheduler's index of nodes
// and their usage, and undoes the bookings (resource reservations) afterwards. A group is a number of identical tasks
// that are placed together. A branch is the nodes with one value of a placement preference, such as a zone.

// Explain returns the full decision for one task: the results of all filters for every node, the ranking, which node
// the task would get and why. If the task has a node, its use of resources is left out, so that the table shows what
// the other tasks leave for it. Explain books nothing.
func (a *Accounts) Explain(t *cluster.Task, now time.Time) Decision {
	if placed(t) {
		a.addTask(t, -1)
		defer a.addTask(t, 1)
	}
	bare := *t
	bare.NodeID = ""
	d := a.explainResult(&bare, a.tryPlace(Group{Task: &bare, N: 1}, now), now)
	d.CurrentNode = t.NodeID
	return d
}

// ExplainInGroup returns the full decision for task i of a group that has not been placed yet. The table counts the
// earlier tasks of the group. ExplainInGroup books nothing.
func (a *Accounts) ExplainInGroup(g Group, i int, now time.Time) Decision {
	group := a.tryPlace(g, now)
	placements := group.Placements
	defer a.addTasks(assigned(g.Task, placements[:min(i, len(placements))]))()
	res := a.tryPlace(Group{Task: g.Task, N: 1}, now)
	chosen, alone := nodeOf(placements, i), nodeOf(res.Placements, 0)
	if chosen == alone || chosen == "" || alone == "" {
		return a.explainResult(g.Task, res, now)
	}
	nd := a.byID[chosen]
	res.Placements = placements[i : i+1]
	res.Decision.Winners = []Choice{choiceOf(&candidate{
		node: nd, placed: 1, service: a.services[g.Task.ServiceID].count(nd.num) + 1, total: nd.active + 1,
	})}
	d := a.explainResult(g.Task, res, now)
	among := "the suitable nodes"
	if len(d.Spread) > 0 {
		value, _ := label(d.Spread[0], nd.obj)
		among = fmt.Sprintf("the values of %s (%s has %q)", d.Spread[0], nd.name(), value)
	}
	d.Why = fmt.Sprintf("it is one of %d tasks that were placed together and divided among %s; "+
		"ranking the nodes again for it would have chosen %s", g.N, among, a.byID[alone].name())
	if d.Uneven = group.Decision.Uneven; d.Uneven != nil {
		d.Why += fmt.Sprintf(". Swarm's rule was uneven: %s, which the strategy even avoids", d.Uneven)
	}
	return d
}

// tryPlace is Place without bookings.
func (a *Accounts) tryPlace(g Group, now time.Time) Result {
	defer a.rollbackTo(len(a.bookings.groups))
	return a.Place(g, now)
}

// nodeOf returns the node of task i of a group, "" if the task got none.
func nodeOf(placements []Placement, i int) string {
	if i >= len(placements) {
		return ""
	}
	return placements[i].NodeID
}

// assigned returns a copy of t for each placement.
func assigned(t *cluster.Task, placements []Placement) []*cluster.Task {
	copies := make([]*cluster.Task, len(placements))
	for i, p := range placements {
		c := *t
		c.ID, c.NodeID, c.GenericResources = "", p.NodeID, p.GenericResources
		c.DesiredState = swarm.TaskStateRunning
		copies[i] = &c
	}
	return copies
}

// addTasks counts tasks on their nodes until undo is called.
func (a *Accounts) addTasks(all []*cluster.Task) (undo func()) {
	for _, t := range all {
		a.addTask(t, 1)
	}
	return func() {
		for _, t := range all {
			a.addTask(t, -1)
		}
	}
}

// explainResult returns the full form of the decision about one task.
func (a *Accounts) explainResult(t *cluster.Task, res Result, now time.Time) Decision {
	d := res.Decision
	dem := a.requirementsOf(t)
	d.Spread = dem.rules.spread
	d.Examined = len(a.sorted())
	bad := a.failures[versionOf(t)]
	fit := make([]candidate, 0, len(a.sorted()))
	count := filterCounts{}
	rows := make(map[string]*NodeResult, len(a.sorted()))
	for _, nd := range a.sorted() {
		row := &NodeResult{
			NodeID: nd.id, Hostname: nd.obj.Description.Hostname, Filters: dem.filterResults(nd),
			RecentFailures: int(recentFailures(bad[nd.num], now)),
			ServiceTasks:   int(dem.service.count(nd.num)), ActiveTasks: int(nd.active),
			Winner: len(res.Placements) > 0 && res.Placements[0].NodeID == nd.id,
		}
		for _, s := range d.Spread {
			value, _ := label(s, nd.obj)
			row.Branch = append(row.Branch, value)
		}
		c := candidate{node: nd, service: int32(row.ServiceTasks), total: nd.active, pack: dem.pack}
		if dem.pack {
			c.reserved = nd.reservedShare()
			row.ReservedPercent = percent(c.reserved)
		}
		f := dem.firstFailed(nd)
		row.Fits = f == filterNone
		if row.Fits {
			if row.RecentFailures >= failureLimit {
				c.failures = int32(row.RecentFailures)
			}
			fit = append(fit, c)
		} else {
			count[f]++
		}
		rows[nd.id] = row
	}
	d.Rejected = count.list()
	slices.SortFunc(fit, func(x, y candidate) int { return x.compareFully(&y) })
	for i := range fit {
		row := rows[fit[i].node.id]
		row.Rank = i + 1
		d.Table = append(d.Table, *row)
	}
	d.RunnersUp = nil
	for i := range fit {
		if !rows[fit[i].node.id].Winner && len(d.RunnersUp) < maxRunnersUp {
			d.RunnersUp = append(d.RunnersUp, choiceOf(&fit[i]))
		}
	}
	for _, nd := range a.sorted() {
		if row := rows[nd.id]; !row.Fits {
			d.Table = append(d.Table, *row)
		}
	}
	d.Why = d.why(dem.branchTasks())
	if a.scoring != nil {
		a.explainScores(&d, t, now)
	}
	return d
}

// branchTasks returns the number of the service's tasks in every branch, by branchKey.
func (d *requirements) branchTasks() map[string]int {
	tasks := make(map[string]int)
	d.service.each(func(num, count int32) {
		if int(num) >= len(d.eligible.positions) || d.eligible.positions[num].leaf == nil {
			return
		}
		at := d.eligible.positions[num]
		n := at.leaf.nodes[at.rank].obj
		var path []string
		for _, s := range d.rules.spread {
			value, _ := label(s, n)
			path = append(path, value)
			tasks[branchKey(path)] += int(count)
		}
	})
	return tasks
}

func branchKey(path []string) string { return fmt.Sprintf("%q", path) }

// why returns why the winner was chosen.
func (d *Decision) why(branchTasks map[string]int) string {
	var winner *NodeResult
	var others []*NodeResult // the other nodes that pass all filters, best first
	for i := range d.Table {
		switch row := &d.Table[i]; {
		case row.Winner:
			winner = row
		case row.Fits:
			others = append(others, row)
		}
	}
	switch {
	case winner == nil && d.Nodes == 0:
		return "the scheduler knows of no nodes yet, so one has to join first"
	case winner == nil:
		return "no node is suitable"
	case len(others) == 0:
		return name(winner) + " is the only suitable node"
	}
	// Placement preferences come before the ranking. Find the first preference that decided between two branches.
	for level, descriptor := range d.Spread {
		for _, row := range others {
			if !slices.Equal(row.Branch[:level], winner.Branch[:level]) || row.Branch[level] == winner.Branch[level] {
				continue
			}
			mine := branchTasks[branchKey(winner.Branch[:level+1])]
			theirs := branchTasks[branchKey(row.Branch[:level+1])]
			if mine < theirs {
				return fmt.Sprintf("nodes with %s %q have %s of this service, those with %q have %d; in %[2]q, %[6]s",
					descriptor, winner.Branch[level], humanize.Count(mine, "task"), row.Branch[level], theirs,
					d.whyInBranch(winner, others, level))
			}
		}
	}
	return d.whyFirst(winner, others)
}

// whyInBranch returns why the winner is the best node of its branch.
func (d *Decision) whyInBranch(winner *NodeResult, others []*NodeResult, level int) string {
	others = slices.DeleteFunc(slices.Clone(others), func(row *NodeResult) bool {
		return !slices.Equal(row.Branch[:level+1], winner.Branch[:level+1])
	})
	if len(others) == 0 {
		return name(winner) + " is the only suitable node"
	}
	return d.whyFirst(winner, others)
}

// whyFirst returns why the winner ranks before the other nodes, which are ordered by rank.
func (d *Decision) whyFirst(winner *NodeResult, others []*NodeResult) string {
	next := others[0]
	w, n := name(winner), name(next)
	if countedFailures(winner) < countedFailures(next) {
		return fmt.Sprintf("the service failed %s on %s in the last 5 minutes, %s on %s",
			timesText(winner.RecentFailures), w, timesText(next.RecentFailures), n)
	}
	switch pack := d.Strategy == Pack; {
	case pack && winner.ReservedPercent > next.ReservedPercent:
		return fmt.Sprintf("%s is the fullest node with room: %.4g%% reserved, %s has %.4g%%",
			w, winner.ReservedPercent, n, next.ReservedPercent)
	case !pack && winner.ServiceTasks < next.ServiceTasks:
		return fmt.Sprintf("%s has the fewest tasks of this service: %d, %s", w, winner.ServiceTasks, othersHave(others))
	case !pack && winner.ServiceTasks == next.ServiceTasks && winner.ActiveTasks < next.ActiveTasks:
		return fmt.Sprintf("%s and %s both have %s of this service; %s has fewer tasks in total: %d, %s has %d",
			w, n, humanize.Count(winner.ServiceTasks, "task"), w, winner.ActiveTasks, n, next.ActiveTasks)
	case winner.NodeID < next.NodeID:
		return fmt.Sprintf("%s and %s are equally suitable; the lower node id decides", w, n)
	}
	return fmt.Sprintf("the placement preferences put %s before %s", w, n)
}

// othersHave returns how many tasks of the service the other nodes have. Nodes that rank last because of failures are
// left out.
func othersHave(others []*NodeResult) string {
	next, nodes, equal := others[0], 0, true
	for _, row := range others {
		if countedFailures(row) == countedFailures(next) {
			nodes++
			equal = equal && row.ServiceTasks == next.ServiceTasks
		}
	}
	switch {
	case nodes == 1:
		return fmt.Sprintf("%s has %d", name(next), next.ServiceTasks)
	case equal:
		return fmt.Sprintf("others have %d", next.ServiceTasks)
	}
	return fmt.Sprintf("others have %d or more", next.ServiceTasks)
}

// countedFailures returns the recent failures as far as they affect the ranking.
func countedFailures(row *NodeResult) int {
	if row.RecentFailures < failureLimit {
		return 0
	}
	return row.RecentFailures
}

func name(row *NodeResult) string { return cmp.Or(row.Hostname, row.NodeID) }

func timesText(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}
