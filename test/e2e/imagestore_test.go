package e2e

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// A pushed image outlives the Docker that it came from, a manager, and damage on the others.
func TestManagersKeepImages(t *testing.T) {
	needLab(t)
	t.Parallel()
	c := soleCluster(t, "imagestore", lab.Options{Nodes: 4})
	ctx := t.Context()
	join := func(host, role string) {
		token := strings.TrimSpace(c.miniswarm(t, "vm1", "token", "-q", role))
		c.miniswarm(t, host, "join", "--token", token, c.addr("vm1", 2377))
	}
	heldBy := func(want ...string) (img api.Image) {
		t.Helper()
		eventually(t, fmt.Sprint(want, " have the image"), stepTimeout, func() error {
			list, err := daemonclient.Images(ctx, c.swarm("vm1"))
			if err != nil || len(list) != 1 || !slices.Equal(list[0].Holders, want) {
				return fmt.Errorf("the images are %+v: %w", list, err)
			}
			img = list[0]
			return nil
		})
		return img
	}
	damage := func(host string, b cluster.Blob) {
		file := filepath.Join(c.Dir(), host, "miniswarm", "images", strings.TrimPrefix(b.Digest, "sha256:"))
		c.runOn(t, host, "sh", "-c", "printf damage | dd conv=notrunc of="+file)
	}
	c.managers, c.workers = []string{"vm1", "vm2", "vm3"}, nil
	c.miniswarm(t, "vm1", "init", "--advertise-addr", "eth0")
	join("vm2", "manager")
	join("vm3", "manager")
	c.waitReachable(t, 3)
	must(t, c.StopDaemon(ctx, "vm3"))

	c.runOn(t, "vm2", "docker", "pull", c.witness+":1")
	c.runOn(t, "vm2", "docker", "tag", c.witness+":1", "myapp:1")
	c.miniswarm(t, "vm2", "image", "push", "myapp:1")
	// The containerd store gives single blobs. If that broke, a push would only become slow.
	now := time.Now().Format(time.RFC3339Nano)
	saves := c.runOn(t, "vm2", "docker", "events", "--since", "1", "--until", now, "--filter", "event=save")
	store := c.runOn(t, "vm2", "docker", "info")
	if strings.Contains(store, "io.containerd.snapshotter") != (saves == "") {
		t.Errorf("the push has saved %q from this engine:\n%s", saves, store)
	}
	c.runOn(t, "vm2", "docker", "rmi", c.witness+":1", "myapp:1")
	img := heldBy("vm1", "vm2")

	// Neither manager has all of the image now, whichever a node asks first.
	damage("vm1", slices.MaxFunc(img.Blobs, func(a, b cluster.Blob) int { return cmp.Compare(a.Size, b.Size) }))
	damage("vm2", img.Blobs[0])
	join("vm4", "worker")
	c.docker(t, "vm2", "service", "create", "-d", "--name", "w", "--constraint", "node.hostname==vm4", "myapp:1")
	c.waitRunning(t, "w", 1)
	if out, err := c.tryMiniswarm(t, "vm2", "image", "rm", img.ID); err == nil {
		t.Errorf("a service's image was removed: %s", out)
	}

	must(t, c.StartDaemon(ctx, "vm3"))
	eventually(t, "vm3 has fetched the image", stepTimeout, func() error {
		out, _ := c.tryMiniswarm(t, "vm1", "doctor", "--all") // other findings may make it fail
		if !strings.Contains(out, "every manager has 1 image") {
			return fmt.Errorf("doctor says:\n%s", out)
		}
		return nil
	})
}
