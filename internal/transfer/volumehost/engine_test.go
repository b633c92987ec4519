package volumehost

import (
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/system"
	volumes "github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/testkit/enginemock"
)

// fakeEngine has volumes in a directory, and containers without processes. It is a server, because the watchdog is a
// process of its own.
type fakeEngine struct {
	address, root string
	// onPause is called when a container has been paused, onCreate when a volume has been made. They hold the lock.
	onPause  func(id string)
	onCreate func()
	// onList is called before the containers are listed. It holds the lock too.
	onList func()

	mu         sync.Mutex
	info       system.Info
	volumes    map[string]volumes.Volume
	containers map[string]*fakeContainer
	followers  []chan events.Message
	// releasesLate refuses the next removal of a volume, as during that of its container.
	releasesLate bool
}

type fakeContainer struct {
	state  container.State
	mount  container.MountPoint
	task   string
	pauses int
}

func newFakeEngine(t *testing.T) *fakeEngine {
	e := &fakeEngine{root: t.TempDir(), volumes: map[string]volumes.Volume{}, containers: map[string]*fakeContainer{}}
	e.info = system.Info{ID: "engine", DockerRootDir: e.root}
	must(t, os.WriteFile(filepath.Join(e.root, "engine-id"), []byte("engine"), 0o600))
	must(t, os.Mkdir(filepath.Join(e.root, "volumes"), 0o700))
	mux := http.NewServeMux()
	handle := func(pattern string, f func(r *http.Request, id string) (status int, body any)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			e.mu.Lock()
			defer e.mu.Unlock()
			status, body := f(r, r.PathValue("id"))
			w.Header().Set("Content-Type", "application/json")
			if w.WriteHeader(status); status >= 400 {
				body = map[string]string{"message": http.StatusText(status)}
			}
			_ = json.NewEncoder(w).Encode(body)
		})
	}
	handle("GET /info", func(*http.Request, string) (int, any) { return 200, e.info })
	handle("GET /volumes", func(*http.Request, string) (int, any) {
		return 200, map[string]any{"Volumes": slices.Collect(maps.Values(e.volumes))}
	})
	handle("GET /volumes/{id}", func(_ *http.Request, name string) (int, any) {
		if v, ok := e.volumes[name]; ok {
			return 200, v
		}
		return 404, nil
	})
	handle("POST /volumes/create", func(r *http.Request, _ string) (int, any) {
		var o volumes.CreateOptions
		_ = json.NewDecoder(r.Body).Decode(&o)
		_, existed := e.volumes[o.Name]
		v := e.create(o.Name, o.Labels)
		if !existed {
			v.Options = o.DriverOpts
			e.volumes[o.Name] = v
		}
		if e.onCreate != nil {
			e.onCreate()
		}
		return 201, v
	})
	handle("DELETE /volumes/{id}", func(_ *http.Request, name string) (int, any) {
		for _, c := range e.containers {
			if c.mount.Name == name {
				return 409, nil
			}
		}
		if e.releasesLate {
			e.releasesLate = false
			return 409, nil
		}
		delete(e.volumes, name)
		_ = os.RemoveAll(filepath.Dir(e.dir(name)))
		return 200, nil
	})
	handle("GET /containers/json", func(*http.Request, string) (int, any) {
		if e.onList != nil {
			e.onList()
		}
		var all []container.Summary
		for _, id := range slices.Sorted(maps.Keys(e.containers)) {
			c := e.containers[id]
			all = append(all, container.Summary{ID: id, State: c.state.Status, Mounts: []container.MountPoint{c.mount},
				Labels: map[string]string{engineclient.LabelTaskID: c.task}})
		}
		return 200, all
	})
	handle("GET /containers/{id}/json", func(_ *http.Request, id string) (int, any) {
		c := e.containers[id]
		if c == nil {
			return 404, nil
		}
		base := &container.ContainerJSONBase{ID: id, Name: "/" + id, State: &c.state}
		return 200, container.InspectResponse{ContainerJSONBase: base, Config: &container.Config{}}
	})
	handle("DELETE /containers/{id}", func(_ *http.Request, id string) (int, any) {
		delete(e.containers, id)
		return 200, nil
	})
	handle("POST /containers/{id}/pause", func(_ *http.Request, id string) (int, any) {
		c := e.containers[id]
		if c.state.Paused || !c.state.Running {
			return 409, nil
		}
		c.state.Paused = true
		if c.pauses++; e.onPause != nil {
			e.onPause(id)
		}
		return 200, nil
	})
	handle("POST /containers/{id}/unpause", func(_ *http.Request, id string) (int, any) {
		if !e.containers[id].state.Paused {
			return 500, nil
		}
		e.containers[id].state.Paused = false
		e.emit(events.Message{Action: events.ActionUnPause, Actor: events.Actor{ID: id}})
		return 200, nil
	})
	mux.HandleFunc("GET /events", e.serveEvents)
	version := regexp.MustCompile(`^/v[\d.]+`)
	e.address = enginemock.Start(t, enginemock.Engine28, func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = version.ReplaceAllString(r.URL.Path, "")
		mux.ServeHTTP(w, r)
	}).Host
	return e
}

func (e *fakeEngine) serveEvents(w http.ResponseWriter, r *http.Request) {
	messages := make(chan events.Message, 100)
	e.with(func() { e.followers = append(e.followers, messages) })
	for {
		_ = http.NewResponseController(w).Flush()
		select {
		case m := <-messages:
			_ = json.NewEncoder(w).Encode(m)
		case <-r.Context().Done():
			return
		}
	}
}

func (e *fakeEngine) with(f func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f()
}

func (e *fakeEngine) dir(name string) string { return filepath.Join(e.root, "volumes", name, "_data") }

// The methods below need the lock.

func (e *fakeEngine) emit(m events.Message) {
	m.TimeNano = time.Now().UnixNano()
	for _, f := range e.followers {
		f <- m
	}
}

func (e *fakeEngine) create(name string, labels map[string]string) volumes.Volume {
	if _, ok := e.volumes[name]; !ok {
		_ = os.MkdirAll(e.dir(name), 0o755)
		e.volumes[name] = volumes.Volume{Name: name, Driver: "local", Mountpoint: e.dir(name), Labels: labels}
	}
	return e.volumes[name]
}

// start starts a container of a task that writes the volume.
func (e *fakeEngine) start(id, volume string) *fakeContainer {
	c := &fakeContainer{task: "task-" + id, state: container.State{Running: true, StartedAt: time.Now().String()},
		mount: container.MountPoint{Type: mount.TypeVolume, Name: volume, RW: true, Destination: "/data"}}
	e.containers[id] = c
	e.emit(events.Message{Action: events.ActionMount,
		Actor: events.Actor{ID: volume, Attributes: map[string]string{"container": id, "read/write": "true"}}})
	return c
}

func (c *fakeContainer) stop() { c.state = container.State{Status: container.StateExited} }
