package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/notify"
	"github.com/miniswarm/miniswarm/internal/volumelist"
	"github.com/miniswarm/miniswarm/node/doctor"
	"github.com/miniswarm/miniswarm/node/internal/checkup"
)

// reportLifetime is how long the report of a node is used. Its checks write to the disk and try the kernel.
const reportLifetime = time.Minute

func newReporter(lm *localManager) *notify.Reporter {
	s := &surveyor{lm: lm}
	return &notify.Reporter{
		Store: lm.store, Logger: lm.membership.logger, Survey: s.survey, Leaderless: s.leaderless,
		Leads: func() bool { return lm.manager.Dispatcher() != nil },
	}
}

// surveyor runs doctor's checks again and again for the notifications.
type surveyor struct {
	lm      *localManager
	reports map[string]doctor.Report // by node id
	due     map[string]time.Time     // when a node is asked again
}

func (s *surveyor) survey(ctx context.Context) notify.Survey {
	s.askNodes(ctx, s.lm.store.Snapshot())
	snap, now := s.lm.store.Snapshot(), time.Now()
	volumes := volumelist.Of(snap, now)
	others := slices.Concat(
		checkup.MissingVolumes(snap, volumes), checkup.StaleCopies(volumes), checkup.Domains(snap, now))
	survey := checkup.Problems(snap, s.lm.store.Status(), others, s.reports, now)
	// A report that is about to cause a message is renewed each time, so that nothing is told that is already over.
	for _, key := range notify.Changing(snap.Notifier(), survey) {
		if id, ok := checkup.ReportingNode(key); ok {
			delete(s.due, id)
		}
	}
	return survey
}

// askNodes renews the reports that are due longest. It asks only so many nodes, so a large cluster takes longer.
func (s *surveyor) askNodes(ctx context.Context, snap *cluster.Snapshot) {
	if s.reports == nil {
		s.reports, s.due = map[string]doctor.Report{}, map[string]time.Time{}
	}
	ready := func(id string) bool { n := snap.Node(id); return n != nil && n.Status.State == swarm.NodeStateReady }
	maps.DeleteFunc(s.due, func(id string, _ time.Time) bool { return !ready(id) })
	maps.DeleteFunc(s.reports, func(id string, _ doctor.Report) bool { return !ready(id) })
	var ids []string
	for n := range snap.Nodes() {
		if ready(n.ID) && time.Now().After(s.due[n.ID]) {
			ids = append(ids, n.ID)
		}
	}
	slices.SortFunc(ids, func(a, b string) int { return s.due[a].Compare(s.due[b]) })
	var mu sync.Mutex // guards s until all nodes have answered
	var g errgroup.Group
	for _, id := range ids[:min(len(ids), concurrentReports)] {
		g.Go(func() error {
			r, err := s.lm.nodeReport(ctx, id)
			r.Findings = slices.DeleteFunc(r.Findings, func(f doctor.Finding) bool { return f.Level == doctor.Ok })
			checkup.NamePeers(snap, r.Findings)
			mu.Lock()
			defer mu.Unlock()
			s.reports[id], s.due[id] = r, time.Now().Add(reportLifetime)
			if err != nil {
				delete(s.reports, id)
			}
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
}

func (s *surveyor) leaderless() []notify.Problem {
	if _, leader, _ := s.lm.manager.Leader(); leader != "" {
		return nil
	}
	id := s.lm.membership.nodeID
	name := id
	if n := s.lm.store.Snapshot().Node(id); n != nil {
		name = checkup.Name(n)
	}
	return []notify.Problem{{
		Key:  "leader/" + id,
		Says: fmt.Sprintf("manager %s knows no leader: it is cut off, or half or more of the managers are down", name),
		Cure: "Containers keep running, but without a leader nothing is replaced. Run 'miniswarm doctor' on " + name + ".",
	}}
}
