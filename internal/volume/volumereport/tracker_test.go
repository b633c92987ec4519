package volumereport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

type fakeEngine struct {
	mu         sync.Mutex
	volumes    []*volume.Volume
	containers []container.Summary
	err        error
	events     chan struct{}
}

func (e *fakeEngine) NamedVolumes(context.Context) ([]*volume.Volume, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.volumes), e.err
}

func (e *fakeEngine) AllContainers(context.Context) ([]container.Summary, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.containers, nil
}

func (e *fakeEngine) VolumeEvents(ctx context.Context, opened, each func()) error {
	for opened(); ; each() {
		select {
		case <-e.events:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (e *fakeEngine) set(err error, volumes ...*volume.Volume) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.volumes, e.err = volumes, err
}

func local(name, dir string) *volume.Volume {
	return &volume.Volume{Name: name, Driver: "local", Mountpoint: dir}
}

func names(t *Tracker) (all []string) {
	for _, v := range t.Report() {
		all = append(all, v.Name)
	}
	return all
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyNamedVolumesOnTheOwnDiskAreReported(t *testing.T) {
	with := func(name string, options map[string]string) *volume.Volume {
		return &volume.Volume{Name: name, Driver: "local", Options: options}
	}
	tr := NewTracker(&fakeEngine{volumes: []*volume.Volume{
		local("db", ""), local(strings.Repeat("a1", 32), ""), local(".miniswarm-copies", ""),
		{Name: "labelled", Driver: "local", Labels: map[string]string{anonymousLabel: ""}},
		{Name: "plugin", Driver: "rexray"},
		with("nfs", map[string]string{"type": "nfs"}), with("tmp", map[string]string{"type": "tmpfs"}),
		with("bound", map[string]string{"type": "none", "o": "bind", "device": "/srv"}),
	}}, func() {})
	must(t, tr.Refresh(t.Context()))
	if got := names(tr); !slices.Equal(got, []string{"bound", "db"}) {
		t.Errorf("reported %v", got)
	}
}

func TestVolumesInUseComeFirstBeyondTheLimit(t *testing.T) {
	e := &fakeEngine{containers: []container.Summary{{Mounts: []container.MountPoint{{Name: "z-used"}}}}}
	for i := range Limit + 10 {
		e.volumes = append(e.volumes, local(fmt.Sprint("a", i), ""))
	}
	e.volumes = append(e.volumes, local("z-used", ""), local("z-known", ""))
	tr := NewTracker(e, func() {})
	tr.Assume([]cluster.NodeVolume{{Name: "z-known", Size: 5}})
	must(t, tr.Refresh(t.Context()))
	if got := names(tr); len(got) != Limit || !slices.Equal(got[Limit-2:], []string{"z-known", "z-used"}) {
		t.Errorf("reported %d volumes, the last are %v", len(got), got[len(got)-2:])
	}
}

func TestReportFollowsTheEngineAndChangesRarely(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e := &fakeEngine{events: make(chan struct{}), err: errors.New("gone")}
		var changes atomic.Int32
		tr := NewTracker(e, func() { changes.Add(1) })
		tr.Assume([]cluster.NodeVolume{{Name: "old", Size: 7}})
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = tr.Run(ctx) })
		defer running.Wait()
		defer stop()

		time.Sleep(time.Hour)
		if got := tr.Report(); !slices.Equal(got, []cluster.NodeVolume{{Name: "old", Size: 7}}) || changes.Load() > 0 {
			t.Fatalf("without an engine: %v after %d changes", got, changes.Load())
		}
		e.set(nil)
		time.Sleep(2 * retryPause)
		e.set(nil, local("db", dir))
		e.events <- struct{}{}
		time.Sleep(2 * eventPause)
		if got := names(tr); !slices.Equal(got, []string{"db"}) {
			t.Fatalf("after the event: %v", got)
		}
		must(t, os.WriteFile(filepath.Join(dir, "table"), make([]byte, 2<<20), 0o600))
		time.Sleep(10 * time.Second)
		if got := tr.Report()[0].Size; got < 2<<20 || got > 3<<20 {
			t.Errorf("the size is %d, want about 2 MiB", got)
		}
		// A container restarts every ten seconds, and the size goes up and down all the time.
		changes.Store(0)
		for i := range 360 {
			if must(t, os.RemoveAll(filepath.Join(dir, "temp"))); i%2 == 0 {
				must(t, os.WriteFile(filepath.Join(dir, "temp"), make([]byte, 1<<20), 0o600))
			}
			e.events <- struct{}{}
			time.Sleep(10 * time.Second)
		}
		if n := changes.Load(); n == 0 || n > 12 {
			t.Errorf("%d reports in an hour", n)
		}
	})
}

func TestOnlyAVolumeThatIsCertainlyEmptyHasSizeZero(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e := &fakeEngine{events: make(chan struct{}), volumes: []*volume.Volume{local("db", dir)}}
		tr := NewTracker(e, func() {})
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = tr.Run(ctx) })
		defer running.Wait()
		defer stop()
		expect := func(when string, after time.Duration, zero bool) {
			t.Helper()
			if time.Sleep(after); (tr.Report()[0].Size == 0) != zero {
				t.Fatalf("%s: the report is %v", when, tr.Report())
			}
		}
		use := func(state container.ContainerState) {
			e.mu.Lock()
			e.containers = []container.Summary{{State: state, Mounts: []container.MountPoint{{Name: "db", RW: true}}}}
			e.mu.Unlock()
			must(t, tr.Refresh(ctx))
		}
		expect("without a container", 10*time.Second, true)
		use(container.StateCreated)
		expect("before the start", 0, false)
		use(container.StateRunning)
		expect("while it runs", time.Hour, false)
		use(container.StateExited)
		expect("before the next measurement", 0, false)
		expect("after its end", time.Minute, true)
		must(t, os.WriteFile(filepath.Join(dir, "file"), nil, 0o600))
		tr.Filled("db")
		expect("after an import", 0, false)
		expect("with an empty file", time.Hour, false)
	})
}

func TestAVolumeThatWasEmptyBeforeARestartMayHaveData(t *testing.T) {
	tr := NewTracker(&fakeEngine{}, func() {})
	tr.Assume([]cluster.NodeVolume{{Name: "db"}})
	if got := tr.Report(); got[0].Size != cluster.UnknownSize {
		t.Errorf("the report is %v", got)
	}
}

func TestAskMeasuresLikeDu(t *testing.T) {
	wait.WithStoppedClock(t, func(t *testing.T) {
		dir, outside := t.TempDir(), t.TempDir()
		in := func(name string) string { return filepath.Join(dir, name) }
		must(t, os.Mkdir(in("sub"), 0o700), os.WriteFile(in("sub/a"), make([]byte, 1<<20), 0o600),
			os.Link(in("sub/a"), in("b")), os.WriteFile(in("holes"), nil, 0o600), os.Truncate(in("holes"), 1<<30),
			os.WriteFile(filepath.Join(outside, "c"), make([]byte, 1<<20), 0o600), os.Symlink(outside, in("link")))
		unmounted := local("disk", t.TempDir())
		unmounted.Options = map[string]string{"type": "ext4", "device": "/dev/sdb1"}
		mounts := []container.MountPoint{{Name: "db", RW: true}}
		server := httptest.NewServer(NewTracker(&fakeEngine{
			volumes: []*volume.Volume{local("db", dir), unmounted},
			containers: []container.Summary{
				{ID: "1", Names: []string{"/shell"}, Mounts: mounts},
				{ID: "2", Names: []string{"/db.1.x"}, Mounts: mounts, Labels: map[string]string{taskLabel: "x"}},
			},
		}, func() {}))
		defer server.Close()
		ask := func(name string) Volume {
			dial := func(context.Context, string) (net.Conn, error) {
				return net.Dial("tcp", server.Listener.Addr().String())
			}
			a, err := Ask(t.Context(), dial, "n1", Query{Names: []string{name}, Measure: true})
			if err != nil || len(a.Volumes) != 1 {
				t.Fatalf("%+v, %v", a, err)
			}
			return a.Volumes[0]
		}
		if v := ask("db"); !v.Exact || v.Size < 1<<20 || v.Size > 1<<20+64<<10 || v.Disk.Total == 0 ||
			v.TaskContainers != 1 ||
			!slices.Equal(v.Containers, []string{"shell"}) {
			t.Errorf("got %+v, want 1 MiB, a disk and the container shell", v)
		}
		if v := ask("disk"); v.Exact || v.Size != cluster.UnknownSize || v.Disk.Total != 0 {
			t.Errorf("a disk that is not mounted is %+v, want it unknown", v)
		}
	})
}
