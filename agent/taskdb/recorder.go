package taskdb

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

const (
	// writeRetry is the pause after a failed write. A full disk does not recover within a second.
	writeRetry = 5 * time.Second
	// The routing table is written whole and may be large, so a pause follows each write. Per entry, it is about twenty
	// times the cost of writing one. Changes in the pause are lost if the daemon is killed, which matters only if no
	// leader can be reached afterwards.
	meshPausePerEntry = 50 * time.Microsecond
	minMeshPause      = 100 * time.Millisecond
	maxMeshPause      = 2 * time.Second
)

// Recorder writes changes to a [DB] in the background: its callers never wait for the disk, and many changes become one
// write. After a crash the engine and the managers supply what was not written.
type Recorder struct {
	log  *slog.Logger
	wake pacing.Signal

	mu       sync.Mutex                  // guards all fields below
	tasks    map[string]*Task            // by id; nil: removed
	networks map[string]*cluster.Network // by id; nil: removed
	node     *cluster.Node
	managers []protocol.ManagerAddr
	mesh     *protocol.Mesh
	meshDue  time.Time // when the mesh may be written again
}

// NewRecorder returns a recorder without changes.
func NewRecorder(log *slog.Logger) *Recorder {
	return &Recorder{
		log:      log,
		wake:     pacing.NewSignal(),
		tasks:    map[string]*Task{},
		networks: map[string]*cluster.Network{},
	}
}

// Put saves a task.
func (r *Recorder) Put(t Task) { r.change(func() { r.tasks[t.Task.ID] = &t }) }

// RemoveTask removes a task.
func (r *Recorder) RemoveTask(id string) { r.change(func() { r.tasks[id] = nil }) }

// PutNetwork saves a network.
func (r *Recorder) PutNetwork(n *cluster.Network) { r.change(func() { r.networks[n.ID] = n }) }

// RemoveNetwork removes a network.
func (r *Recorder) RemoveNetwork(id string) { r.change(func() { r.networks[id] = nil }) }

// PutNode replaces the node's own object.
func (r *Recorder) PutNode(n *cluster.Node) { r.change(func() { r.node = n }) }

// PutManagers replaces the managers' addresses.
func (r *Recorder) PutManagers(list []protocol.ManagerAddr) { r.change(func() { r.managers = list }) }

// PutMesh replaces the routing table.
func (r *Recorder) PutMesh(m *protocol.Mesh) { r.change(func() { r.mesh = m }) }

func (r *Recorder) change(do func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	do()
	r.wake.Send()
}

// Run writes changes to db until ctx ends. Changes that were made before that are written.
func (r *Recorder) Run(ctx context.Context, db *DB) { r.run(ctx, db.Write) }

func (r *Recorder) run(ctx context.Context, write func(Changes) error) {
	var timer <-chan time.Time
	for ended := false; !ended; {
		select {
		case <-ctx.Done():
			ended = true
		case <-r.wake:
		case <-timer:
		}
		c, meshDueIn := r.take(time.Now(), ended)
		timer = nil
		if meshDueIn > 0 {
			timer = time.After(meshDueIn)
		}
		if c.Empty() {
			continue
		}
		err := write(c)
		if c.Mesh != nil {
			r.meshWritten(time.Now(), c.Mesh)
		}
		if err != nil {
			r.log.Error("cannot write task database, retrying", "err", err,
				"todo", "check that the daemon's --state-dir has free space and is writable")
			r.putBack(c)
			timer = time.After(writeRetry)
		}
	}
}

// take returns the changes to write now. The mesh is included if it is due, or if all is set; otherwise meshDueIn is
// the time until it is due.
func (r *Recorder) take(now time.Time, all bool) (c Changes, meshDueIn time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, t := range r.tasks {
		if t == nil {
			c.RemoveTasks = append(c.RemoveTasks, id)
		} else {
			c.Tasks = append(c.Tasks, *t)
		}
	}
	for id, n := range r.networks {
		if n == nil {
			c.RemoveNetworks = append(c.RemoveNetworks, id)
		} else {
			c.Networks = append(c.Networks, n)
		}
	}
	c.Node, c.Managers = r.node, r.managers
	clear(r.tasks)
	clear(r.networks)
	r.node, r.managers = nil, nil
	if r.mesh != nil {
		if all || !now.Before(r.meshDue) {
			c.Mesh, r.mesh = r.mesh, nil
		} else {
			meshDueIn = r.meshDue.Sub(now)
		}
	}
	return c, meshDueIn
}

// meshWritten sets when the next table may be written after m.
func (r *Recorder) meshWritten(now time.Time, m *protocol.Mesh) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.meshDue = now.Add(meshPause(m))
}

// meshPause returns the pause after writing m. It does not depend on how long the write took: the disk is slowest while
// containers start, which is just when the table changes.
func meshPause(m *protocol.Mesh) time.Duration {
	entries := len(m.Peers) + len(m.Services)
	for _, service := range m.Services {
		entries += len(service.Backends)
	}
	return min(max(time.Duration(entries)*meshPausePerEntry, minMeshPause), maxMeshPause)
}

// putBack returns changes that could not be written, except where there are newer ones.
func (r *Recorder) putBack(c Changes) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range c.Tasks {
		if _, newer := r.tasks[c.Tasks[i].Task.ID]; !newer {
			r.tasks[c.Tasks[i].Task.ID] = &c.Tasks[i]
		}
	}
	for _, id := range c.RemoveTasks {
		if _, newer := r.tasks[id]; !newer {
			r.tasks[id] = nil
		}
	}
	for _, n := range c.Networks {
		if _, newer := r.networks[n.ID]; !newer {
			r.networks[n.ID] = n
		}
	}
	for _, id := range c.RemoveNetworks {
		if _, newer := r.networks[id]; !newer {
			r.networks[id] = nil
		}
	}
	if r.node == nil {
		r.node = c.Node
	}
	if r.managers == nil {
		r.managers = c.Managers
	}
	if r.mesh == nil {
		r.mesh = c.Mesh
	}
}
