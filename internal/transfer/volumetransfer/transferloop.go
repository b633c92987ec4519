package volumetransfer

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// This file is the leader's loop for volume transfers: moves, standby copies and failovers. Each look (one iteration)
// asks the pure functions of movesteps.go what is due, commits that, and runs the calls to nodes in goroutines. A group
// has the volumes of one transfer, and a leftover is what an ended transfer has left on a node.

const (
	// idleLook is the interval at which the loop polls the cluster's state, and heldLook the interval while a move
	// keeps replicas stopped. In a cluster that has never moved or copied a volume, a poll reads only one number.
	idleLook = time.Second
	heldLook = 20 * time.Millisecond
	// maxCopies is how many transfers make their first copy at a time.
	maxCopies = 4
)

// Store is the part of the replicated store that a Coordinator uses.
type Store interface {
	Snapshot() *cluster.Snapshot
	Read(ctx context.Context) (*cluster.Snapshot, error)
	Update(ctx context.Context, fn func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error)
	Propose(ctx context.Context, txn *cluster.Txn) (uint64, error)
}

// Config has what a Coordinator needs.
type Config struct {
	Store  Store
	Nodes  Nodes
	IDs    cluster.IDs
	Logger *slog.Logger
	Now    func() time.Time
	// Measured adds the measured memory to a snapshot, so that a drain prefers nodes with room. It may be nil.
	Measured func(*cluster.Snapshot) *cluster.Snapshot
}

// Coordinator handles requests for transfers, and carries them out while Run runs. It may be used concurrently.
type Coordinator struct {
	cfg    Config
	wake   pacing.Signal
	copies chan struct{} // has an element for each transfer that makes its first copy

	mu     sync.Mutex
	work   map[workKey]*work // guarded by mu, as are the attempts in it
	drains map[string]drain  // by node id; guarded by mu
	early  []EarlyExpiry     // guarded by mu
}

// workKey names a step of a transfer, or the leftover of a transfer in one volume.
type workKey struct {
	transfer string
	step     cluster.TransferStep
	volume   string
}

// work is the attempt at a step, with the goroutine that makes its calls.
type work struct {
	attempt
	// stop ends the calls. It is nil until they have been started.
	stop context.CancelFunc
}

// New returns a Coordinator.
func New(cfg Config) *Coordinator {
	return &Coordinator{
		cfg: cfg, wake: pacing.NewSignal(), copies: make(chan struct{}, maxCopies), work: map[workKey]*work{},
		drains: map[string]drain{},
	}
}

// Run carries out transfers until ctx ends. Only the leader runs it.
func (c *Coordinator) Run(ctx context.Context) error {
	var calls sync.WaitGroup
	defer func() {
		c.forget(nil)
		calls.Wait()
	}()
	calls.Go(func() { c.expire(ctx) })
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-c.wake:
		case <-timer.C:
		}
		timer.Reset(c.look(ctx, &calls))
	}
}

// look commits the first change that is due, and starts and ends calls. It returns the time until the next look.
func (c *Coordinator) look(ctx context.Context, calls *sync.WaitGroup) time.Duration {
	snap, now := c.cfg.Store.Snapshot(), c.cfg.Now()
	if snap.Len(cluster.KindVolume) == 0 {
		return pacing.UntilBeat(idleLook)
	}
	var changes []cluster.Change
	pause, current := idleLook, map[workKey]bool{}
	follow := func(key workKey, decide func(attempt) decision, call func(context.Context, *work) error) {
		current[key] = true
		w, a := c.workOn(key, now)
		d := decide(a)
		if changes == nil {
			changes = d.changes
		}
		if d.call && w.stop == nil {
			var callCtx context.Context
			callCtx, w.stop = context.WithCancel(ctx)
			calls.Go(func() { c.repeat(callCtx, w, key.volume != "", call) })
		}
	}
	for _, g := range groups(snap) {
		if g.Hold {
			pause = heldLook
		}
		follow(workKey{transfer: g.ID, step: g.Step},
			func(a attempt) decision { return next(snap, g, a, now) },
			func(ctx context.Context, w *work) error { return c.callStep(ctx, w, g) })
	}
	for v := range snap.Volumes() {
		for _, left := range v.Leftovers {
			follow(workKey{transfer: left.Transfer, volume: v.Name},
				func(a attempt) decision { return nextForLeftover(snap, v, left, a, now) },
				func(ctx context.Context, w *work) error { return c.clean(ctx, w, v.Name, left) })
		}
	}
	c.forget(current)
	if changes == nil {
		changes = upkeep(snap, now, c.cfg.IDs)
	}
	if changes == nil {
		return pause
	}
	if _, err := c.cfg.Store.Propose(ctx, &cluster.Txn{Time: now, Changes: changes}); err != nil {
		c.cfg.Logger.Debug("cannot save step of transfer", "err", err)
		return pause
	}
	c.logEnds(snap, changes)
	return 0
}

// upkeep returns the first changes that are due outside of transfers.
func upkeep(snap *cluster.Snapshot, now time.Time, ids cluster.IDs) []cluster.Change {
	if changes := recordReports(snap); changes != nil {
		return changes
	}
	return renewal(snap, now, ids)
}

// workOn returns the work on a step, and what is known about it now.
func (c *Coordinator) workOn(key workKey, now time.Time) (*work, attempt) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.work[key] == nil {
		c.work[key] = &work{attempt: attempt{began: now}}
	}
	return c.work[key], c.work[key].attempt
}

// forget ends the work on all steps but the current ones.
func (c *Coordinator) forget(current map[workKey]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, w := range c.work {
		if !current[key] {
			if w.stop != nil {
				w.stop()
			}
			delete(c.work, key)
		}
	}
}

// updateAttempt changes what is known about a step.
func (c *Coordinator) updateAttempt(w *work, change func(*attempt)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&w.attempt)
}

// repeat makes a step's calls until they succeed or ctx ends. A refusal ends them too, unless insist is set.
func (c *Coordinator) repeat(ctx context.Context, w *work, insist bool, call func(context.Context, *work) error) {
	pauses := retry.Pauses{Min: 100 * time.Millisecond, Max: 2 * time.Second}
	for {
		err := call(ctx, w)
		if ctx.Err() != nil {
			return
		}
		c.updateAttempt(w, func(a *attempt) {
			if err == nil {
				a.done = c.cfg.Now()
			} else if a.err == nil {
				a.failing = c.cfg.Now()
			}
			a.err = err
		})
		c.wake.Send()
		if err == nil || !isTransient(err) && !insist {
			return
		}
		pause := pauses.Next()
		if !isTransient(err) {
			pause = unreachableTimeout
		}
		if !retry.Sleep(ctx, pause) {
			return
		}
	}
}

func (c *Coordinator) logEnds(before *cluster.Snapshot, changes []cluster.Change) {
	for _, change := range changes {
		v := change.Object.(*cluster.Volume)
		if v.Transfer != nil || before.Volume(v.Name).Transfer == nil {
			continue
		}
		t := v.Ended[len(v.Ended)-1]
		log := c.cfg.Logger.With(
			"volume", v.Name, "kind", t.Kind, "from", before.NodeName(t.From), "to", before.NodeName(t.To))
		if t.Error == "" {
			log.Info("volume transfer ended")
		} else {
			log.Warn("volume transfer failed", "step", t.Step, "err", t.Error,
				"todo", "the source keeps the data; remove the cause, then repeat the command")
		}
	}
}
