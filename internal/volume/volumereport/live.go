package volumereport

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

// This file lets the leader query a node for the current details of its volumes, such as exact sizes and the containers
// that mount them. The node's regular report (tracker.go) has only names and rough sizes.

// Path is where an agent handles [Ask].
const Path = "/volume-report"

const (
	// measureLimit is how long a node measures for one query. AskLimit is how long the leader waits for all nodes.
	measureLimit = 1500 * time.Millisecond
	AskLimit     = 3 * time.Second
	// taskLabel is on the containers of tasks.
	taskLabel = "com.docker.swarm.task.id"
)

// Query asks a node about its volumes.
type Query struct {
	// Names are those of the volumes, none for all.
	Names []string
	// Measure asks for exact sizes. Otherwise the response has the latest ones and costs the node little.
	Measure bool
	// Compare asks for [Volume.OnlySeed].
	Compare bool
	// Unnamed asks for anonymous volumes instead.
	Unnamed bool
}

// Response is a node's response to a [Query]: the volumes that it has now.
type Response struct {
	Volumes []Volume
	// Omitted is the number of volumes beyond the [Limit].
	Omitted int       `json:",omitempty"`
	Unnamed []Unnamed `json:",omitempty"`
	// Incomplete is set if the search for Unnamed has timed out.
	Incomplete bool `json:",omitempty"`
}

// Volume is one of a node's volumes.
type Volume struct {
	Name, Directory, CreatedAt string
	Labels, Options            map[string]string `json:",omitempty"`
	// Size is in bytes, -1 if it is unknown. Exact says that it was measured for this response.
	Size  int64
	Exact bool
	Disk  Disk
	// OnlySeed says that it has only a project's files, which every node can get.
	OnlySeed bool `json:",omitempty"`
	// Containers are the names of the containers that mount the volume and belong to no service.
	Containers []string `json:",omitempty"`
	// TaskContainers is the number of tasks' containers that mount the volume, running or not.
	TaskContainers int `json:",omitempty"`
	// Replaced are the paths at which moves and imports have kept a host path's earlier files.
	Replaced []string `json:",omitempty"`
}

// Disk is the space of a file system in bytes, without the reserve for root. Total is 0 if it is unknown.
type Disk struct{ Free, Total int64 }

// ServeHTTP handles [Ask].
func (t *Tracker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if t == nil {
		http.NotFound(w, r)
		return
	}
	q := r.URL.Query()
	a, err := t.respond(r.Context(), Query{
		Names: q["name"], Measure: q.Has("measure"), Compare: q.Has("compare"), Unnamed: q.Has("unnamed"),
	})
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	_ = json.NewEncoder(w).Encode(a) // the leader does without a response
}

func (t *Tracker) respond(ctx context.Context, q Query) (a Response, err error) {
	if q.Unnamed {
		a.Unnamed, a.Incomplete, err = t.findAnonymous(ctx)
		return a, err
	}
	if err := t.Refresh(ctx); err != nil {
		return a, err
	}
	users, err := t.users(ctx)
	if err != nil {
		return a, err
	}
	var asked []*volume.Volume
	t.mu.Lock()
	for name, e := range t.volumes {
		if len(q.Names) == 0 || slices.Contains(q.Names, name) {
			asked = append(asked, e.engine)
		}
	}
	t.mu.Unlock()
	onlySeed := map[string]bool{}
	for _, v := range asked {
		onlySeed[v.Name] = q.Compare && t.HasOnlySeed != nil && t.HasOnlySeed(ctx, v.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, measureLimit)
	defer cancel()
	for _, v := range asked {
		dir, _ := directory(v)
		plain := plainContainers(users[v.Name])
		a.Volumes = append(a.Volumes, Volume{
			Name: v.Name, Directory: dir, CreatedAt: v.CreatedAt, Labels: v.Labels, Options: v.Options,
			Disk:     within(ctx, t.disks, Disk{}, func() Disk { return diskOf(v) }),
			OnlySeed: onlySeed[v.Name], Containers: plain, TaskContainers: len(users[v.Name]) - len(plain),
			Replaced: within(ctx, t.disks, nil, func() []string { return replacedPaths(v.Options["device"]) }),
		})
	}
	var exact map[string]bool
	if q.Measure {
		exact = t.measure(ctx, t.onCall, q.Names)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	a.Omitted = t.omitted
	a.Volumes = slices.DeleteFunc(a.Volumes, func(v Volume) bool { return t.volumes[v.Name] == nil })
	for i, v := range a.Volumes {
		a.Volumes[i].Size, a.Volumes[i].Exact = t.volumes[v.Name].size, exact[v.Name]
	}
	return a, nil
}

func replacedPaths(path string) []string {
	path, err := filepath.EvalSymlinks(path)
	if err != nil || !filepath.IsAbs(path) {
		return nil
	}
	found, _ := filepath.Glob(regexp.QuoteMeta(path) + ".replaced-[0-9]*") // the pattern is valid
	return found
}

// plainContainers returns the names of the containers that belong to no task.
func plainContainers(all []container.Summary) (names []string) {
	for _, c := range all {
		if c.Labels[taskLabel] == "" && len(c.Names) > 0 {
			names = append(names, strings.TrimPrefix(c.Names[0], "/"))
		}
	}
	slices.Sort(names)
	return names
}

// Dial opens a stream to a node's agent.
type Dial func(ctx context.Context, nodeID string) (net.Conn, error)

// Ask asks a node about its volumes.
func Ask(ctx context.Context, dial Dial, nodeID string, q Query) (*Response, error) {
	query := url.Values{"name": q.Names}
	if q.Measure {
		query.Set("measure", "1")
	}
	if q.Compare {
		query.Set("compare", "1")
	}
	if q.Unnamed {
		query.Set("unnamed", "1")
	}
	a, err := nodecall.Ask[Response](ctx, dial, nodeID, http.MethodGet, Path+"?"+query.Encode(), nil)
	if err != nil {
		return nil, fmt.Errorf("cannot ask the node for its volumes: %w", err)
	}
	return &a, nil
}
