package imageclean

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
	"github.com/miniswarm/miniswarm/internal/image/imageproxy"
	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/fakemanagers"
)

// socketVariable is set when the test runs inside a lab's host, whose loopback the engine shares.
const socketVariable = "MINISWARM_TEST_ENGINE_SOCKET"

// TestRealEngines pulls and removes images with both of Docker's image stores.
func TestRealEngines(t *testing.T) {
	if socket := os.Getenv(socketVariable); socket != "" {
		pullAndRemove(t, socket)
		return
	}
	for name, engine := range map[string]string{"classic": "20.10", "containerd": "28.5"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := lab.ForTest(t, lab.Options{Nodes: 1, NoDaemon: true, Engine: engine})
			host, err := l.Host("vm1")
			must(t, err)
			self, err := os.Executable()
			must(t, err)
			must(t, l.Exec(t.Context(), "vm1",
				[]string{"env", socketVariable + "=" + host.EngineSocket,
					self, "-test.v", "-test.run=^TestRealEngines$"},
				lab.Stdio{Out: t.Output(), Err: t.Output()}))
		})
	}
}

func pullAndRemove(t *testing.T, socket string) {
	ctx, log := t.Context(), slog.New(slog.NewTextHandler(t.Output(), nil))
	engine, err := engineclient.Open("unix://" + socket)
	must(t, err)
	managers := fakemanagers.Start()
	defer managers.Close()
	store, blobs := engineclient.NewImageStore(engine, nil), managers.Fetcher()
	cleaner := New(Config{Engine: imageproxy.New(engine, store, blobs, log), Store: store, Needed: blobs.Needed,
		StateDir: t.TempDir(), Logger: log})
	pull := func(ref string) error { return docker.NewImages(cleaner).Prefetch(ctx, ref, "", false) }
	push := func(words ...string) (ref string, layers []string) {
		id, layers := managers.AddImage(words...)
		return cluster.KeptRef("web:latest", id), layers
	}

	t.Log("two images share a layer, of which the first manager has a damaged copy")
	managers.Fail(fakemanagers.Damages, fakemanagers.Breaks)
	runs, base := push("base", "runs")
	previous, _ := push("base", "previous")
	var both errgroup.Group
	both.Go(func() error { return pull(runs) })
	both.Go(func() error { return pull(previous) })
	must(t, both.Wait())
	if !strings.Contains(strings.Join(managers.Requests(), "\n"), "a "+protocol.PathDamaged) {
		t.Error("the damage was not reported")
	}
	_, err = engine.Create(ctx, &engineclient.Container{Config: container.Config{Image: engineclient.ImageName(runs)}})
	must(t, err)

	t.Log("only the new layer travels")
	managers.Fail()
	old, _ := push("base", "old")
	must(t, pull(old))
	if got := strings.Join(managers.Requests(), "\n"); strings.Contains(got, base[0]) {
		t.Errorf("the shared layer was read again:\n%s", got)
	}

	t.Log("without managers, an image that the node has is used, and another one is waited for")
	managers.Fail(fakemanagers.Refuses, fakemanagers.Refuses, fakemanagers.Refuses)
	must(t, pull(runs))
	named, _ := push("base", "named")
	if err := pull(named); !errors.Is(err, blobfetch.ErrUnreachable) {
		t.Errorf("got %v", err)
	}
	managers.Fail()
	must(t, pull(named))

	t.Log("cleaning leaves what has a container, is needed, or has a user's name")
	must(t, store.Tag(ctx, engineclient.ImageName(named), "mine:1"))
	managers.Need(previous)
	must(t, cleaner.clean(ctx, func() bool { return true }))
	expectTags(ctx, t, store, engineclient.ImageName(runs), engineclient.ImageName(previous), "mine:1")
	cleaner.Leave(ctx)
	expectTags(ctx, t, store, engineclient.ImageName(runs), "mine:1")
}

// expectTags expects an image for each tag, with no other name than that and its digest.
func expectTags(ctx context.Context, t *testing.T, store engineclient.ImageStore, want ...string) {
	t.Helper()
	images, err := store.Images(ctx)
	must(t, err)
	var got []string
	for _, image := range images {
		got = append(got, slices.DeleteFunc(image.Names, func(name string) bool {
			return strings.Contains(name, "@") && !imageproxy.Temporary(name)
		})...)
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) || len(images) != len(want) {
		t.Errorf("the engine has %d images with the names %q, want %q", len(images), got, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
