package imageclean

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
)

func digest(n int) string { return fmt.Sprintf("sha256:%064x", n) }

func storedRef(n int) string { return cluster.KeptRef("web:latest", digest(n)) }

// world is an engine, its disk and the managers. Each image takes a tenth of the disk.
type world struct {
	engineclient.Engine
	engineclient.ImageStore
	t   *testing.T
	dir string

	mu       sync.Mutex // guards all fields below
	images   []engineclient.StoredImage
	next     string // the id that a pull brings
	needed   []string
	asking   func() error // is called during a question to the managers
	removing func()
	other    int // tenths of the disk that other files take
	calls    int
}

// inWorld runs a test on virtual time.
func inWorld(t *testing.T, test func(w *world, c *Cleaner)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, dir: t.TempDir(), asking: func() error { return nil }, removing: func() {}}
		test(w, w.cleaner())
	})
}

func (w *world) cleaner() *Cleaner {
	c := New(Config{Engine: w, Store: w, Needed: w.ask, StateDir: w.dir, Logger: slog.New(slog.DiscardHandler)})
	c.space = func(string) (used, free uint64, err error) {
		w.set(func() { used = uint64(min(w.other+len(w.images), 10)) << 30 })
		return used, 10<<30 - used, nil
	}
	return c
}

func (w *world) run(c *Cleaner) { go func() { _ = c.Run(w.t.Context()) }() }

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *world) pull(c *Cleaner, ref, id string) {
	w.set(func() { w.next = id })
	must(w.t, c.Pull(w.t.Context(), ref, "", nil))
}

// expect lets time pass, and compares the ids of the engine's images.
func (w *world) expect(after time.Duration, want string) {
	w.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	var got []string
	w.set(func() {
		for _, image := range w.images {
			got = append(got, image.ID)
		}
	})
	if strings.Join(got, " ") != want {
		w.t.Errorf("the engine has %v, want %s", got, want)
	}
}

func (w *world) ask(_ context.Context, refs []string) (needed []string, err error) {
	w.set(func() {
		needed = slices.DeleteFunc(refs, func(ref string) bool { return !slices.Contains(w.needed, ref) })
	})
	return needed, w.asking()
}

func (w *world) Image(_ context.Context, ref string) (id string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, image := range w.images {
		if slices.Contains(image.Names, engineclient.ImageName(ref)) {
			return image.ID, nil
		}
	}
	return "", cerrdefs.ErrNotFound
}

func (w *world) Pull(_ context.Context, ref, _ string, _ func()) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	name := engineclient.ImageName(ref)
	w.unname(name)
	i := slices.IndexFunc(w.images, func(image engineclient.StoredImage) bool { return image.ID == w.next })
	if i < 0 {
		i, w.images = len(w.images), append(w.images, engineclient.StoredImage{ID: w.next})
	}
	w.images[i].Names = append(w.images[i].Names, name)
	return nil
}

func (w *world) unname(name string) {
	for i, image := range w.images {
		w.images[i].Names = slices.DeleteFunc(slices.Clone(image.Names), func(n string) bool { return n == name })
	}
}

func (w *world) RemoveName(_ context.Context, name string) error {
	w.removing()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.images = slices.DeleteFunc(w.images, func(image engineclient.StoredImage) bool {
		return image.ID == name || slices.Equal(image.Names, []string{name})
	})
	w.unname(name)
	return nil
}

func (w *world) Images(context.Context) (images []engineclient.StoredImage, err error) {
	w.set(func() { images, w.calls = slices.Clone(w.images), w.calls+1 })
	return images, nil
}

func (w *world) Directories(context.Context) ([]string, error) {
	w.set(func() { w.calls++ })
	return []string{"/var/lib/docker"}, nil
}

func TestHundredDeploymentsLeaveWhatCanBeRolledBackTo(t *testing.T) {
	inWorld(t, func(w *world, c *Cleaner) {
		w.run(c)
		for n := 1; n <= 100; n++ {
			w.set(func() { w.needed = []string{storedRef(n - 2), storedRef(n - 1), storedRef(n)} })
			w.pull(c, storedRef(n), fmt.Sprint(n))
			time.Sleep(3 * time.Second)
		}
		w.expect(2*delayAfterPull, "98 99 100")
		w.set(func() { w.needed = nil })
		w.expect(cleanPeriod+diskPeriod, "")
		if !c.ledger.empty() {
			t.Errorf("records are left: %v", c.ledger.read())
		}
	})
}

func TestImagesFromRegistriesGoWhileTheDiskIsShort(t *testing.T) {
	inWorld(t, func(w *world, c *Cleaner) {
		for _, ref := range []string{"db:1", "web:1", "web:2", "web:3"} {
			w.pull(c, ref, ref)
			time.Sleep(time.Minute)
		}
		w.needed = []string{"db:1"}
		c = w.cleaner() // the daemon restarts
		w.run(c)
		w.expect(24*time.Hour, "db:1 web:1 web:2 web:3")
		w.set(func() { w.other = 5 })
		w.expect(diskPeriod, "db:1 web:2 web:3")

		_, err := c.Image(w.t.Context(), "web:3")
		must(w.t, err)
		w.set(func() { w.other = 10 })
		w.expect(minIdle/2, "db:1 web:3")
		w.expect(minIdle, "db:1")
	})
}

func TestImagesOfOthersStayOnAFullDisk(t *testing.T) {
	inWorld(t, func(w *world, c *Cleaner) {
		w.other = 10
		w.images = []engineclient.StoredImage{
			{ID: "unnamed"}, {ID: "same", Names: []string{"same:1"}}, {ID: "old", Names: []string{"moved:1"}},
			{ID: "built", Names: []string{"built:1"}}, {ID: "loaded", Names: []string{"loaded:1"}},
		}
		w.pull(c, "same:1", "same")
		w.pull(c, "moved:1", "new")
		w.pull(c, storedRef(1), "built")
		w.pull(c, "loaded@"+digest(2), "loaded")
		w.pull(c, "ours:1", "ours")
		w.run(c)
		w.expect(2*minIdle, "unnamed same old built loaded new")
		if _, err := w.Image(w.t.Context(), storedRef(1)); err == nil {
			t.Error("the user's image keeps the cluster's name")
		}
	})
}

func TestTagThatHasMovedNeedsOnlyTheNewImage(t *testing.T) {
	inWorld(t, func(w *world, c *Cleaner) {
		w.other, w.needed = 10, []string{"web:latest"}
		w.pull(c, "web:latest", "first")
		w.pull(c, "web:latest", "second")
		w.run(c)
		w.expect(2*minIdle, "second")
	})
}

func TestSharedImageKeepsTheNameOfARetaggedService(t *testing.T) {
	inWorld(t, func(w *world, c *Cleaner) {
		ref := func(name string) string { return cluster.KeptRef(name, digest(1)) }
		state := cluster.NewState()
		for _, name := range []string{"app:2", "other:1"} {
			s := &cluster.Service{}
			s.ID, s.Spec.TaskTemplate.ContainerSpec = name, &swarm.ContainerSpec{Image: ref(name)}
			state.Restore(s)
		}
		c.cfg.Needed = func(_ context.Context, refs []string) ([]string, error) {
			return storedimages.Needed(state.Snapshot(), refs), nil
		}
		for _, name := range []string{"app:1", "other:1", "removed:1"} {
			w.pull(c, ref(name), "1")
		}
		w.run(c)
		w.expect(2*cleanPeriod, "1")
		want := []string{engineclient.ImageName(ref("app:2")), engineclient.ImageName(ref("other:1"))}
		if images, _ := w.Images(t.Context()); !slices.Equal(images[0].Names, want) {
			t.Errorf("the image has the names %q, want %q", images[0].Names, want)
		}
	})
}

func TestImageStays(t *testing.T) {
	for name, reason := range map[string]func(w *world, c *Cleaner){
		"with a container":  func(w *world, _ *Cleaner) { w.images[0].InUse = true },
		"if needed by id":   func(w *world, _ *Cleaner) { w.needed = []string{"one"} },
		"without an answer": func(w *world, _ *Cleaner) { w.asking = func() error { return errors.New("no leader") } },
		"if a task has come": func(w *world, c *Cleaner) {
			w.asking = func() error {
				_, err := c.Image(w.t.Context(), storedRef(1))
				return err
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, c *Cleaner) {
				w.pull(c, storedRef(1), "one")
				reason(w, c)
				w.run(c)
				w.expect(time.Hour, "one")
			})
		})
	}
}

func TestTaskDoesNotFindAnImageThatIsBeingRemoved(t *testing.T) {
	inWorld(t, func(w *world, c *Cleaner) {
		found := make(chan error)
		w.removing = func() {
			go func() {
				_, err := c.Image(w.t.Context(), storedRef(1))
				found <- err
			}()
			time.Sleep(time.Second)
		}
		w.pull(c, storedRef(1), "one")
		w.run(c)
		if err := <-found; !cerrdefs.IsNotFound(err) {
			t.Errorf("got %v, want not found", err)
		}
	})
}

func TestDamagedListLeavesTheImagesAndCostsNothing(t *testing.T) {
	inWorld(t, func(w *world, c *Cleaner) {
		w.pull(c, storedRef(1), "one")
		must(w.t, os.WriteFile(filepath.Join(w.dir, ledgerName), []byte(`[{"Ref`), 0o600))
		w.run(w.cleaner())
		w.expect(24*time.Hour, "one")
		if w.calls > 0 {
			t.Errorf("the engine was asked %d times", w.calls)
		}
	})
}

func TestLeaveRemovesOnlyStoredImages(t *testing.T) {
	inWorld(t, func(w *world, c *Cleaner) {
		w.pull(c, storedRef(1), "one")
		w.pull(c, "db:1", "db")
		time.Sleep(2 * minIdle)
		c.Leave(w.t.Context())
		w.expect(0, "db")
		if !w.cleaner().ledger.empty() {
			t.Error("the next cluster would remove the image")
		}
	})
}

func TestWhichNamesAPullExplains(t *testing.T) {
	for _, c := range []struct {
		ref, name string
		want      bool
	}{
		{"docker.io/library/nginx", "nginx:latest", true},
		{"nginx:1", "nginx@" + digest(1), true},
		{"nginx:1", "nginx:2", false},
		{"nginx:1", "mirror.example/nginx@" + digest(1), false},
		{"nginx:1@" + digest(1), "nginx@" + digest(1), true},
		{"nginx:1@" + digest(1), "nginx:1", false},
		{storedRef(1), engineclient.ImageName(storedRef(1)), true},
		{storedRef(1), "web:latest", false},
	} {
		if got := (record{Ref: c.ref}).explains(c.name); got != c.want {
			t.Errorf("pull of %s explains %s: %v", c.ref, c.name, got)
		}
	}
}

func TestLargeDiskIsNotShortByItsShare(t *testing.T) {
	if lowOnSpace(3900<<30, 100<<30) || !lowOnSpace(3990<<30, 10<<30) || lowOnSpace(0, 0) {
		t.Error("wrong limit")
	}
}

func TestImageUsedByAClockThatWasAhead(t *testing.T) {
	now := time.Unix(1e9, 0)
	records := []record{{Ref: "app:1", ID: "a", Used: now.AddDate(1, 0, 0)}}
	if got, _ := choose(records, []engineclient.StoredImage{{ID: "a", Names: []string{"app:1"}}}, now); len(got) != 1 {
		t.Errorf("the candidates are %v", got)
	}
}
