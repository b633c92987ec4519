package simulate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file turns a Frame, one step of a simulated or real cluster with its decisions and changes, into the text of a
// timeline. Tasks or nodes to which the same happened share a line: "web.1, web.2: running".

// Line is one line of a timeline.
type Line struct {
	// Kind is "event", "node", "service", "task" or an [orchestrator.Kind].
	Kind, Text string
	// NodeID is set if the line is about one node.
	ServiceID, NodeID string   `json:",omitempty"`
	Tasks             []string `json:"-"`
}

// lineKey is what the subjects of one line have in common.
type lineKey struct{ kind, service, text string }

// lineGroup collects the tasks or nodes about which the same is said.
type lineGroup struct {
	lineKey
	subjects, tasks, nodes []string
}

type lineGroups struct {
	byKey map[lineKey]*lineGroup
	order []*lineGroup
	// lines counts the groups of each kind and service.
	lines map[lineKey]int
}

func (gs *lineGroups) add(key lineKey, subject, taskID, nodeID string) {
	if key.text == "" {
		return
	}
	topic := lineKey{kind: key.kind, service: key.service}
	if key.kind == string(orchestrator.Restart) && gs.byKey[key] == nil && gs.lines[topic] >= maxNodeLines {
		// Each lost node is a reason of its own.
		key.text = "replaced for other reasons than those above, such as other nodes that are down"
	}
	g := gs.byKey[key]
	if g == nil {
		g = &lineGroup{lineKey: key}
		gs.lines[topic]++
		gs.byKey[key], gs.order = g, append(gs.order, g)
	}
	g.subjects, g.nodes = append(g.subjects, subject), append(g.nodes, nodeID)
	if taskID != "" {
		g.tasks = append(g.tasks, taskID)
	}
}

// Lines describes the frame in human-readable lines. Routine changes are left out, so there may be none.
func (f *Frame) Lines() []Line {
	var lines []Line
	for _, note := range f.Notes {
		lines = append(lines, Line{Kind: "event", Text: note})
	}
	gs := lineGroups{byKey: make(map[lineKey]*lineGroup), lines: make(map[lineKey]int)}
	for i := range f.Decisions {
		f.addDecision(&gs, &f.Decisions[i])
	}
	for _, step := range f.Autoscaling { // the changes of services have the other steps that matter
		if s := f.Snapshot.Service(step.ServiceID); s != nil && step.Decision.Hindered() {
			gs.add(lineKey{"service", s.ID, "autoscaling " + step.Decision.String()}, s.Spec.Name, "", "")
		}
	}
	for _, ev := range f.Changes {
		switch ev.Kind {
		case cluster.KindCluster:
			if old, c := versions[*cluster.Cluster](ev); scheduler.StrategyOf(old) != scheduler.StrategyOf(c) {
				gs.add(lineKey{"event", "", "the strategy is now " + string(scheduler.StrategyOf(c))}, "cluster", "", "")
			}
		case cluster.KindNode:
			old, n := versions[*cluster.Node](ev)
			name := cmp.Or(n, old).Name()
			gs.add(lineKey{"node", "", nodeChange(old, n)}, name, "", ev.ID())
		case cluster.KindService:
			old, s := versions[*cluster.Service](ev)
			gs.add(lineKey{"service", ev.ID(), serviceChange(old, s)}, cmp.Or(s, old).Spec.Name, "", "")
		case cluster.KindTask:
			if old, t := versions[*cluster.Task](ev); old != nil && t != nil && t.ServiceID != "" {
				gs.add(lineKey{"task", t.ServiceID, taskChange(old, t)}, TaskName(f.Snapshot, t), t.ID, t.NodeID)
			}
		}
	}
	for _, g := range gs.order {
		l := Line{Kind: g.kind, Text: List(g.subjects) + ": " + g.text, ServiceID: g.service, Tasks: g.tasks}
		if len(slices.Compact(g.nodes)) == 1 {
			l.NodeID = g.nodes[0]
		}
		lines = append(lines, l)
	}
	return lines
}

var decisionVerbs = map[orchestrator.Kind]string{
	orchestrator.ScaleUp: "created", orchestrator.ScaleDown: "told to stop", orchestrator.Restart: "replaced",
	orchestrator.GiveUp: "not replaced", orchestrator.Release: "may start", orchestrator.Wait: "waiting",
	orchestrator.Reject: "evicted",
}

func (f *Frame) addDecision(gs *lineGroups, d *orchestrator.Decision) {
	if d.Kind == orchestrator.Forget || d.ServiceID == "" {
		return
	}
	key := lineKey{string(d.Kind), d.ServiceID, d.Reason}
	if verb := decisionVerbs[d.Kind]; verb != "" {
		key.text = verb + ": " + d.Reason
	}
	if s := f.Snapshot.Service(d.ServiceID); s != nil && len(d.Tasks) == 0 && d.Kind == orchestrator.Wait {
		gs.add(key, s.Spec.Name, "", "")
	}
	if d.Kind == orchestrator.Place && d.Placement != nil {
		key.text = f.placementReason(d.Placement)
	}
	for _, id := range d.Tasks {
		t := f.task(id)
		if t == nil || d.Kind == orchestrator.Wait && f.Before.Task(id) == t { // it has waited for this reason before
			continue
		}
		name := TaskName(f.Snapshot, t)
		if d.Kind == orchestrator.Place && d.Placement != nil && len(d.Tasks) <= maxNodeLines {
			key.text = "placed on " + NodeName(f.Snapshot, t.NodeID) + f.nodeLoad(d.Placement, t.NodeID)
		}
		gs.add(key, name, id, t.NodeID)
	}
}

// maxNodeLines is how many nodes get a line of their own when tasks of a service are placed or replaced.
const maxNodeLines = 8

func (f *Frame) placementReason(d *scheduler.Decision) string {
	if f.scored(d) {
		return fmt.Sprintf("placed on %s by %s", humanize.Count(d.WinnerNodes, "node"), d.Strategy)
	}
	if d.Strategy == scheduler.Pack {
		return "packed onto " + humanize.Count(d.WinnerNodes, "node")
	}
	return "spread over " + humanize.Count(d.WinnerNodes, "node")
}

// scored reports whether the frame's Scorer has made the decision.
func (f *Frame) scored(d *scheduler.Decision) bool {
	return f.Scorer != nil && string(d.Strategy) == f.Scorer.Name()
}

// nodeLoad returns the values that ranked a chosen node.
func (f *Frame) nodeLoad(d *scheduler.Decision, nodeID string) string {
	if f.scored(d) {
		return " by " + string(d.Strategy)
	}
	for _, c := range d.Winners {
		switch {
		case c.NodeID != nodeID:
		case d.Strategy == scheduler.Pack:
			return fmt.Sprintf(", which had %.0f%% of its CPUs or memory reserved (pack fills the fullest node first)",
				c.ReservedPercent)
		default:
			return fmt.Sprintf(", which until then had %s of %s and %s in total",
				humanize.Count(c.ServiceTasks, "task"), d.Service, humanize.Count(c.ActiveTasks, "task"))
		}
	}
	return ""
}

func nodeChange(old, n *cluster.Node) string {
	switch {
	case old == nil:
		return "joined"
	case n == nil:
		return "removed"
	}
	var parts []string
	if old.Status.State != n.Status.State {
		parts = append(parts, string(n.Status.State))
	}
	if old.Spec.Availability != n.Spec.Availability {
		parts = append(parts, "availability "+string(n.Spec.Availability))
	}
	if old.Spec.Role != n.Spec.Role {
		parts = append(parts, "role "+string(n.Spec.Role))
	}
	for _, key := range slices.Sorted(maps.Keys(n.Spec.Labels)) {
		if was, had := old.Spec.Labels[key]; !had || was != n.Spec.Labels[key] {
			parts = append(parts, "label "+key+"="+n.Spec.Labels[key])
		}
	}
	for _, key := range slices.Sorted(maps.Keys(old.Spec.Labels)) {
		if _, has := n.Spec.Labels[key]; !has {
			parts = append(parts, "label "+key+" removed")
		}
	}
	return strings.Join(parts, ", ")
}

func serviceChange(old, s *cluster.Service) string {
	switch {
	case old == nil && volumeplace.InGroup(s):
		return "service created in " + volumeplace.ParseGroup(s.Spec.Labels).String()
	case old == nil:
		return "service created"
	case s == nil:
		return "service removed"
	case s.UpdateStatus != nil && (old.UpdateStatus == nil || old.UpdateStatus.State != s.UpdateStatus.State):
		return cmp.Or(s.UpdateStatus.Message, string(s.UpdateStatus.State))
	case old.SpecVersion != s.SpecVersion:
		return "service changed"
	}
	if last, ok := s.JustScaled(); ok {
		return last.String()
	}
	return ""
}

func taskChange(old, t *cluster.Task) string {
	switch state := t.Status.State; {
	case state == old.Status.State || cluster.Before(state, swarm.TaskStateRunning):
		return ""
	case state == swarm.TaskStateShutdown && t.DesiredState == swarm.TaskStateShutdown:
		return "old task stopped"
	case state == swarm.TaskStateShutdown:
		return "stopped"
	case t.Status.Err != "":
		return string(state) + ": " + t.Status.Err
	default:
		return string(state)
	}
}
