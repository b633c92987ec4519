package replicastore

import (
	"context"
	"testing"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
)

type withoutImageVolumes struct{ *node }

func (withoutImageVolumes) ImageVolumes(context.Context, string) ([]string, error) { return nil, nil }

func TestAnUndeclaredVolumeStaysIfItHasData(t *testing.T) {
	for name, c := range map[string]struct{ target, savedAtStop, image, want string }{
		"the image has nothing there": {"/data", "dump=1", "", "a.py=1 dump=1"},
		"the image's changes arrive":  {"/data", "dump=1", "a.py=2", "a.py=2 dump=1"},
		"unwritten":                   {"/data", "", "", ""},
		"cache":                       {"/cache", "dump=1", "", ""},
		"uploaded file":               {"/app.db", "content=2", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			n, ctx := newNode(t, c.target), t.Context()
			n.start("old", map[bool]string{false: "a.py=1", true: "content=1"}[n.isFile])
			n.store.cfg.Engine = withoutImageVolumes{n}
			task, want := n.assign("new", c.image)
			create := func() {
				task.Spec.ContainerSpec.Mounts, want.Host.Mounts = nil, nil
				n.must(n.store.Prepare(ctx, task, want))
				_, _ = n.Create(ctx, want)
			}
			create()
			n.write(n.data(), c.savedAtStop)
			n.end("old")
			err := n.store.BeforeStart(ctx, task, n.containers[want.Name])
			if cerrdefs.IsNotFound(err) {
				create()
				err = n.store.BeforeStart(ctx, task, n.containers[want.Name])
			}
			n.must(err)
			n.set("new", swarm.TaskStateRunning)
			n.settle()
			stays, notes := c.want != "", n.store.Notes(ctx, "new")
			if hasVolume(n.containers[want.Name].Mounts, n.name()) != stays || (len(notes) > 0) != stays {
				t.Fatalf("got %+v and %q", want.Host.Mounts, notes)
			}
			if stays {
				n.expect(n.data(), c.want)
			}
		})
	}
}

func TestAnImageWithoutTheDirectoryDeletesNothing(t *testing.T) {
	n := newNode(t, "/data")
	n.start("first", "a.py=1")
	n.write(n.data(), "dump=1")
	n.end("first")
	n.start("second", "a.py=1 added.py=1")
	n.end("second")
	n.start("third", "")
	n.expect(n.data(), "a.py=1 added.py=1 dump=1")
}
