package replicastore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/api/types/volume"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// node is an engine on real directories, with the tasks of one replica. Files are given as "name=content",
// "name=@target", or "-name" to delete one.
type node struct {
	Engine
	t           *testing.T
	dir, target string
	isFile      bool
	isMoving    bool
	labels      map[string]string // of new tasks
	store       *Store
	tasks       []Task
	seeds       map[string]string // files by id
	containers  map[string]container.InspectResponse
	forgotten   map[string]bool // see restartEngine

	inspectError error
}

func newNode(t *testing.T, target string) *node {
	n := &node{
		t: t, dir: t.TempDir(), target: target, isFile: strings.HasPrefix(target, "/app."),
		seeds: map[string]string{}, containers: map[string]container.InspectResponse{},
	}
	if unix.Setxattr(n.dir, "user.test", nil, 0) != nil {
		t.Skip("the temporary directory has no extended attributes")
	}
	n.write(n.dir, "volumes/metadata.db=")
	n.restart()
	return n
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) restart() {
	confirmed := make(chan struct{})
	close(confirmed)
	n.store = New(Config{
		Engine: n, Tasks: func() []Task { return slices.Clone(n.tasks) }, Confirmed: confirmed,
		Unpack:      func(_ context.Context, id, dir string) error { n.write(dir, n.seeds[id]); return nil },
		Exclusively: func(_ context.Context, _ string, f func() error) error { return f() },
		IsMoving:    func(string) bool { return n.isMoving },
		Changed:     func() {}, Revealed: func(string) {},
		LegacyDir: filepath.Join(n.dir, "legacy"), Log: slog.New(slog.DiscardHandler),
	})
}

func (n *node) dirOf(volume string) string { return filepath.Join(n.dir, "volumes", volume, dataDir) }

func (n *node) Info(context.Context) (system.Info, error) {
	return system.Info{DockerRootDir: n.dir}, nil
}

func (n *node) Image(_ context.Context, ref string) (string, error) { return ref, nil }

func (n *node) ImageVolumes(context.Context, string) ([]string, error) {
	return []string{n.target}, nil
}

func (n *node) List(context.Context, string, string) ([]container.Summary, error) { return nil, nil }

// restartEngine forgets the volumes without a directory, as Docker Engine does since 29.4.
func (n *node) restartEngine() {
	homes, err := os.ReadDir(filepath.Join(n.dir, "volumes"))
	n.must(err)
	n.forgotten = make(map[string]bool)
	for _, home := range homes {
		n.forgotten[home.Name()] = !exists(n.dirOf(home.Name()))
	}
}

func (n *node) CreateVolume(_ context.Context, name string, _ map[string]string) (volume.Volume, error) {
	if n.forgotten[name] { // the engine resets the owner and the mode; a test without root can change only the mode
		delete(n.forgotten, name)
		n.must(os.MkdirAll(n.dirOf(name), 0o755))
		n.must(os.Chmod(n.dirOf(name), 0o755))
	}
	return volume.Volume{Name: name, Mountpoint: n.dirOf(name)}, os.MkdirAll(n.dirOf(name), 0o755)
}

func (n *node) DeleteVolume(_ context.Context, name string) error {
	return os.RemoveAll(filepath.Dir(n.dirOf(name)))
}

func (n *node) Create(_ context.Context, c *engineclient.Container) (string, error) {
	id := cmp.Or(c.Name, rand.Text())
	have := container.InspectResponse{Config: &c.Config, ContainerJSONBase: &container.ContainerJSONBase{
		ID: id, Image: c.Config.Image, HostConfig: &c.Host, State: &container.State{Status: container.StateCreated},
	}}
	for _, m := range c.Host.Mounts {
		if m.Source == "" {
			m.Source = id
			n.write(n.dirOf(id), n.seeds[c.Config.Image])
		}
		have.Mounts = append(have.Mounts,
			container.MountPoint{Type: m.Type, Name: m.Source, Source: n.dirOf(m.Source), Destination: m.Target})
	}
	n.containers[id] = have
	return id, nil
}

func (n *node) Inspect(_ context.Context, id string) (container.InspectResponse, error) {
	if n.inspectError != nil {
		return container.InspectResponse{}, n.inspectError
	}
	if have, ok := n.containers[id]; ok {
		return have, nil
	}
	return container.InspectResponse{}, cerrdefs.ErrNotFound
}

func (n *node) Remove(ctx context.Context, id string) error {
	delete(n.containers, id)
	return n.DeleteVolume(ctx, id)
}

func (n *node) AllContainers(context.Context) (all []container.Summary, _ error) {
	for id, c := range n.containers {
		all = append(all, container.Summary{ID: id, State: c.State.Status, Labels: c.Config.Labels, Mounts: c.Mounts})
	}
	return all, nil
}

// assign adds a task whose image or upload has these files, and returns the container of its spec.
func (n *node) assign(id, files string) (*cluster.Task, *engineclient.Container) {
	seed := digest.FromString(files).String()
	n.seeds[seed] = files
	mounts := []mount.Mount{{Type: mount.TypeVolume, Target: n.target}}
	if n.isFile {
		mounts[0].Type, mounts[0].Source = mount.TypeBind, cluster.SentSource("file", seed)
	}
	t := &cluster.Task{Task: swarm.Task{ID: id, ServiceID: "db", Slot: 1}}
	t.ServiceAnnotations.Name, t.CreatedAt = "db", time.Unix(int64(len(n.tasks)), 0)
	t.Labels = n.labels
	t.Spec.ContainerSpec = &swarm.ContainerSpec{Mounts: mounts}
	n.tasks = append(n.tasks, Task{Task: t, State: swarm.TaskStateStarting, Kept: true})
	labels := map[string]string{engineclient.LabelTaskID: id, engineclient.LabelServiceID: "db"}
	return t, &engineclient.Container{
		Name: t.FullName(), Config: container.Config{Image: seed, Labels: labels},
		Host: container.HostConfig{Mounts: mounts},
	}
}

// ready does all but start the container.
func (n *node) ready(id, files string) error {
	t, want := n.assign(id, files)
	n.must(n.store.Prepare(n.t.Context(), t, want))
	_, _ = n.Create(n.t.Context(), want)
	return n.store.BeforeStart(n.t.Context(), t, n.containers[want.Name])
}

func (n *node) start(id, files string) {
	n.t.Helper()
	n.must(n.ready(id, files))
	n.set(id, swarm.TaskStateRunning)
	n.settle()
}

// createLegacy returns the directory of a container with a real anonymous volume.
func (n *node) createLegacy(id, files string, state swarm.TaskState) string {
	_, want := n.assign(id, files)
	_, _ = n.Create(n.t.Context(), want)
	n.set(id, state)
	return n.dirOf(want.Name)
}

func (n *node) set(id string, state swarm.TaskState) {
	t := &n.tasks[slices.IndexFunc(n.tasks, func(t Task) bool { return t.ID == id })]
	now := container.State{Status: container.StateExited}
	if t.State = state; t.isLive() {
		now = container.State{Status: container.StateRunning, Running: true}
	}
	*n.containers[t.FullName()].State = now
}

func (n *node) end(id string) {
	n.set(id, swarm.TaskStateFailed)
	n.settle()
}

// settle does what Run does after an event.
func (n *node) settle() {
	n.t.Helper()
	n.must(n.store.sync(n.t.Context()))
	for _, v := range n.store.allVolumes() {
		if err := v.cleanUp(n.t.Context()); !errors.Is(err, ErrInUse) {
			n.must(err)
		}
	}
}

func (n *node) name() string { return replicadata.Name(n.tasks[0].Task, n.target) }

func (n *node) data() string { return n.dirOf(n.name()) }

func (n *node) beside(name string) string { return filepath.Join(n.data(), "..", name) }

func (n *node) previous(task string) string { return n.dirOf(replicadata.PreviousName(n.name(), task)) }

func (n *node) write(dir, files string) {
	n.must(os.MkdirAll(dir, 0o755))
	for file := range strings.FieldsSeq(files) {
		name, content, _ := strings.Cut(strings.TrimPrefix(file, "-"), "=")
		path := filepath.Join(dir, name)
		n.must(os.MkdirAll(filepath.Dir(path), 0o755))
		switch {
		case file[0] == '-':
			n.must(os.RemoveAll(path))
		case strings.HasPrefix(content, "@"):
			n.must(os.Symlink(content[1:], path))
		default:
			n.must(os.WriteFile(path, []byte(content), 0o644))
		}
	}
}

func (n *node) expect(dir, want string) {
	n.t.Helper()
	var files []string
	_ = walk(n.t.Context(), dir, func(f file) error { // a missing directory has no files
		if !f.IsDir() {
			files = append(files, f.path+"="+string(f.head()))
		}
		return nil
	})
	slices.Sort(files)
	if got := strings.Join(files, " "); got != want {
		n.t.Errorf("%s has %q, want %q", strings.TrimPrefix(dir, n.dir), got, want)
	}
}
