package volumetransfer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
)

// diskEngine is a Docker Engine with volumes in a real directory. A replica store calls its methods, and a volume host
// its HTTP API. A container's name is its ID.
type diskEngine struct {
	replicastore.Engine // nil, for the methods that nothing calls
	root                string

	mu         sync.Mutex // guards all below
	created    int
	volumes    map[string]volume.Volume
	containers map[string]container.InspectResponse
}

func newDiskEngine(root string) (*diskEngine, error) {
	e := &diskEngine{root: root, volumes: map[string]volume.Volume{}, containers: map[string]container.InspectResponse{}}
	return e, errors.Join(os.MkdirAll(e.home(""), 0o700), os.WriteFile(e.home("metadata.db"), nil, 0o600))
}

func (e *diskEngine) home(volume string) string { return filepath.Join(e.root, "volumes", volume) }

func (e *diskEngine) data(volume string) string { return filepath.Join(e.home(volume), "_data") }

func (e *diskEngine) Info(context.Context) (system.Info, error) {
	return system.Info{DockerRootDir: e.root}, nil
}

func (e *diskEngine) Image(_ context.Context, ref string) (string, error) { return ref, nil }

func (e *diskEngine) ImageVolumes(context.Context, string) ([]string, error) { return nil, nil }

func (e *diskEngine) CreateVolume(_ context.Context, name string, labels map[string]string) (volume.Volume, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if v, ok := e.volumes[name]; ok {
		return v, nil
	}
	e.volumes[name] = volume.Volume{Name: name, Driver: "local", Mountpoint: e.data(name), Labels: labels}
	return e.volumes[name], os.MkdirAll(e.data(name), 0o755)
}

func (e *diskEngine) InspectVolume(_ context.Context, name string) (volume.Volume, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if v, ok := e.volumes[name]; ok {
		return v, nil
	}
	return volume.Volume{}, cerrdefs.ErrNotFound
}

func (e *diskEngine) allVolumes() []volume.Volume {
	e.mu.Lock()
	defer e.mu.Unlock()
	return sortedValues(e.volumes)
}

func (e *diskEngine) DeleteVolume(_ context.Context, name string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, ok := e.volumes[name]; !ok {
		return nil
	}
	for _, c := range e.containers {
		if slices.ContainsFunc(c.Mounts, func(m container.MountPoint) bool { return m.Name == name }) {
			return cerrdefs.ErrConflict
		}
	}
	delete(e.volumes, name)
	return os.RemoveAll(e.home(name))
}

func (e *diskEngine) newID() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.created++
	return fmt.Sprint("container", e.created)
}

const anonymousPrefix = "anonymous-"

// Create fills an anonymous volume with a file that differs between images.
func (e *diskEngine) Create(ctx context.Context, c *engineclient.Container) (string, error) {
	id := cmp.Or(c.Name, e.newID())
	have := container.InspectResponse{Config: &c.Config, ContainerJSONBase: &container.ContainerJSONBase{
		ID: id, Name: id, Image: c.Config.Image, HostConfig: &c.Host,
		State: &container.State{Status: container.StateCreated},
	}}
	for _, m := range c.Host.Mounts {
		point := container.MountPoint{Type: m.Type, Source: m.Source, Destination: m.Target, RW: true}
		if m.Type == mount.TypeVolume {
			v, err := e.CreateVolume(ctx, cmp.Or(m.Source, anonymousPrefix+id), nil)
			if err == nil && m.Source == "" {
				err = os.WriteFile(filepath.Join(v.Mountpoint, "version.txt"), []byte(c.Config.Image), 0o644)
			}
			if err != nil {
				return "", err
			}
			point.Name, point.Source = v.Name, v.Mountpoint
		}
		have.Mounts = append(have.Mounts, point)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.containers[id] = have
	return id, nil
}

func (e *diskEngine) Inspect(_ context.Context, id string) (container.InspectResponse, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if have, ok := e.containers[id]; ok {
		return have, nil
	}
	return container.InspectResponse{}, cerrdefs.ErrNotFound
}

func (e *diskEngine) setState(id string, state container.ContainerState) container.InspectResponse {
	e.mu.Lock()
	defer e.mu.Unlock()
	have := e.containers[id]
	have.ContainerJSONBase = new(*have.ContainerJSONBase) // callers of Inspect still read the old one
	have.State = &container.State{
		Status: state, Running: state != container.StateExited, Paused: state == container.StatePaused,
	}
	e.containers[id] = have
	return have
}

func (e *diskEngine) Remove(ctx context.Context, id string) error {
	e.mu.Lock()
	delete(e.containers, id)
	e.mu.Unlock()
	return e.DeleteVolume(ctx, anonymousPrefix+id)
}

func (e *diskEngine) AllContainers(context.Context) (all []container.Summary, _ error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range sortedValues(e.containers) {
		all = append(all, container.Summary{
			ID: c.ID, ImageID: c.Image, State: c.State.Status, Labels: c.Config.Labels, Mounts: c.Mounts,
		})
	}
	return all, nil
}

func (e *diskEngine) List(ctx context.Context, label, value string) ([]container.Summary, error) {
	all, err := e.AllContainers(ctx)
	return slices.DeleteFunc(all, func(c container.Summary) bool { return c.Labels[label] != value }), err
}

func (e *diskEngine) api() http.Handler {
	const version = "1.47"
	mux := http.NewServeMux()
	mux.HandleFunc("/_ping", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Api-Version", version) })
	mux.HandleFunc("/v"+version+"/events", func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	handle := func(method, path string, f func(r *http.Request, id string) (any, error)) {
		mux.HandleFunc(method+" /v"+version+path, func(w http.ResponseWriter, r *http.Request) {
			switch body, err := f(r, r.PathValue("id")); {
			case cerrdefs.IsNotFound(err):
				http.Error(w, err.Error(), http.StatusNotFound)
			case cerrdefs.IsConflict(err):
				http.Error(w, err.Error(), http.StatusConflict)
			case err != nil:
				http.Error(w, err.Error(), http.StatusInternalServerError)
			default:
				_ = json.NewEncoder(w).Encode(body)
			}
		})
	}
	handle("GET", "/info", func(r *http.Request, _ string) (any, error) { return e.Info(r.Context()) })
	handle("GET", "/volumes", func(*http.Request, string) (any, error) {
		return map[string]any{"Volumes": e.allVolumes()}, nil
	})
	handle("GET", "/volumes/{id}", func(r *http.Request, id string) (any, error) {
		return e.InspectVolume(r.Context(), id)
	})
	handle("POST", "/volumes/create", func(r *http.Request, _ string) (any, error) {
		var o volume.CreateOptions
		if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
			return nil, err
		}
		return e.CreateVolume(r.Context(), o.Name, o.Labels)
	})
	handle("DELETE", "/volumes/{id}", func(r *http.Request, id string) (any, error) {
		return nil, e.DeleteVolume(r.Context(), id)
	})
	handle("GET", "/containers/json", func(r *http.Request, _ string) (any, error) {
		return e.AllContainers(r.Context())
	})
	handle("GET", "/containers/{id}/json", func(r *http.Request, id string) (any, error) {
		return e.Inspect(r.Context(), id)
	})
	handle("POST", "/containers/{id}/pause", func(_ *http.Request, id string) (any, error) {
		return e.setState(id, container.StatePaused), nil
	})
	handle("POST", "/containers/{id}/unpause", func(_ *http.Request, id string) (any, error) {
		return e.setState(id, container.StateRunning), nil
	})
	return mux
}

// connect returns the real client of the engine. Virtual time stands still while a socket is open, so this redirects
// the client's private transport to connections in memory.
func (e *diskEngine) connect(ctx context.Context) (engineclient.CopyEngine, error) {
	adapter, err := engineclient.Open("unix://" + filepath.Join(e.root, "s"))
	if err != nil {
		return engineclient.CopyEngine{}, err
	}
	field := reflect.ValueOf(adapter).Elem().FieldByName("transport")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*http.Transport]() {
		return engineclient.CopyEngine{}, errors.New("the layout of engineclient.Adapter has changed")
	}
	(*http.Transport)(field.UnsafePointer()).DialContext = serveInMemory(ctx, e.api()).Dial
	return engineclient.CopyEngine{Adapter: adapter}, nil
}

// serveInMemory serves until ctx ends.
func serveInMemory(ctx context.Context, handler http.Handler) *pipenet.Listener {
	listener := pipenet.Listen()
	server := &http.Server{Handler: handler, BaseContext: func(net.Listener) context.Context { return ctx }}
	go func() { _ = server.Serve(listener) }()
	context.AfterFunc(ctx, func() { _ = server.Close() })
	return listener
}

func sortedValues[V any](m map[string]V) (values []V) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		values = append(values, m[key])
	}
	return values
}
