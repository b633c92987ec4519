package ui

import (
	"cmp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file builds the details of a selected task or node, and serves the search. A moment is the cluster at one step
// of the web UI's timeline, and its frames are the steps up to there.

const (
	// maxCandidates is how many nodes the ranking of a task lists. The others can be asked for by name.
	maxCandidates = 30
	maxMatches    = 10
)

// absent stands for the details of something that does not exist at a step.
var absent = selection{Kind: "absent"}

type taskRow struct {
	taskView
	Node   string `json:"node"`
	NodeID string `json:"nodeID"`
	Status string `json:"status"`
	Error  string `json:"error"`
	// Observed is the state that the task's node has reported, and Desired the one that the leader has set.
	Observed swarm.TaskState `json:"observed"`
	Desired  swarm.TaskState `json:"desired"`
	// Version is set in the details of a service that runs several.
	Version string `json:"version,omitempty"`
}

type taskDetails struct {
	Kind           string                 `json:"kind"`
	Task           taskRow                `json:"task"`
	ServiceName    string                 `json:"serviceName"`
	Answer         string                 `json:"answer"`
	Note           string                 `json:"note"`
	PlacedAt       int                    `json:"placedAt"`
	Second         string                 `json:"second"`
	Alternatives   []string               `json:"alternatives,omitempty"`
	Nodes          int                    `json:"nodes"`
	Rejected       []scheduler.Rejection  `json:"rejected,omitempty"`
	Candidates     []scheduler.NodeResult `json:"candidates,omitempty"`
	MoreCandidates int                    `json:"moreCandidates"`
	// Walk is set if the task's node does not rank first because the task was placed with others. It has the first of
	// the nodes that they went to, in the order of the ranking that served them all.
	Walk     []scheduler.Choice `json:"walk,omitempty"`
	MoreWalk int                `json:"moreWalk"`
}

type nodeDetails struct {
	Kind    string      `json:"kind"`
	Node    nodeView    `json:"node"`
	Volumes volumesView `json:"volumes"`
}

type match struct {
	Kind string `json:"kind"`
	ID   string `json:"id"`
	Name string `json:"name"`
}

func (m *moment) taskRow(t *cluster.Task) taskRow {
	row := taskRow{
		taskView: m.taskView(t), Status: string(t.Status.State), Error: t.Status.Err,
		Observed: t.Status.State, Desired: t.DesiredState,
	}
	if t.NodeID != "" && row.State != "waiting" {
		row.Node, row.NodeID = simulate.NodeName(m.snap, t.NodeID), t.NodeID
	}
	if row.State == "lost" || row.State == "stopping" {
		row.Status = row.State
	}
	return row
}

// taskDetails explains the placement of a task. It lists the nodes whose names contain nodeFilter.
func (m *moment) taskDetails(id, nodeFilter string) any {
	t := m.snap.Task(id)
	if t == nil {
		return absent
	}
	placedAt, batch := m.placementOf(id)
	d := taskDetails{Kind: "task", Task: m.taskRow(t), ServiceName: t.ServiceAnnotations.Name, PlacedAt: placedAt}
	why, err := simulate.Why(m.frames, id)
	if err != nil {
		d.Answer = err.Error()
		return d
	}
	if simulate.Waiting(t) && volumeplace.Waits(t.Status.Err) {
		d.Answer, d.Note = waitText(why.Task, t.Status.Err), "No nodes are ranked while a task waits for its volume."
		return d
	}
	d.Answer, d.Second, d.Nodes, d.Rejected = why.Summary, why.SecondID, why.Decision.Nodes, why.Decision.Rejected
	if simulate.Waiting(t) && t.Status.Err == "" {
		d.Answer = why.Task + " is new, and the scheduler has not placed it yet."
	}
	if batch != nil && ranksBehind(why) {
		d.Walk, d.MoreWalk = batch.Winners, batch.WinnerNodes-len(batch.Winners)
		d.Second = ""
	}
	switch {
	case !why.AsDecided && d.Task.NodeID != "":
		d.Note = "The task was placed before the timeline begins. The numbers below show how the nodes " +
			"would rank if it were placed again at the moment that the map shows."
	case why.Cause != "":
		d.Note = "Why the task exists: " + why.Cause + "."
	}
	for _, alternative := range why.Alternatives {
		d.Alternatives = append(d.Alternatives, alternative.Text)
	}
	nodeFilter = strings.ToLower(strings.TrimSpace(nodeFilter))
	for _, row := range why.Decision.Table {
		switch name := strings.ToLower(row.Hostname); {
		case !strings.Contains(name, nodeFilter):
		case len(d.Candidates) < maxCandidates, row.NodeID == t.NodeID, row.NodeID == d.Second, name == nodeFilter:
			d.Candidates = append(d.Candidates, row)
		default:
			d.MoreCandidates++
		}
	}
	return d
}

// ranksBehind reports whether another node ranked first, although no placement preference has divided the nodes.
func ranksBehind(why simulate.Explanation) bool {
	isBehind := func(row scheduler.NodeResult) bool { return row.NodeID == why.NodeID && row.Rank > 1 }
	return len(why.Decision.Spread) == 0 && slices.ContainsFunc(why.Decision.Table, isBehind)
}

// placementOf returns the step that gave a task its node, -1 if there is none. batch is that decision, if it was about
// several tasks.
func (m *moment) placementOf(id string) (step int, batch *scheduler.Decision) {
	for i := range m.frames {
		for _, d := range m.frames[i].Decisions {
			if d.Kind != orchestrator.Place || !slices.Contains(d.Tasks, id) {
				continue
			}
			if d.Placement != nil && d.Placement.Wanted > 1 {
				batch = d.Placement
			}
			return m.number - (len(m.frames) - 1 - i), batch
		}
	}
	return -1, nil
}

func (m *moment) nodeDetails(id string) any {
	n := m.snap.Node(id)
	if n == nil {
		return absent
	}
	usage := scheduler.UsageOf(m.snap, n)
	onNode := func(e volumelist.Entry) bool { return e.NodeID == id }
	return nodeDetails{"node", m.nodeView(&usage, maxRows), volumesOf(m.volumes(), onNode)}
}

// find returns what has the text in its name or at the start of its id. The shortest names come first.
func (m *moment) find(text string) []match {
	const shortestID = 6 // shorter texts would match ids by chance
	text = strings.ToLower(strings.TrimSpace(text))
	matches := []match{}
	consider := func(kind, id, name string) {
		if strings.Contains(strings.ToLower(name), text) || len(text) >= shortestID && strings.HasPrefix(id, text) {
			matches = append(matches, match{kind, id, name})
		}
	}
	for s := range m.snap.Services() {
		consider("service", s.ID, s.Spec.Name)
	}
	for n := range m.snap.Nodes() {
		consider("node", n.ID, simulate.NodeName(m.snap, n.ID))
	}
	for t := range m.snap.Tasks() {
		if t.Wanted() && !t.Attachment() {
			consider("task", t.ID, simulate.TaskName(m.snap, t))
		}
	}
	slices.SortFunc(matches, func(a, b match) int {
		return cmp.Or(len(a.Name)-len(b.Name), cmp.Compare(a.Name, b.Name))
	})
	matches, _ = limited(matches, maxMatches)
	return matches
}
