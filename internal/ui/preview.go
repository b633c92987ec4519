package ui

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file serves "What if?": it simulates a change, and shows which replicas would move. The simulation (a world)
// starts from a moment, the cluster at one step of the timeline. The budget limits how long the script of a custom
// placement strategy may run.

type preview struct {
	Title string `json:"title"`
	// Step is the step from which the preview starts.
	Step int `json:"step"`
	// Summary counts the moves. Answer begins with it.
	Summary string `json:"summary"`
	Answer  string `json:"answer"`
	// Warnings are those of a dry run.
	Warnings  []string   `json:"warnings,omitempty"`
	Moves     []move     `json:"moves,omitempty"`
	MoreMoves int        `json:"moreMoves"`
	Map       clusterMap `json:"map"`
}

type move struct {
	Task    string `json:"task"`
	Color   int    `json:"color"`
	From    string `json:"from"`
	To      string `json:"to"`
	Problem string `json:"problem"`
}

// preview returns what a change would lead to. The query selects the nodes of the map.
func (m *moment) preview(ctx context.Context, c *change, query url.Values) (preview, error) {
	m.source.simulating.Lock()
	world, err := m.world(ctx)
	m.source.simulating.Unlock()
	if err != nil {
		return preview{}, err
	}
	last, err := world.Do(c)
	if err != nil {
		return preview{}, err
	}
	p := preview{Title: c.title, Step: m.number, Warnings: c.warnings}
	world = continuation(ctx, world)
	for last = range consequences(ctx, world, c.lasts) {
		for _, d := range last.Decisions {
			if d.StopsFirst && d.ServiceID == c.serviceID && !slices.Contains(p.Warnings, d.Reason) {
				p.Warnings = append(p.Warnings, d.Reason)
			}
		}
	}
	budget := budgetOf(ctx)
	if budget.Spent() || ctx.Err() != nil {
		return preview{}, cmp.Or(ctx.Err(), budget.Err)
	}
	after, moves := m.followedBy(last), simulate.Moves(m.snap, last.Snapshot)
	p.Map, p.Summary = after.clusterMap(query), simulate.Summarize(moves)
	if len(last.Managers) > 0 && last.Leader() == "" {
		p.Summary += " " + simulate.NoLeaderWarning
	}
	p.Answer = p.Summary + trafficText(last)
	taken := last.Time.Sub(m.frame().Time)
	switch failing := c.behavior.Do != "" && c.behavior.Do != simulate.Obey; {
	case failing && !world.Settled():
		p.Answer += " The new tasks would keep failing, and the service would not recover by itself." +
			` That follows from your choice under "Its tasks"; choose "run" to see tasks that work.`
	case taken < c.lasts:
		p.Answer += fmt.Sprintf(" So much happens that the simulation stops after %.0f\u00a0min.", taken.Minutes())
	case world.Settled() && world.Traffic() == nil && len(moves) > 0 && taken >= time.Second:
		p.Answer += fmt.Sprintf(" Simulated time: %.0f\u00a0s.", taken.Seconds())
	}
	if budget.Err != nil {
		p.Answer += fmt.Sprintf(" There is an error in %v.", budget.Err)
	}
	if names := updatingServices(m.snap); len(names) > 0 {
		p.Answer += " This includes the update of " + simulate.List(names) + ", which is in progress."
	}
	moves, p.MoreMoves = limited(moves, maxRows)
	for _, mv := range moves {
		row := move{Task: mv.Name, Color: after.source.color(mv.ServiceID), From: mv.From, To: mv.To}
		if mv.Kind == simulate.KindWait {
			row.Problem = cmp.Or(mv.Why, "no node")
		}
		p.Moves = append(p.Moves, row)
	}
	return p, nil
}

// followedBy returns the moment at which a preview ends. It leaves no trace in the source.
func (m *moment) followedBy(last simulate.Frame) *moment {
	m.source.mu.Lock()
	scratch := &source{sourceInfo: m.source.sourceInfo, colors: maps.Clone(m.source.colors)}
	m.source.mu.Unlock()
	scratch.assignColors(m.snap, last.Snapshot)
	after := &moment{source: scratch, frames: []simulate.Frame{last}, snap: last.Snapshot, before: m.snap}
	// Nobody can tell who would win a real election.
	if first := m.frame(); !m.source.isReal() || last.Leader() == first.Leader() {
		after.managers = last.Managers
	}
	return after
}

func updatingServices(snap *cluster.Snapshot) (names []string) {
	for s := range snap.Services() {
		if outcome.IsUpdating(s.Service) {
			names = append(names, s.Spec.Name)
		}
	}
	return names
}

// previewTasks returns the tasks that a node has before or after the change, and marks those that differ.
func (m *moment) previewTasks(nodeID string) (tasks []taskView) {
	placed := func(t *cluster.Task) bool {
		return t != nil && t.Wanted() && !t.Attachment() && !cluster.Terminal(t.Status.State) &&
			m.taskState(t) != "waiting"
	}
	for t := range m.before.TasksOfNode(nodeID) {
		if placed(t) && !placed(m.snap.Task(t.ID)) {
			v := m.taskView(t)
			v.Preview, v.CPU, v.Memory = "leaves", 0, 0
			tasks = append(tasks, v)
		}
	}
	for t := range m.snap.TasksOfNode(nodeID) {
		if placed(t) {
			v := m.taskView(t)
			if !placed(m.before.Task(t.ID)) {
				v.Preview = "arrives"
			}
			tasks = append(tasks, v)
		}
	}
	return tasks
}
