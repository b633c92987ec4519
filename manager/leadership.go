package manager

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/manager/dispatcher"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/raftstore"
)

const (
	// watchBuffer is how many batches of store events a watch may lag behind before it ends and has to be restarted.
	watchBuffer = 4096
	// healthyRun is how long the leader's loops must run to count as healthy. When they end after that, it is logged as a
	// new failure, not as a repetition of the last one.
	healthyRun = time.Minute
)

// Run follows the leadership of the store until ctx ends. Whenever this manager leads, Run runs a term.
func (m *Manager) Run(ctx context.Context) error {
	changes := m.cfg.Store.LeaderChanges()
	var cancelTerm context.CancelFunc
	var termEnded chan struct{}
	var current uint64 // the term that is running
	stop := func() {
		if cancelTerm != nil {
			cancelTerm()
			<-termEnded
			cancelTerm = nil
		}
	}
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case l, ok := <-changes:
			if !ok {
				return nil
			}
			if l.Leader && cancelTerm != nil && l.Term == current {
				continue // only the address of this manager has changed
			}
			stop()
			if !l.Leader {
				continue
			}
			current = l.Term
			m.cfg.Logger.Info("became leader", "node", m.cfg.NodeID, "term", l.Term)
			term, cancel := context.WithCancel(ctx)
			cancelTerm, termEnded = cancel, make(chan struct{})
			go func(ended chan struct{}) {
				defer close(ended)
				m.runTerm(term, l)
				m.cfg.Logger.Info("no longer leader", "node", m.cfg.NodeID, "term", l.Term)
			}(termEnded)
		}
	}
}

// runTerm runs the leader's loops until ctx ends, and restarts them whenever one of them fails.
func (m *Manager) runTerm(ctx context.Context, l raftstore.Leadership) {
	former := dispatcher.Former{NodeID: l.FormerNodeID, Heard: l.FormerHeard}
	var failure pacing.Failure
	for ctx.Err() == nil {
		began := time.Now()
		err := m.lead(ctx, former)
		former = dispatcher.Former{} // the first dispatcher has heard the former leader or marked it Down
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > healthyRun {
			failure.Recovered(time.Now())
		}
		// errWatchEnded is no failure: this manager is stopping, and ctx is about to end.
		if log, lasting := failure.Failed(time.Now(), err.Error()); log && !errors.Is(err, errWatchEnded) {
			m.cfg.Logger.Warn("leader's duties failed; retrying", "since", lasting.Round(time.Second), "err", err,
				"todo", "if this persists, run 'miniswarm doctor' on this manager")
		}
		retry.Sleep(ctx, retryPause)
	}
}

// lead runs the leader's loops until one of them ends.
func (m *Manager) lead(ctx context.Context, former dispatcher.Former) error {
	if err := m.createCluster(ctx); err != nil {
		return err
	}
	d := dispatcher.New(dispatcher.Config{
		Store:     m.cfg.Store,
		Logger:    m.cfg.Logger,
		IDs:       m.ids,
		Managers:  m.Managers,
		NodeID:    m.cfg.NodeID,
		Keepalive: m.keepalives.Last,
		Former:    former,
		Period:    m.cfg.HeartbeatPeriod,
		Counters:  &m.counters,
	})
	watch := m.cfg.Store.Watch(watchBuffer)
	defer watch.Close()
	m.setDispatcher(d)
	defer m.setDispatcher(nil)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return d.Run(ctx, watch.Start, watch.Events()) })
	g.Go(func() error { return m.runOrchestrator(ctx, d) })
	g.Go(func() error { return m.watchRotation(ctx, d) })
	g.Go(func() error { return m.runRoleManager(ctx) })
	g.Go(func() error { return m.runTimedWork(ctx) })
	g.Go(func() error { return m.runReleaseOutcomes(ctx, d.Dial) })
	g.Go(func() error { return m.autoscaler.run(ctx, d.Usage) })
	g.Go(func() error { return m.transfers.Run(ctx) })
	g.Go(func() error { m.keepCertificates(ctx, d); return nil })
	if m.cfg.Images != nil {
		g.Go(func() error { m.cfg.Images.RunLeader(ctx); return nil })
	}
	return g.Wait()
}

// createCluster creates the first objects of a new cluster.
func (m *Manager) createCluster(ctx context.Context) error {
	if m.cfg.Bootstrap == nil || m.cfg.Store.Snapshot().Cluster() != nil {
		return nil
	}
	_, err := m.cfg.Store.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		if snap.Cluster() != nil {
			return &cluster.Txn{}, nil
		}
		txn := m.cfg.Bootstrap()
		for i := range txn.Changes {
			if n, ok := txn.Changes[i].Object.(*cluster.Node); ok && n.ID == m.cfg.NodeID {
				first := *n
				first.RaftID, first.ManagerAddr = m.cfg.Store.Status().RaftID, m.cfg.Addr
				txn.Changes[i].Object = &first
			}
		}
		return txn, nil
	})
	if err != nil {
		return fmt.Errorf("save the initial state of the new cluster: %w", err)
	}
	return nil
}

// runOrchestrator runs the orchestrator loop. When the loop is busy for so long that its watch ends, only the loop is
// restarted, so that the sessions of agents are not interrupted.
func (m *Manager) runOrchestrator(ctx context.Context, d *dispatcher.Dispatcher) error {
	for {
		watch := m.cfg.Store.Watch(watchBuffer)
		l := &orchestratorLoop{
			store:     m.cfg.Store,
			planner:   orchestrator.New(orchestrator.Options{}),
			watch:     watch,
			ids:       m.ids,
			logger:    m.cfg.Logger,
			decisions: m.decisions,
			subscribe: m.subscribe,
			scalings:  m.autoscaler.steps,
			measured:  measuredMemory{readUsage: d.Usage},
			confirmed: d.Confirmed,
			now:       m.cfg.Now,
			began:     m.beginPass,
			ended:     m.endPass,
			observer:  m.observe,
		}
		l.planner.Tallies = func(serviceID string) map[uint64][]usage.Tally { return talliesOf(m.Usage, serviceID) }
		m.certificates.Wake() // for what has changed without a watch
		err := l.run(ctx, watch.Start)
		watch.Close()
		if !errors.Is(err, errWatchEnded) || !errors.Is(watch.Err(), raftstore.ErrLagged) {
			return err
		}
		m.cfg.Logger.Warn("orchestrator fell behind; rereading cluster state",
			"todo", "if this repeats, check this manager's load")
	}
}

// observe is called with each batch of changes that the orchestrator sees.
func (m *Manager) observe(batch []cluster.Event) {
	m.restarts.observe(batch)
	m.certificates.Observe(batch)
	for _, ev := range batch {
		was, _ := ev.Old.(*cluster.Node)
		if is, _ := ev.New.(*cluster.Node); was != nil && is != nil && orchestrator.NodeChanged(was, is) {
			m.nodeChanged.Store(true)
		}
	}
}

// runRoleManager runs the role manager, and restarts it when its watch lagged.
func (m *Manager) runRoleManager(ctx context.Context) error {
	r := &roleManager{store: m.cfg.Store, logger: m.cfg.Logger, now: time.Now}
	for {
		watch := m.cfg.Store.Watch(watchBuffer)
		err := r.run(ctx, watch)
		watch.Close()
		if !errors.Is(err, errWatchEnded) || !errors.Is(watch.Err(), raftstore.ErrLagged) {
			return err
		}
	}
}

func (m *Manager) beginPass() { m.passBegan.Store(time.Now().UnixNano()) }

func (m *Manager) endPass(changes int) {
	began := m.passBegan.Swap(0)
	if m.cfg.Passed != nil {
		m.cfg.Passed(time.Since(time.Unix(0, began)), changes)
	}
}

// Passing returns how long the current pass of the orchestrator loop has been running, or 0 between passes. A pass ends
// when its changes are stored, and at the latest with the term.
func (m *Manager) Passing() time.Duration {
	if began := m.passBegan.Load(); began != 0 {
		return time.Since(time.Unix(0, began))
	}
	return 0
}

func (m *Manager) setDispatcher(d *dispatcher.Dispatcher) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dispatcher = d
}

// Dispatcher returns the dispatcher of the current term, or nil while this manager does not lead.
func (m *Manager) Dispatcher() *dispatcher.Dispatcher {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.dispatcher
}
