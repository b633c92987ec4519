package fullbackup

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

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/internal/testkit/enginemock"
)

// layoutEngine is a Docker Engine with volumes in a machine's namespace, and containers that have exited.
type layoutEngine struct {
	address, root string
	inNamespace   func(func() error) error

	mu         sync.Mutex
	volumes    map[string]volume.Volume
	containers map[string]container.Summary
}

func newLayoutEngine(t *testing.T, root string, inNamespace func(func() error) error) *layoutEngine {
	e := &layoutEngine{
		root: root, inNamespace: inNamespace,
		volumes: map[string]volume.Volume{}, containers: map[string]container.Summary{},
	}
	must(t, inNamespace(func() error {
		if err := os.MkdirAll(filepath.Join(root, "volumes"), 0o700); err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(root, "engine-id"), []byte("engine"), 0o600)
	}))
	routes, version := e.routes(), regexp.MustCompile(`^/v[\d.]+`)
	e.address = enginemock.Start(t, enginemock.Engine28, func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = version.ReplaceAllString(r.URL.Path, "")
		routes.ServeHTTP(w, r)
	}).Host
	return e
}

func (e *layoutEngine) routes() http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, f func(r *http.Request, id string) (body any, isFound bool)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if body, isFound := f(r, r.PathValue("id")); isFound {
				_ = json.NewEncoder(w).Encode(body)
			} else {
				http.NotFound(w, r)
			}
		})
	}
	handle("GET /info", func(*http.Request, string) (any, bool) {
		return system.Info{ID: "engine", DockerRootDir: e.root}, true
	})
	handle("GET /volumes", func(*http.Request, string) (any, bool) {
		return map[string]any{"Volumes": slices.Collect(maps.Values(e.allVolumes()))}, true
	})
	handle("GET /volumes/{id}", func(_ *http.Request, name string) (any, bool) {
		v, isFound := e.allVolumes()[name]
		return v, isFound
	})
	handle("POST /volumes/create", func(r *http.Request, _ string) (any, bool) {
		var options volume.CreateOptions
		_ = json.NewDecoder(r.Body).Decode(&options)
		v, err := e.create(options)
		return v, err == nil
	})
	handle("GET /containers/json", func(*http.Request, string) (any, bool) {
		e.mu.Lock()
		defer e.mu.Unlock()
		return slices.Collect(maps.Values(e.containers)), true
	})
	handle("GET /containers/{id}/json", func(_ *http.Request, id string) (any, bool) {
		base := &container.ContainerJSONBase{ID: id, Name: "/" + id, State: &container.State{Status: container.StateExited}}
		return container.InspectResponse{ContainerJSONBase: base, Config: &container.Config{}}, true
	})
	mux.HandleFunc("GET /events", func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	return mux
}

func (e *layoutEngine) allVolumes() map[string]volume.Volume {
	e.mu.Lock()
	defer e.mu.Unlock()
	return maps.Clone(e.volumes)
}

// create returns the volume that has the name, or else a new one.
func (e *layoutEngine) create(o volume.CreateOptions) (volume.Volume, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if v, exists := e.volumes[o.Name]; exists {
		return v, nil
	}
	v := volume.Volume{Name: o.Name, Driver: "local", Labels: o.Labels, Options: o.DriverOpts}
	v.Mountpoint = filepath.Join(e.root, "volumes", o.Name, "_data")
	e.volumes[o.Name] = v
	return v, e.inNamespace(func() error { return os.MkdirAll(v.Mountpoint, 0o755) })
}

func (e *layoutEngine) addContainer(c container.Summary) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.containers[c.ID] = c
}
