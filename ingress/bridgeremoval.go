package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// This file removes the engine's networks that the node no longer uses. A busy engine needs a second or more for each,
// and no route depends on that. So while Run is active, changes of routes do not wait for it.

// errRemoving makes the caller of Apply try again, to get the result.
var errRemoving error = &HasContainersError{errors.New("the engine has yet to remove an unused network")}

// bridgeRemoval is the state of the removal in the background. The mesh's mu guards it.
type bridgeRemoval struct {
	due     pacing.Signal
	running bool
	unused  map[string]BridgeNetwork // by id, as of the last rules that the kernel has; replaced, never modified
	busy    bool                     // a round is in progress
	err     error                    // of the last round
}

// removeUnusedBridges removes the networks that are not in the input, or has runBridgeRemoval do so. Call it after the
// kernel has the new rules.
func (m *Mesh) removeUnusedBridges(ctx context.Context) error {
	r := &m.removal
	if !r.running {
		return m.removeBridges(ctx, m.input.Networks)
	}
	r.unused = m.bridgesExcept(m.input.Networks)
	// A network that is wanted again may be on its way out. The next Apply then has to make it again.
	if len(r.unused) == 0 && !r.busy {
		r.err = nil
		return nil
	}
	r.due.Send()
	return cmp.Or(r.err, errRemoving)
}

// runBridgeRemoval removes unused networks until ctx ends.
func (m *Mesh) runBridgeRemoval(ctx context.Context) {
	m.setRemovalRunning(true)
	defer m.setRemovalRunning(false)
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.removal.due:
			m.removalRound(ctx)
		}
	}
}

func (m *Mesh) setRemovalRunning(running bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.removal.running = running
}

// removalRound tries once to remove each unused network. It does not hold the lock while the engine works.
func (m *Mesh) removalRound(ctx context.Context) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := &m.removal
	r.busy = true
	var errs []error
	for id, n := range r.unused {
		if _, stillUnused := m.bridgesExcept(m.input.Networks)[id]; !stillUnused {
			continue
		}
		err := m.unlessEngineHangs(func() error {
			m.mu.Unlock()
			defer m.mu.Lock()
			return m.inTurn(func() error { return m.engine.Remove(ctx, n) })
		})
		errs = append(errs, m.recordRemoval(n, err))
	}
	r.busy, r.err = false, errors.Join(errs...)
}

// removeBridges removes the networks that are not in want. A network that still has containers stays until the next
// call.
func (m *Mesh) removeBridges(ctx context.Context, want []plan.Network) error {
	if err := m.readBridges(ctx); err != nil {
		return err
	}
	var errs []error
	for _, n := range m.bridgesExcept(want) {
		err := m.callEngine(func() error { return m.engine.Remove(ctx, n) })
		errs = append(errs, m.recordRemoval(n, err))
	}
	return errors.Join(errs...)
}

// bridgesExcept returns the engine's networks that are not in want, by id.
func (m *Mesh) bridgesExcept(want []plan.Network) map[string]BridgeNetwork {
	rest := maps.Clone(m.bridges)
	for _, n := range want {
		delete(rest, n.ID)
	}
	return rest
}

// recordRemoval records the engine's response to the removal of a network.
func (m *Mesh) recordRemoval(n BridgeNetwork, err error) error {
	if err != nil {
		return fmt.Errorf("clean up network %s: %w", n.Name, err)
	}
	delete(m.bridges, n.ID)
	m.bridgeChanges.Add(1)
	return nil
}
