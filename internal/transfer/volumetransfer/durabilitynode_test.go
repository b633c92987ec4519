package volumetransfer

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/diskspace"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
	"github.com/miniswarm/miniswarm/internal/transfer/volumehost"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// dataNode runs tasks with a real replica store and volume host, which it connects as agent/replicavolumes.go does.
type dataNode struct {
	c        *dataCluster
	id       string
	engine   *diskEngine
	programs map[string]*program // by container

	host                  *volumehost.Host // nil while the node is off
	stopDaemon, stopStore context.CancelFunc
	store                 atomic.Pointer[replicastore.Store]
	listener              atomic.Pointer[pipenet.Listener]
	isDown, isFull        atomic.Bool

	mu    sync.Mutex
	tasks map[string]replicastore.Task // changed only by the test's goroutine, with mu
}

var noLog = slog.New(slog.DiscardHandler)

func (n *dataNode) startDaemon() {
	ctx, cancel := context.WithCancel(n.c.ctx)
	client, err := n.engine.connect(ctx)
	n.c.must(err)
	host := volumehost.New(client, filepath.Join(n.engine.root, "state"), noLog)
	host.Filled = func(name string) { n.store.Load().Arrived(name) }
	host.Disposable = func(ctx context.Context, name string) bool { return n.store.Load().IsDisposable(ctx, name) }
	host.SpaceNeeded = func() map[string]int64 { return n.store.Load().SpaceNeeded() }
	host.RemoveContainer, host.Space = n.removeContainer, n.space
	n.host = host
	n.stopDaemon = func() {
		cancel()
		n.stopStore()
		synctest.Wait()
		n.host = nil
	}
	n.startStore()
	n.listener.Store(serveInMemory(ctx, host))
	go func() { _ = host.Run(ctx) }()
}

func (n *dataNode) startStore() {
	confirmed := make(chan struct{})
	close(confirmed)
	store := replicastore.New(replicastore.Config{
		Engine: n.engine, Tasks: n.allTasks, Confirmed: confirmed,
		Unpack: func(_ context.Context, id, dir string) error {
			return os.WriteFile(filepath.Join(dir, projectfiles.Root), []byte(id+"\n"), 0o644)
		},
		Exclusively: n.host.Exclusively, IsMoving: n.host.IsMoving, Changed: func() {}, Revealed: func(string) {},
		LegacyDir: filepath.Join(n.engine.root, "legacy"), Log: noLog,
	})
	ctx, cancel := context.WithCancel(n.c.ctx)
	n.stopStore = cancel
	n.store.Store(store)
	go func() { _ = store.Run(ctx) }()
	synctest.Wait()
}

func (n *dataNode) space(string) (diskspace.Space, error) {
	if n.isFull.Load() {
		return diskspace.Space{Total: 100 << 30, Free: 1 << 20}, nil
	}
	return diskspace.Space{Total: 100 << 30, Free: 50 << 30}, nil
}

func (n *dataNode) powerOff() {
	n.stopDaemon()
	for _, p := range sortedValues(n.programs) {
		p.exit()
	}
}

func (n *dataNode) removeContainer(ctx context.Context, id string) error {
	if err := n.store.Load().Release(ctx, id); err != nil {
		return err
	}
	return n.engine.Remove(ctx, id)
}

func (n *dataNode) allTasks() []replicastore.Task {
	n.mu.Lock()
	defer n.mu.Unlock()
	return sortedValues(n.tasks)
}

func (n *dataNode) changeTasks(change func()) {
	n.mu.Lock()
	change()
	n.mu.Unlock()
	n.store.Load().Wake()
	synctest.Wait()
}

// step takes the leader's assignments, advances each task by one state, and reports.
func (n *dataNode) step() {
	snap := n.c.Snapshot()
	for assigned := range snap.TasksOfNode(n.id) {
		n.assign(replicadata.ForNode(snap, assigned))
	}
	for _, t := range n.allTasks() {
		isRemoved := snap.Task(t.ID) == nil
		if isRemoved && cluster.Terminal(t.State) {
			if n.removeContainer(n.c.ctx, t.FullName()) == nil {
				n.changeTasks(func() { delete(n.tasks, t.ID) })
			}
			continue
		}
		t.Stopping = t.Stopping || isRemoved
		if next := n.advance(t); next != t.State {
			if t.State = next; cluster.Terminal(next) {
				n.store.Load().Check(n.c.ctx, t.ID)
			}
			n.changeTasks(func() { n.tasks[t.ID] = t })
		}
		n.reportTask(t)
	}
	n.reportVolumes()
}

func (n *dataNode) assign(assigned *cluster.Task) {
	t, isKnown := n.tasks[assigned.ID]
	if !isKnown {
		t.State = assigned.Status.State
	}
	becomesAlone := !t.Alone && replicadata.IsAssignedAlone(assigned)
	if isKnown && t.DesiredState == assigned.DesiredState && !becomesAlone {
		return
	}
	t.Task, t.Stopping, t.Kept = assigned, !assigned.Wanted(), true
	t.Alone = t.Alone || becomesAlone
	n.changeTasks(func() { n.tasks[t.ID] = t })
}

// advance returns a task's next state.
func (n *dataNode) advance(t replicastore.Task) swarm.TaskState {
	p := n.programs[t.FullName()]
	switch {
	case cluster.Terminal(t.State):
		return t.State
	case t.Stopping:
		if p != nil {
			if t.State == swarm.TaskStateRunning && n.c.oneIn(2) {
				p.write()
			}
			p.exit()
		}
		return swarm.TaskStateShutdown
	case cluster.Before(t.State, swarm.TaskStateReady):
		return n.stateAfter(n.prepare(t.Task), t, swarm.TaskStateReady)
	case t.DesiredState == swarm.TaskStateReady:
		return t.State
	case t.State == swarm.TaskStateReady:
		return n.stateAfter(n.start(t.Task), t, swarm.TaskStateStarting)
	case p == nil:
		return swarm.TaskStateFailed
	case t.State == swarm.TaskStateStarting && t.Spec.ContainerSpec.Image == brokenImage:
		p.exit()
		return swarm.TaskStateFailed
	}
	return swarm.TaskStateRunning
}

func (n *dataNode) stateAfter(err error, t replicastore.Task, next swarm.TaskState) swarm.TaskState {
	if err == nil {
		return next
	}
	n.c.logf("  %s cannot become %s: %v", t.FullName(), next, err)
	if errors.Is(err, replicastore.ErrInUse) {
		return t.State
	}
	n.c.ledger.totals["failed starts"]++
	return swarm.TaskStateFailed
}

func (n *dataNode) prepare(t *cluster.Task) error {
	labels := map[string]string{engineclient.LabelTaskID: t.ID, engineclient.LabelServiceID: t.ServiceID}
	want := &engineclient.Container{
		Name: t.FullName(), Config: container.Config{Image: t.Spec.ContainerSpec.Image, Labels: labels},
		Host: container.HostConfig{Mounts: t.Spec.ContainerSpec.Mounts},
	}
	if err := n.store.Load().Prepare(n.c.ctx, t, want); err != nil {
		return err
	}
	_, err := n.engine.Create(n.c.ctx, want)
	return err
}

func (n *dataNode) start(t *cluster.Task) error {
	have, err := n.engine.Inspect(n.c.ctx, t.FullName())
	if err != nil {
		return err
	}
	edited := editedWrites(t, have)
	if err := n.store.Load().BeforeStart(n.c.ctx, t, have); err != nil {
		return err
	}
	synctest.Wait()
	n.c.ledger.replace(edited)
	n.startProgram(have.ID, true)
	n.store.Load().Started(t, have)
	return nil
}

// editedWrites returns the writes in a task's config file, if the task brings another version of that file.
func editedWrites(t *cluster.Task, have container.InspectResponse) []writeID {
	for i, m := range t.Spec.ContainerSpec.Mounts {
		if version, isFile := cluster.SentFiles(m); isFile {
			file := filepath.Join(have.Mounts[i].Source, "../_data", projectfiles.Root)
			if content, _ := os.ReadFile(file); !strings.HasPrefix(string(content), version) {
				return writesIn(file)
			}
		}
	}
	return nil
}

func (n *dataNode) reportTask(t replicastore.Task) {
	stored := n.c.Snapshot().Task(t.ID)
	if stored == nil {
		return
	}
	if paths, written := n.store.Load().Paths(t.ID); paths != nil && !replicadata.Stale(stored) {
		next := *stored
		if next.Labels = replicadata.WithPaths(stored.Labels, paths, written); !maps.Equal(next.Labels, stored.Labels) {
			n.c.commit(cluster.UpdateOf(&next))
		}
	}
	if cluster.Before(stored.Status.State, t.State) {
		status := &swarm.TaskStatus{State: t.State, Timestamp: time.Now()}
		n.c.commit(cluster.PatchTask(t.ID, cluster.TaskPatch{Status: status, AppliedAt: time.Now()}))
	}
}

func (n *dataNode) reportVolumes() {
	var report []cluster.NodeVolume
	for _, v := range n.engine.allVolumes() {
		if !replicastore.IsHidden(v) && !strings.HasPrefix(v.Name, anonymousPrefix) {
			report = append(report, cluster.NodeVolume{Name: v.Name, Size: volumeSize})
		}
	}
	if stored := n.c.Snapshot().Node(n.id); !slices.Equal(report, stored.Volumes()) {
		n.c.logf("  %s reports %v", n.id, report)
		description := cluster.WithVolumes(stored.Description, report)
		n.c.commit(cluster.PatchNode(n.id, cluster.NodePatch{Description: &description}))
	}
}

// serving returns the tasks whose programs have passed their health check, and so can acknowledge writes.
func (n *dataNode) serving() []replicastore.Task {
	return slices.DeleteFunc(n.allTasks(), func(t replicastore.Task) bool {
		return t.State != swarm.TaskStateRunning || n.programs[t.FullName()] == nil
	})
}

// dockerRun starts a container of no service. Its volume is anonymous if the name is empty.
func (n *dataNode) dockerRun(volume string) *program {
	id, err := n.engine.Create(n.c.ctx, &engineclient.Container{
		Config: container.Config{Image: firstImage},
		Host:   container.HostConfig{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: volume, Target: "/data"}}},
	})
	n.c.must(err)
	return n.startProgram(id, false)
}

// writes returns what the node's volumes and running containers have. Staged and standby copies do not count.
func (n *dataNode) writes() (ids []writeID) {
	for _, v := range n.engine.allVolumes() {
		ids = append(ids, n.writesOf(v.Name)...)
	}
	return ids
}

func (n *dataNode) writesOf(volume string) []writeID {
	duringStartFirst := filepath.Join(n.engine.home(volume), "miniswarm-original")
	return append(writesIn(n.engine.data(volume)), writesIn(duringStartFirst)...)
}
