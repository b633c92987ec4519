package ui

import (
	"context"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file converts the findings of the cluster's health checks into the web UI's list of problems. A finding's Says
// is its message, and Cure its hint. A moment is the cluster at one step of the timeline.

// problem is something that is wrong at a moment.
type problem struct {
	About  match  `json:"about,omitzero"`
	Text   string `json:"text"`
	Advice string `json:"advice,omitempty"`
}

func problemsOf(snap *cluster.Snapshot, list []problems.Finding) (found []problem) {
	for _, f := range list {
		p := problem{Text: f.Says, Advice: f.Cure}
		if s := snap.Service(f.Object); s != nil {
			p.About = match{"service", s.ID, s.Spec.Name}
		} else if n := snap.Node(f.Object); n != nil {
			p.About = match{"node", n.ID, simulate.NodeName(snap, n.ID)}
		}
		found = append(found, p)
	}
	return found
}

// addProblems adds the leader's list to the response about the current load. If there is none, the page
// shows the problems that were derived from the stored state for the cluster map. m may be nil.
func (l *Live) addProblems(ctx context.Context, m *moment, to *load) {
	if list, err := read[[]problems.Finding](ctx, l, api.Problems.Path()); err == nil && m != nil {
		to.Problems, to.MoreProblems = limited(problemsOf(m.snap, list), maxRows)
		to.Listed = true
	}
}
