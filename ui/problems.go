package ui

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/plural"
	"github.com/miniswarm/miniswarm/internal/volumelist"
	"github.com/miniswarm/miniswarm/simulate"
)

const (
	// A service with so many failures in failureSpan has a problem, even if its replicas happen to run.
	repeatedFailures = 3
	failureSpan      = 5 * time.Minute
)

// problem is something that is wrong at a moment.
type problem struct {
	About  match  `json:"about,omitzero"`
	Text   string `json:"text"`
	Advice string `json:"advice,omitempty"`
}

// problems returns what is wrong, causes before their effects: managers, nodes, services, spare copies.
func (m *moment) problems(services []serviceView) (found []problem) {
	if len(m.managers) > 0 && !slices.ContainsFunc(m.managers, func(m simulate.Manager) bool { return m.Leader }) {
		found = append(found, problem{Text: "The cluster has no leader. Replicas run on, but nothing is repaired"})
	}
	found = append(found, m.nodeProblems()...)
	for _, s := range services {
		about := match{"service", s.ID, s.Name}
		if text := m.serviceProblem(s); text != "" {
			found = append(found, problem{About: about, Text: text})
		}
	}
	if m.snap.Len(cluster.KindVolume) == 0 {
		return found
	}
	list := m.volumes()
	for _, e := range list.Volumes {
		if c := e.Copy; c != nil && (c.Error != "" || c.Overdue) {
			found = append(found, problem{
				About: match{"node", e.NodeID, e.Node},
				Text:  "volume " + e.Name + ": " + e.Status(list.Time), Advice: c.Error,
			})
		}
	}
	return found
}

func (m *moment) nodeProblems() (found []problem) {
	for n := range m.snap.Nodes() {
		p := problem{About: match{"node", n.ID, simulate.NodeName(m.snap, n.ID)}}
		unreachable := func(m simulate.Manager) bool { return m.NodeID == n.ID && !m.Reachable }
		switch {
		case nodeState(n) == "down":
			p.Text = "down"
			if !n.DownSince.IsZero() {
				p.Text = "went down " + volumelist.Ago(m.now, n.DownSince)
			}
			if volumes := len(n.Volumes()); volumes > 0 {
				p.Text += ", with " + plural.Count(volumes, "volume")
			}
		case n.EngineGone():
			p.Text = "its Docker Engine does not answer"
		case slices.ContainsFunc(m.managers, unreachable):
			p.Text = "the leader cannot reach this manager"
		default:
			continue
		}
		found = append(found, p)
	}
	slices.SortFunc(found, func(a, b problem) int { return strings.Compare(a.About.Name, b.About.Name) })
	return found
}

// serviceProblem returns what is wrong with a service, "" for nothing. Replicas that only have not started yet are no
// problem.
func (m *moment) serviceProblem(s serviceView) string {
	if s.Problem != "" {
		return fmt.Sprintf("%d of %d run; %s", s.Running, s.Wanted, s.Problem)
	}
	var last *cluster.Task
	failures, since := 0, m.now.Add(-failureSpan)
	for t := range m.snap.TasksOfService(s.ID) {
		if failed(t) && t.UpdatedAt.After(since) {
			if failures++; last == nil || t.UpdatedAt.After(last.UpdatedAt) {
				last = t
			}
		}
	}
	if failures < repeatedFailures {
		return ""
	}
	return fmt.Sprintf("keeps failing, last %s: %s", volumelist.Ago(m.now, last.UpdatedAt), last.Status.Err)
}
