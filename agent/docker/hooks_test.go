package docker_test

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"
	"github.com/google/go-cmp/cmp"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

var errRefused = errors.New("refused by the test")

// callLog records the calls that guard or change a task's data. The call at index failAt fails.
type callLog struct {
	*fake.Engine
	calls  []string
	wanted *engineclient.Container
	failAt int
}

func (l *callLog) add(call string) error {
	l.calls = append(l.calls, call)
	if len(l.calls)-1 == l.failAt {
		return errRefused
	}
	return nil
}

func (l *callLog) List(context.Context, string, string) ([]container.Summary, error) {
	return nil, l.add("look for other writers")
}

func (l *callLog) InspectVolume(context.Context, string) (volume.Volume, error) {
	return volume.Volume{Driver: "local"}, l.add("inspect volume")
}

func (l *callLog) Provide(context.Context, string, []mount.Mount, func(string, fs.FileInfo) error) error {
	return l.add("provide mounts")
}

func (l *callLog) FirstUse(context.Context, string, bool, int, int) error {
	return l.add("grant access")
}

func (l *callLog) BringEdits(context.Context, []mount.Mount, func(string, fs.FileInfo) error) error {
	return l.add("bring edits")
}

// Inspect adds the host configuration, which the fake leaves out.
func (l *callLog) Inspect(ctx context.Context, id string) (container.InspectResponse, error) {
	have, err := l.Engine.Inspect(ctx, id)
	if err == nil {
		have.HostConfig = &container.HostConfig{}
	}
	return have, err
}

func (l *callLog) Create(ctx context.Context, want *engineclient.Container) (string, error) {
	l.wanted = want
	if err := l.add("create"); err != nil {
		return "", err
	}
	return l.Engine.Create(ctx, want)
}

func (l *callLog) Start(ctx context.Context, id string) error {
	if err := l.add("start"); err != nil {
		return err
	}
	return l.Engine.Start(ctx, id)
}

// controllerWithData returns the controller of a task for which all calls of the log are made.
func (b *bench) controllerWithData(l *callLog) *docker.Controller {
	b.e.SetImage("web:1", fake.Program{})
	b.rt.Engine, b.rt.Volumes, b.rt.Project, b.rt.Edits = l, l, l, l
	task := b.task("web:1")
	task.Labels = map[string]string{cluster.LabelOwnVolumes: "data", cluster.LabelExternalVolumes: "data"}
	task.Spec.ContainerSpec.Mounts = []mount.Mount{
		{Type: mount.TypeVolume, Source: "data", Target: "/data", VolumeOptions: &mount.VolumeOptions{Subpath: "db"}},
		{Type: mount.TypeVolume, Source: "site", Target: "/site", VolumeOptions: &mount.VolumeOptions{
			Labels: map[string]string{cluster.LabelSeed: ""},
		}},
	}
	c := b.controller(task)
	c.MayPrepare = func() error { return l.add("MayPrepare") }
	c.BeforeCreate = func(context.Context, *engineclient.Container) error { return l.add("BeforeCreate") }
	c.MayStart = func(context.Context) error { return l.add("MayStart") }
	c.BeforeStart = func(context.Context, container.InspectResponse) error { return l.add("BeforeStart") }
	return c
}

func TestDataChangesOnlyAfterItsChecks(t *testing.T) {
	prepare := []string{
		"MayPrepare", "look for other writers", "inspect volume", "inspect volume",
		"BeforeCreate", "provide mounts", "create", "provide mounts",
	}
	start := []string{"MayStart", "BeforeStart", "grant access", "bring edits", "MayStart", "start"}
	all := slices.Concat(prepare, start)

	withBench(t, func(b *bench) {
		l := &callLog{Engine: b.e, failAt: -1}
		c := b.controllerWithData(l)
		expect := func(step string, err error, want []string) {
			b.must(err)
			if diff := cmp.Diff(want, l.calls); diff != "" {
				b.Errorf("%s (-want +got):\n%s", step, diff)
			}
			l.calls = nil
		}
		expect("Prepare", c.Prepare(b.Context()), prepare)
		expect("Start", c.Start(b.Context()), start)
		expect("Start of a running container", c.Start(b.Context()), nil)
	})

	for i, call := range all {
		t.Run(call+" fails", func(t *testing.T) {
			withBench(t, func(b *bench) {
				l := &callLog{Engine: b.e, failAt: i}
				c := b.controllerWithData(l)
				err := c.Prepare(b.Context())
				if err == nil {
					err = c.Start(b.Context())
				}
				want, wantErr := all[:i+1], errRefused
				if call == "bring edits" { // the task runs with the files that it has
					want, wantErr = all, nil
				}
				if !errors.Is(err, wantErr) || !slices.Equal(l.calls, want) {
					b.Errorf("got %v after %q, want %v after %q", err, l.calls, wantErr, want)
				}
			})
		})
	}
}

func TestEngineCannotCreateAnExternalVolume(t *testing.T) {
	withBench(t, func(b *bench) {
		l := &callLog{Engine: b.e, failAt: -1}
		b.must(b.controllerWithData(l).Prepare(b.Context()))
		for _, m := range l.wanted.Host.Mounts {
			if hasUnknownOption := m.VolumeOptions.DriverConfig != nil; hasUnknownOption != (m.Source == "data") {
				t.Errorf("volume %s has the options %+v", m.Source, m.VolumeOptions)
			}
		}
	})
}
