package volumehost

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
)

// creationLimit is how long after a container's creation the engine may still add its anonymous volumes.
const creationLimit = 10 * time.Minute

// knownContainers remembers the mounts and labels of containers, which never change. An export looks for its volume's
// users six times. If the engine listed all containers for that, a backup would take quadratic time.
type knownContainers struct {
	mu sync.Mutex
	// dir has a directory for each container, which the engine makes before it lists the container.
	dir  string
	byID map[string]container.Summary
}

func (k *knownContainers) setDisk(d disk) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.dir = ""; d.unsupported == "" {
		k.dir = filepath.Join(d.volumes, "../containers")
	}
}

// lookUp returns the containers that exist now, if all are known.
func (k *knownContainers) lookUp() (all []container.Summary, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	entries, err := os.ReadDir(k.dir)
	for _, e := range entries {
		c, isKnown := k.byID[e.Name()]
		if !isKnown {
			return nil, false
		}
		all = append(all, c)
	}
	return all, err == nil && len(all) > 0
}

func (k *knownContainers) learn(all []container.Summary) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.byID = make(map[string]container.Summary, len(all))
	for _, c := range all {
		if c.State != container.StateCreated || time.Since(time.Unix(c.Created, 0)) > creationLimit {
			k.byID[c.ID] = container.Summary{ID: c.ID, Labels: c.Labels, Mounts: c.Mounts}
		}
	}
}

// containers returns the IDs, labels and mounts of all containers.
func (h *Host) containers(ctx context.Context) ([]container.Summary, error) {
	if all, ok := h.known.lookUp(); ok {
		return all, nil
	}
	all, err := h.engine.AllContainers(ctx)
	h.known.learn(all)
	return all, err
}
