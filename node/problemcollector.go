package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/notify"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/node/internal/checkup"
)

const (
	// reportLifetime is how long the report of a node is used. Its checks are costly: they write to the disk and test
	// kernel features.
	reportLifetime = time.Minute
	// changingLifetime applies to a report that is about to cause an alert, so that none is sent for a resolved
	// problem.
	changingLifetime = 4 * time.Second
	// listTimeout is how long 'top' and the web UI wait for new reports. After that they get the earlier ones.
	listTimeout = 2 * time.Second
	// alertTimeout is the same for notifications, so that a slow node does not delay the alerts about others.
	alertTimeout = 15 * time.Second
)

// problemCollector builds the leader's list of problems for 'top', the web UI and alerts, from checks of the cluster
// and cached doctor reports of the nodes. It works only on demand: each survey, a request for the list, starts a round
// that refreshes the expired reports.
type problemCollector struct {
	lm *localManager
	// rounds asks run to renew the reports, and to close the channel then.
	rounds chan chan struct{}

	mu       sync.Mutex                 // guards the rest
	reports  map[string]problems.Report // by node id; without the good findings
	asked    map[string]time.Time
	changing map[string]bool
	pending  map[string]bool // nodes that run is asking
	ofCAs    []problems.Finding
}

func newProblemCollector(lm *localManager) *problemCollector {
	return &problemCollector{
		lm: lm, rounds: make(chan chan struct{}), pending: map[string]bool{},
		reports: map[string]problems.Report{}, asked: map[string]time.Time{}, changing: map[string]bool{},
	}
}

// findings runs all checks of the cluster that can find a problem without asking anybody. unknown has the subjects that
// cannot be evaluated.
func (s *problemCollector) findings(
	snap *cluster.Snapshot, volumes *volumelist.List, now time.Time,
) (found []problems.Finding, unknown []string) {
	var failing, load []problems.Finding
	s.lm.manager.Usage(func(h *usage.History) {
		failing, unknown = checkup.FailingDomains(h, snap, now)
		failing = append(failing, problems.HungReplicas(h, snap)...)
		load = checkup.Load(h, snap, now)
	})
	return slices.Concat(
		problems.Nodes(snap),
		checkup.Quorum(s.lm.store.Status(), snap),
		problems.Services(snap, now),
		failing,
		checkup.Volumes(snap, volumes),
		checkup.EarlyExpiries(snap, s.lm.manager.Transfers().EarlyExpiries()),
		checkup.PlacementGroups(snap),
		problems.Backup(snap, len(volumes.Volumes) > 0, now),
		checkup.Images(snap, now),
		checkup.Domains(snap, now),
		load,
		checkup.Notifications(snap, s.lm.reporter.Refused())), unknown
}

// survey returns the list of problems, and the same list as input for alerts. It waits for the reports that are due
// until ctx ends.
func (s *problemCollector) survey(ctx context.Context) ([]problems.Finding, notify.Survey) {
	done := make(chan struct{})
	select {
	case s.rounds <- done:
		select {
		case <-done:
		case <-ctx.Done():
		}
	case <-ctx.Done():
	}
	snap, now := s.lm.store.Snapshot(), time.Now()
	found, unknown := s.findings(snap, volumelist.Of(snap, now), now)
	s.mu.Lock()
	defer s.mu.Unlock()
	list := checkup.Problems(snap, s.lm.store.Status(), append(found, s.ofCAs...), s.reports)
	survey := checkup.Survey(snap, list, unknown, maps.Clone(s.reports))
	clear(s.changing)
	for _, key := range notify.Changing(snap.Notifier(), survey) {
		if id, ok := checkup.ReportingNode(key); ok {
			s.changing[id] = true
		}
	}
	return list, survey
}

// run refreshes the nodes' reports and probes external CAs whenever survey requests a round, until ctx ends.
func (s *problemCollector) run(ctx context.Context) {
	var probed time.Time
	var rounds sync.WaitGroup
	defer rounds.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case done := <-s.rounds:
			snap := s.lm.store.Snapshot()
			var asking sync.WaitGroup
			for _, id := range s.due(snap) {
				asking.Go(func() {
					_, _ = s.ask(ctx, snap, id) // what fails on an unreachable node stays unknown
					s.mu.Lock()
					defer s.mu.Unlock()
					delete(s.pending, id)
				})
			}
			if time.Since(probed) > reportLifetime {
				found := checkup.ExternalCAs(s.lm.manager.ProbeExternalCAs(ctx), snap, s.lm.store.Members())
				s.mu.Lock()
				s.ofCAs, probed = found, time.Now()
				s.mu.Unlock()
			}
			rounds.Go(func() {
				asking.Wait()
				close(done)
			})
			select {
			case <-done:
			case <-time.After(alertTimeout): // the next round begins without the slow nodes
			}
		}
	}
}

// due returns the nodes whose reports are oldest, and marks them as pending. Only so many may be pending, so a large
// cluster takes longer.
func (s *problemCollector) due(snap *cluster.Snapshot) (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ready := func(id string) bool { n := snap.Node(id); return n != nil && n.Status.State == swarm.NodeStateReady }
	maps.DeleteFunc(s.asked, func(id string, _ time.Time) bool { return !ready(id) })
	maps.DeleteFunc(s.reports, func(id string, _ problems.Report) bool { return !ready(id) })
	end := func(id string) time.Time {
		if s.changing[id] {
			return s.asked[id].Add(changingLifetime)
		}
		return s.asked[id].Add(reportLifetime)
	}
	for n := range snap.Nodes() {
		if ready(n.ID) && !s.pending[n.ID] && time.Now().After(end(n.ID)) {
			ids = append(ids, n.ID)
		}
	}
	slices.SortFunc(ids, func(a, b string) int { return end(a).Compare(end(b)) })
	ids = ids[:min(len(ids), concurrentReports-len(s.pending))]
	for _, id := range ids {
		s.pending[id] = true
	}
	return ids
}

// ask returns a new report of a node, and keeps it for the list.
func (s *problemCollector) ask(ctx context.Context, snap *cluster.Snapshot, id string) (problems.Report, error) {
	r, err := s.lm.nodeReport(ctx, id)
	if errors.Is(ctx.Err(), context.Canceled) { // that says nothing about the node
		return r, err
	}
	checkup.NamePeers(snap, r.Findings)
	timedOut := slices.DeleteFunc(slices.Clone(r.Findings), func(f problems.Finding) bool { return !f.TimedOut })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reports[id], s.asked[id] = problems.Report{Findings: append(problems.List(r.Findings), timedOut...)}, time.Now()
	if err != nil {
		delete(s.reports, id)
	}
	return r, err
}
