package agent

import (
	"context"
	"errors"
	"testing"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/internal/implicitstore"
)

type engineWithoutList struct{ docker.Engine }

func (engineWithoutList) List(context.Context, string, string) ([]container.Summary, error) {
	return nil, docker.ErrUnavailable
}

func TestAFailedCleanupStillDeletesReplacedData(t *testing.T) {
	store, err := implicitstore.Open(t.TempDir(), func(id string) implicitstore.State {
		return implicitstore.State{Live: id == "new", Running: id == "new", Inherits: true}
	})
	for _, id := range []string{"old", "new"} {
		err = errors.Join(err, store.Adopt(implicitstore.Mount{Task: id, Target: "/data", Source: t.TempDir()}, true))
	}
	if err != nil {
		t.Fatal(err)
	}
	c := cleaner{engine: engineWithoutList{}, implicit: store}
	c.known = func() (_, _ map[string]bool, ok bool) { return nil, nil, true }
	if err := c.cleanUp(t.Context()); !errors.Is(err, docker.ErrUnavailable) || store.Targets("old") != nil {
		t.Errorf("the cleanup gives %v, and leaves %q", err, store.Targets("old"))
	}
}
