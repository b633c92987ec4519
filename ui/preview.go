package ui

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/simulate"
)

// This file serves "What if?": it simulates a change, and shows which replicas would move. The simulation (a world)
// starts from a moment, the cluster at one step of the timeline. The budget limits how long the script of a custom
// placement strategy may run.

type preview struct {
	Title     string     `json:"title"`
	Answer    string     `json:"answer"`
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
	budget := budgetOf(ctx)
	outcome, err := setWorldBudget(world, budget).Preview(c)
	if err == nil && (c.event != nil || world.Traffic() != nil) {
		err = addTraffic(&outcome, world, c)
	}
	if budget.Spent() {
		err = budget.Err
	}
	if err != nil {
		return preview{}, err
	}
	after := moment{source: m.source, snap: outcome.After, before: m.snap}
	// A leader that stays a working manager goes on leading. Nobody can tell who would follow it.
	for _, manager := range m.managers {
		n := after.snap.Node(manager.NodeID)
		if manager.Leader && n != nil && n.Status.State == swarm.NodeStateReady && n.Spec.Role == swarm.NodeRoleManager &&
			!strings.Contains(outcome.Summary, simulate.NoLeaderWarning) {
			after.managers = m.managers
		}
	}
	p := preview{Title: c.title, Answer: outcome.Summary, Map: after.clusterMap(query)}
	switch failing := c.behavior.Do != "" && !outcome.Settled; {
	case failing:
		p.Answer += " The new tasks would keep failing, and the service would not recover by itself." +
			` That follows from your choice under "Its tasks"; choose "run" to see tasks that work.`
	case outcome.Settled && len(outcome.Moves) > 0 && outcome.Seconds >= 1:
		p.Answer += fmt.Sprintf(" Simulated time: %.0f\u00a0s.", outcome.Seconds)
	}
	if budget.Err != nil {
		p.Answer += fmt.Sprintf(" There is an error in %v.", budget.Err)
	}
	if names := updatingServices(m.snap); len(names) > 0 {
		p.Answer += " This includes the update of " + simulate.List(names) + ", which is in progress."
	}
	outcome.Moves, p.MoreMoves = limited(outcome.Moves, maxRows)
	for _, mv := range outcome.Moves {
		row := move{Task: mv.Name, From: mv.From, To: mv.To}
		if s := cmp.Or(after.snap.Service(mv.ServiceID), m.snap.Service(mv.ServiceID)); s != nil {
			row.Color = m.source.color(s.Spec.Name)
		}
		if mv.Kind == simulate.KindWait {
			row.Problem = cmp.Or(mv.Why, "no node")
		}
		p.Moves = append(p.Moves, row)
	}
	return p, nil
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
