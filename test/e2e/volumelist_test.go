package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/volume"
)

// A manager shows and removes the volumes of its workers, and refuses what could be a mistake.
func TestVolumesAreListedAndRemoved(t *testing.T) {
	c, ctx := sharedCluster(t), t.Context()
	list := func() string {
		return strings.TrimSpace(c.miniswarm(t, "vm1", "volume", "ls", "--filter", "name=listed_",
			"--format", "{{.Name}} {{.Node}} {{.Size}} [{{.UsedBy}}]"))
	}
	expect := func(code int, text string, args ...string) {
		t.Helper()
		if r := c.run(ctx, t, "vm1", nil, args...); r.code != code || !strings.Contains(r.out+r.err, text) {
			t.Fatalf("%v: exit code %d, want %d and %q:\n%s%s", args, r.code, code, text, r.out, r.err)
		}
	}
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "db", "--constraint", "node.hostname==vm2",
		"--mount", "src=listed_db,dst=/db", "--mount", "src=listed_old,dst=/old", "--mount", "dst=/anonymous",
		"--mount", "src=listed_tmp,dst=/t,volume-driver=local,volume-opt=type=tmpfs,volume-opt=device=tmpfs",
		c.prime+":1")
	c.waitRunning(t, "db", 1)
	dir := c.miniswarm(t, "vm1", "volume", "inspect", "-f", "{{(index .Places 0).Directory}}", "listed_db")
	file := "of=" + strings.TrimSpace(dir) + "/table"
	if out, err := c.Output(ctx, "vm2", "dd", "if=/dev/urandom", file, "bs=1M", "count=3"); err != nil {
		t.Fatal(err, out)
	}
	if got, want := list(), "listed_db vm2 3 MiB [db]\nlisted_old vm2 0 B [db]"; got != want {
		t.Fatalf("the volumes are\n%s\nwant\n%s", got, want)
	}

	// Somebody has used the same name on another node.
	stray, err := c.engine("vm3").ContainerCreate(ctx, &container.Config{Image: c.prime + ":1"},
		&container.HostConfig{Binds: []string{"listed_db:/db"}}, nil, nil, "stray")
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the second volume", stepTimeout, func() error {
		if got := list(); !strings.Contains(got, "listed_db vm3 0 B [container stray]") {
			return fmt.Errorf("the volumes are\n%s", got)
		}
		return nil
	})
	expect(1, "--node vm3", "volume", "rm", "listed_db")
	expect(1, "used by replica db.1", "volume", "rm", "--force", "--node", "vm2", "listed_db")
	expect(1, "used by container stray", "volume", "rm", "--node", "vm3", "listed_db")
	if err := c.engine("vm3").ContainerRemove(ctx, stray.ID, container.RemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	if r := c.run(ctx, t, "vm1", nil, "doctor"); !strings.Contains(r.out, "volume listed_db is on 2 nodes") {
		t.Errorf("doctor does not name the volume:\n%s%s", r.out, r.err)
	}
	expect(0, "Would remove volume listed_db on vm3 (0 B).", "volume", "rm", "--dry-run", "--node", "vm3", "listed_db")
	expect(0, "Removed volume listed_db on vm3 (0 B).", "volume", "rm", "--node", "vm3", "listed_db")

	c.miniswarm(t, "vm1", "service", "update", "-d", "--mount-rm", "/old", "db")
	eventually(t, "the volume that the service has given up", stepTimeout, func() error {
		if got := list(); !strings.Contains(got, "listed_old vm2 0 B []") {
			return fmt.Errorf("the volumes are\n%s", got)
		}
		return nil
	})
	expect(0, "and 1 stopped container of old tasks", "volume", "rm", "listed_old")
	expect(0, "Volumes and their data were kept: listed_db on vm2.", "service", "rm", "db")
	expect(0, "Removed volume listed_db on vm2 (3 MiB)", "volume", "rm", "listed_db")
	if got := list(); got != "" {
		t.Errorf("the cluster still lists\n%s", got)
	}
	for _, host := range c.workers {
		left, err := c.engine(host).VolumeList(ctx, volume.ListOptions{})
		for _, v := range left.Volumes {
			if v.Name == "listed_db" || v.Name == "listed_old" {
				t.Errorf("%s still has %s", host, v.Name)
			}
		}
		if err != nil {
			t.Error(err)
		}
	}
}
