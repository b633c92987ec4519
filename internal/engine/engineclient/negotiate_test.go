package engineclient

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/docker/docker/api/types/events"

	"github.com/miniswarm/miniswarm/internal/testkit/enginemock"
)

// openMock returns an adapter for an engine that responds with the request's path as an id.
func openMock(t *testing.T) (*Adapter, *enginemock.Server) {
	engine := enginemock.Start(t, enginemock.Engine20, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"Id":%q}`, r.URL.Path)
	})
	a, err := Open(engine.Host)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	return a, engine
}

func TestEngineIsReplaced(t *testing.T) {
	a, engine := openMock(t)
	spoken := map[enginemock.Release]string{
		enginemock.Engine20: "1.41", enginemock.Engine26: "1.45", enginemock.Engine28: "1.51",
		enginemock.Engine29: "1.51", enginemock.Engine293: "1.51",
	}
	for from := range spoken {
		for to, want := range spoken {
			engine.Install(from)
			for range 2 {
				if _, err := a.Create(t.Context(), &Container{}); err != nil {
					t.Errorf("on %s: %v", from.Version, err)
				}
			}
			engine.Install(to)
			opened := 0
			_ = a.Events(t.Context(), "label", "value", func() { opened++ }, func(events.Message) {})
			path, err := a.Create(t.Context(), &Container{})
			if err != nil || opened != 1 || path != "/v"+want+"/containers/create" {
				t.Errorf("%s to %s: %d event streams, request %s, %v", from.Version, to.Version, opened, path, err)
			}
		}
	}
}

func TestEngineWithoutCommonVersionFailsNoTask(t *testing.T) {
	a, engine := openMock(t)
	engine.Install(enginemock.Release{Version: "99", MinAPI: "1.90", MaxAPI: "1.99"})
	if err := a.Start(t.Context(), "id"); !errors.Is(err, ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
}

func TestEventsOfAnEngineThatIsGone(t *testing.T) {
	a, engine := openMock(t)
	if _, err := a.Info(t.Context()); err != nil {
		t.Fatal(err)
	}
	engine.Stop()
	for range 1000 {
		err := a.Events(t.Context(), "label", "value", func() { t.Fatal("the stream counts as open") }, nil)
		if !errors.Is(err, ErrUnavailable) {
			t.Fatalf("got %v, want ErrUnavailable", err)
		}
	}
}
