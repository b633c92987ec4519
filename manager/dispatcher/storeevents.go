package dispatcher

import (
	"context"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// followStore passes every committed change to the routing table (d.mesh), and wakes the sessions (the connections to
// nodes) that it may concern. A woken session works out by itself what its node lacks.
func (d *Dispatcher) followStore(ctx context.Context, events <-chan []cluster.Event) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case batch, ok := <-events:
			if !ok {
				return ErrStopped
			}
			if slices.ContainsFunc(batch, d.proxies.changedBy) && d.proxies.refresh(d.cfg.Store) {
				d.mu.Lock()
				d.wakeAllLocked()
				d.mu.Unlock()
			}
			d.observe(batch)
			if slices.ContainsFunc(batch, managerChanged) {
				// Agents must hear of new managers at once: the managers that they know may be about to leave.
				d.updateManagers()
			}
		}
	}
}

// managerChanged reports whether the event may add, move or remove a manager.
func managerChanged(ev cluster.Event) bool {
	if ev.Kind != cluster.KindNode {
		return false
	}
	before, _ := ev.Old.(*cluster.Node)
	after, _ := ev.New.(*cluster.Node)
	if before == nil || after == nil {
		return true
	}
	return before.RaftID != after.RaftID || before.ManagerAddr != after.ManagerAddr
}

// observe handles committed changes. An event only tells which object to look at. The object itself is read from a
// snapshot taken under the lock, which is never older than what a session has already acted on.
func (d *Dispatcher) observe(batch []cluster.Event) {
	d.mu.Lock()
	defer d.mu.Unlock()
	snap := d.cfg.Store.Snapshot()
	marked, urgent := d.mesh.marked(), d.mesh.urgent
	wake, services := map[string]bool{}, map[string]bool{}
	wakeAll := false
	for _, ev := range batch {
		d.mesh.observe(ev)
		switch ev.Kind {
		case cluster.KindTask:
			for _, o := range [2]cluster.Object{ev.Old, ev.New} {
				if t, ok := o.(*cluster.Task); ok && t.NodeID != "" {
					wake[t.NodeID] = true
				}
			}
			if old, ok := ev.Old.(*cluster.Task); ok && old.Wanted() {
				services[old.ServiceID] = true
			}
			if t := snap.Task(ev.ID()); t == nil || cluster.Terminal(t.Status.State) || !stopping(t) {
				delete(d.drains, ev.ID())
			}
			if ev.New == nil {
				d.unchecked.Delete(ev.ID())
			}
		case cluster.KindNode:
			wake[ev.ID()] = true
			if ev.New == nil {
				delete(d.heard, ev.ID())
				d.confirmed.Delete(ev.ID())
				delete(d.duplicatesLogged, ev.ID())
			}
		case cluster.KindService:
			services[ev.ID()] = true
			wakeAll = wakeAll || ev.New == nil // any node may keep its logs
			wakeAll = wakeAll || changesHostData(ev)
			wakeAll = wakeAll || changesSources(snap, ev.Old, ev.New)
			for _, id := range nodesToTellReadiness(snap, ev) {
				wake[id] = true
			}
		case cluster.KindCluster:
			d.setTimingLocked(timing{d.periodOf(snap.Cluster()), d.timing.nodes})
			wakeAll = true
		case cluster.KindNetwork, cluster.KindSecret, cluster.KindConfig, cluster.KindVolume, cluster.KindRelease:
			wakeAll = true
		}
	}
	if d.mesh.marked() > marked || d.mesh.urgent != urgent {
		pacing.Send(d.meshChanged)
	}
	if wakeAll {
		d.wakeAllLocked()
		return
	}
	for service := range services {
		for _, id := range nodesOfOnlyReplica(snap, service) {
			wake[id] = true
		}
	}
	for id := range wake {
		d.wakeLocked(id)
	}
}

// periodOf returns the heartbeat period for cluster c.
func (d *Dispatcher) periodOf(c *cluster.Cluster) time.Duration {
	period := d.cfg.Period
	if period <= 0 && c != nil {
		period = c.Spec.Dispatcher.HeartbeatPeriod
	}
	if period <= 0 {
		period = defaultPeriod
	}
	return max(period, minPeriod)
}

// updateManagers reads the list of managers. Sessions send a changed list to their agents, which look there for the
// next leader.
func (d *Dispatcher) updateManagers() {
	list := d.cfg.Managers()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(list, d.managers) {
		d.managers = list
		d.wakeAllLocked()
	}
}

func (d *Dispatcher) wakeAllLocked() {
	for _, s := range d.sessions {
		s.wakeWriter()
	}
}

func (d *Dispatcher) wakeLocked(nodeID string) {
	if s := d.sessions[nodeID]; s != nil {
		s.wakeWriter()
	}
}
