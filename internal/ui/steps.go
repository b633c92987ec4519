package ui

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file turns a frame, the record of one step of a simulated or real cluster, into an entry of the web UI's
// timeline: a few lines of text, each classified for display and linked to the object that it is about.

// maxLines is how many lines the timeline shows for one step.
const maxLines = 12

// step is a frame on the timeline.
type step struct {
	Number int    `json:"number"`
	Time   int64  `json:"time"` // Unix milliseconds
	Leader string `json:"leader"`
	Lines  []line `json:"lines,omitempty"`
	// Scripted is set while a script ranks the nodes.
	Scripted bool `json:"scripted,omitempty"`

	managers []simulate.Manager
}

type line struct {
	// Kind is change, decision, status or problem.
	Kind  string    `json:"kind"`
	Text  string    `json:"text"`
	About selection `json:"about,omitzero"`
}

// selection names a task, a node or a service.
type selection struct {
	Kind string `json:"kind"`
	ID   string `json:"id"`
}

func stepOf(f *simulate.Frame, number int) step {
	s := step{Number: number, Time: f.Time.UnixMilli(), Scripted: f.Scorer != nil, managers: f.Managers}
	for _, manager := range f.Managers {
		if manager.Leader {
			s.Leader = manager.Hostname
		}
	}
	lines := f.Lines()
	for _, l := range lines[:min(len(lines), maxLines)] {
		s.Lines = append(s.Lines, lineOf(f.Snapshot, l))
	}
	switch {
	case len(lines) > maxLines:
		s.Lines = append(s.Lines, line{Kind: "status", Text: fmt.Sprintf("and %d more", len(lines)-maxLines)})
	case len(lines) == 0 && f.Full:
		s.Lines = []line{{Kind: "status", Text: fmt.Sprintf("the cluster has %s and %s",
			humanize.Count(f.Snapshot.Len(cluster.KindNode), "node"),
			humanize.Count(f.Snapshot.Len(cluster.KindService), "service"))}}
	}
	return s
}

func lineOf(snap *cluster.Snapshot, l simulate.Line) line {
	out := line{Kind: "decision", Text: l.Text}
	var task *cluster.Task
	if len(l.Tasks) > 0 {
		task = snap.Task(l.Tasks[0])
	}
	switch l.Kind {
	case "event", "service":
		out.Kind = "change"
	case "node":
		out.Kind = "change"
		if n := snap.Node(l.NodeID); n != nil && n.Status.State == swarm.NodeStateDown {
			out.Kind, out.About = "problem", selection{"node", n.ID}
		}
	case "task", string(orchestrator.Forget), string(orchestrator.Allocation):
		out.Kind = "status"
		if task != nil && failed(task) && task.OneOff == nil {
			out.Kind, out.About = "problem", selection{"service", task.ServiceID}
		}
	case string(orchestrator.Wait), string(orchestrator.GiveUp), string(orchestrator.Reject):
		out.Kind = "problem"
		fallthrough
	case string(orchestrator.Place):
		if task != nil {
			out.About = selection{"task", task.ID}
		}
	}
	return out
}

// managerLines says how the leader and the reachable managers differ between two steps.
func managerLines(before, after step) (lines []line) {
	switch after.Leader {
	case before.Leader:
	case "":
		lines = append(lines, line{Kind: "problem", Text: "no leader can be reached"})
	default:
		lines = append(lines, line{Kind: "change", Text: after.Leader + " is the leader"})
	}
	for _, now := range after.managers {
		for _, was := range before.managers {
			switch {
			case was.NodeID != now.NodeID || was.Reachable == now.Reachable:
			case now.Reachable:
				lines = append(lines, line{Kind: "status", Text: "manager " + now.Hostname + " is reachable"})
			default:
				lines = append(lines, line{Kind: "problem", Text: "manager " + now.Hostname + " is unreachable"})
			}
		}
	}
	return lines
}
