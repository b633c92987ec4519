package replicastore

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// ErrInUse matches errors that mean that a replica's data is not free yet. Repeat the call.
var ErrInUse = errors.New("waiting for the replica's data")

// Engine is the part of the Docker Engine that the store uses; [engineclient.CopyEngine] implements it.
type Engine interface {
	engineclient.Engine
	projectmounts.Volumes
	AllContainers(ctx context.Context) ([]container.Summary, error)
	DeleteVolume(ctx context.Context, name string) error
	ImageVolumes(ctx context.Context, image string) ([]string, error)
}

// Task is a task of a stack's replica, as its node sees it.
type Task struct {
	*cluster.Task
	State swarm.TaskState
	// Stopping is set if it was told to stop, and Kept if its service has replica volumes.
	Stopping, Kept bool
	// Alone is set once [replicadata.IsAssignedAlone] was true.
	Alone bool
}

func (t Task) isLive() bool { return t.Task != nil && !cluster.Terminal(t.State) }

// replica identifies a replica as the names of its volumes do.
type replica struct {
	service string
	slot    int
}

func replicaOf(t *cluster.Task) replica { return replica{replicadata.OwnerName(t), t.Slot} }

// Config connects a store to its node.
type Config struct {
	Engine Engine
	Tasks  func() []Task
	// Confirmed is closed once the leader has confirmed the node's tasks.
	Confirmed <-chan struct{}
	// Unpack gives an empty directory to containers, and puts the uploaded file with that id into it, unless id is "".
	Unpack func(ctx context.Context, id, dir string) error
	// Exclusively calls f, or returns [ErrInUse] if a transfer uses the volume.
	Exclusively func(ctx context.Context, volume string, f func() error) error
	// IsMoving reports whether a transfer will come back to the volume.
	IsMoving func(volume string) bool
	// Changed is called when [Store.Paths] may have changed, and Revealed when a volume is no longer hidden.
	Changed  func()
	Revealed func(volume string)
	// LegacyDir has the records of 0.7.
	LegacyDir string
	Log       *slog.Logger
}

// Store has the replica volumes of a node. It is safe for concurrent use.
type Store struct {
	cfg  Config
	wake pacing.Signal

	syncing mutex
	// root is the engine's directory of volumes, or "" if the daemon has no access. It is constant once isLoaded.
	root     string
	isLoaded atomic.Bool

	mu         sync.Mutex                // guards all fields below
	tasks      map[replica][]Task        // as of the last sync
	containers map[string]*taskContainer // by task id; nil for a task that has ended without starting one
	warnings   map[string][]string       // by task id
	volumes    map[string]*replicaVolume // by name
}

// New returns a store. It starts nothing.
func New(cfg Config) *Store {
	return &Store{
		cfg: cfg, wake: pacing.NewSignal(), syncing: make(mutex, 1), containers: map[string]*taskContainer{},
		warnings: map[string][]string{}, volumes: map[string]*replicaVolume{},
	}
}

// mutex is a lock for long operations.
type mutex chan struct{}

func (m mutex) with(ctx context.Context, f func() error) error {
	select {
	case m <- struct{}{}:
		defer func() { <-m }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Wake tells the store that tasks or volumes have changed.
func (s *Store) Wake() { s.wake.Send() }

// Run watches the volumes and cleans up after tasks, until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		var again <-chan time.Time
		if err := s.sync(ctx); err != nil {
			s.cfg.Log.Debug("cannot find replica volumes, retrying", "err", err)
			again = time.After(retryPause)
		}
		for _, v := range s.allVolumes() {
			v.maintained.Do(func() { wg.Go(func() { v.maintain(ctx) }) })
			v.wake.Send()
		}
		s.cfg.Changed()
		retry.Sleep(ctx, eventPause)
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.wake:
		case <-again:
		}
	}
}

// sync brings the store up to date with the node's tasks.
func (s *Store) sync(ctx context.Context) error {
	return s.syncing.with(ctx, func() error {
		if err := s.load(ctx); err != nil || s.root == "" {
			return err
		}
		tasks := s.cfg.Tasks()
		s.setTasks(tasks)
		if err := errors.Join(s.keepSingleReplicas(), s.findContainers(ctx, tasks)); err != nil {
			return err
		}
		s.adoptAll(ctx, tasks)
		return nil
	})
}

// load finds the volumes from before the daemon's start.
func (s *Store) load(ctx context.Context) error {
	if s.isLoaded.Load() {
		return nil
	}
	info, err := s.cfg.Engine.Info(ctx)
	if err != nil {
		return err
	}
	if root := filepath.Join(info.DockerRootDir, "volumes"); unix.Access(root+"/metadata.db", unix.W_OK) == nil {
		s.root = root
		records, _ := fs.Glob(os.DirFS(root), "*/"+recordFile) // the pattern is valid
		for _, file := range records {
			s.volume(filepath.Dir(file))
		}
		err = s.removeSeedContainers(ctx)
	}
	s.isLoaded.Store(err == nil)
	return err
}

// setTasks also forgets the tasks and volumes that are gone.
func (s *Store) setTasks(tasks []Task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tasks = make(map[replica][]Task)
	known := make(map[string]bool)
	for _, t := range tasks {
		s.tasks[replicaOf(t.Task)], known[t.ID] = append(s.tasks[replicaOf(t.Task)], t), true
	}
	maps.DeleteFunc(s.containers, func(id string, _ *taskContainer) bool { return !known[id] })
	maps.DeleteFunc(s.warnings, func(id string, _ []string) bool { return !known[id] })
	for name, v := range s.volumes {
		if len(s.tasks[v.replica]) == 0 && !exists(v.home) {
			close(v.gone)
			delete(s.volumes, name)
		}
	}
}

func (s *Store) tasksOf(r replica) []Task {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tasks[r]
}

// volume returns the state for a name, under which the engine may have nothing yet.
func (s *Store) volume(name string) *replicaVolume {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.volumes[name] == nil {
		owner, _ := replicadata.Parse(name)
		s.volumes[name] = &replicaVolume{
			store: s, name: name, home: filepath.Join(s.root, name), replica: replica{owner.Service, owner.Slot},
			lock: make(mutex, 1), wake: pacing.NewSignal(), gone: make(chan struct{}),
		}
		s.Wake()
	}
	return s.volumes[name]
}

func (s *Store) knownVolume(name string) *replicaVolume {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.volumes[name]
}

func (s *Store) allVolumes() []*replicaVolume {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.volumes))
}
