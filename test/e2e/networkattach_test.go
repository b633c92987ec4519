package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Containers that are started by hand on a manager and on a worker are attached to a network of the cluster. Each has
// an address there. They reach services by name, and services reach them by name.
func TestAttach(t *testing.T) {
	c := ownCluster(t, "attach", lab.Options{Nodes: 2, Managers: 1, Cluster: true})
	c.waitAllReady(t)
	c.allowSilence(t)
	ctx := t.Context()
	image := c.witness + ":1"
	hosts := []string{"vm1", "vm2"}
	c.docker(t, "vm1", "network", "create", "-d", "overlay", "--attachable", "--subnet", "10.88.0.0/24", "front")
	c.docker(t, "vm1", "network", "create", "-d", "overlay", "back")

	t.Run("networks that do not exist or are not attachable", func(t *testing.T) {
		for _, host := range hosts {
			_, err := c.tryDocker(t, host, "run", "--rm", "--network", "back", image, "say", "x")
			if err == nil || !strings.Contains(err.Error(), "network back not manually attachable") {
				t.Errorf("docker run on %s: %v", host, err)
			}
			_, err = c.tryDocker(t, host, "run", "--rm", "--network", "nosuch", image, "say", "x")
			if err == nil || !strings.Contains(err.Error(), "network nosuch not found") {
				t.Errorf("docker run on %s: %v", host, err)
			}
		}
		c.waitNoAttachments(t)
	})

	t.Run("a network without services", func(t *testing.T) {
		// The worker does not have the network yet, because no service uses it.
		c.docker(t, "vm2", "run", "--rm", "--network", "front", image, "say", "x")
		c.waitNoAttachments(t)
	})

	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "web", "--replicas", "2", "--network", "front",
		image)
	replicas := c.waitRunning(t, "web", 2)
	if len(replicasPerHost(replicas)) != 2 {
		t.Fatalf("the replicas are not on two hosts: %v", replicas)
	}

	t.Run("names and addresses", func(t *testing.T) {
		for _, host := range hosts {
			c.docker(t, host, "run", "-d", "--name", "by-hand-"+host, "--network", "front", image)
		}
		for i, host := range hosts {
			other := hosts[1-i]
			eventually(t, "a container on "+host+" reaches both replicas by name", stepTimeout, func() error {
				seen := map[string]bool{}
				for range 8 {
					out, err := c.tryDocker(t, host, "exec", "by-hand-"+host, "/witness", "get", "http://web:8000/")
					if err != nil {
						return err
					}
					seen[between(out, `"Replica":"`, `"`)] = true
				}
				if len(seen) != 2 {
					return fmt.Errorf("only %v answered", seen)
				}
				return nil
			})
			eventually(t, "a container on "+host+" reaches the one on "+other+" by name", stepTimeout, func() error {
				_, err := c.tryDocker(t, host, "exec", "by-hand-"+host, "/witness", "get",
					"http://by-hand-"+other+":8000/")
				return err
			})
			eventually(t, "a replica on "+host+" reaches the one on "+other+" by name", stepTimeout, func() error {
				_, err := c.execIn(ctx, replicasOn(replicas, host)[0], "get", "http://by-hand-"+other+":8000/")
				return err
			})
		}
		if _, err := c.tryDocker(t, "vm1", "network", "rm", "front"); err == nil {
			t.Error("a network that is in use was removed")
		}
	})

	t.Run("an address is kept over a restart, and then released", func(t *testing.T) {
		before := c.addressOf(t, "vm2", "by-hand-vm2", "front")
		c.docker(t, "vm2", "restart", "-t", "0", "by-hand-vm2")
		if now := c.addressOf(t, "vm2", "by-hand-vm2", "front"); now != before || now == "" {
			t.Errorf("the address was %q before a restart and is %q now", before, now)
		}
		if n := len(c.attachments(t)); n != 2 {
			t.Errorf("%d containers are attached, want 2", n)
		}
		// A container is removed while the daemon is off.
		must(t, c.KillDaemon(ctx, "vm2"))
		force := container.RemoveOptions{Force: true}
		if err := c.engine("vm2").ContainerRemove(ctx, "by-hand-vm2", force); err != nil {
			t.Fatal(err)
		}
		must(t, c.StartDaemon(ctx, "vm2"))
		eventually(t, "the removed container is no longer attached", stepTimeout, func() error {
			if n := len(c.attachments(t)); n != 1 {
				return fmt.Errorf("%d containers are attached, want 1", n)
			}
			return nil
		})
		c.docker(t, "vm1", "rm", "-f", "by-hand-vm1")
		if all := c.attachments(t); len(all) > 0 {
			t.Errorf("a removed container is still attached: %v", all[0].Status)
		}
	})

	t.Run("connect", func(t *testing.T) {
		c.docker(t, "vm2", "run", "-d", "--name", "solo", image)
		c.docker(t, "vm2", "network", "connect", "--ip", "10.88.0.200", "front", "solo")
		if addr := c.addressOf(t, "vm2", "solo", "front"); addr != "10.88.0.200" {
			t.Errorf("the address is %q, not the one asked for", addr)
		}
		_, err := c.tryDocker(t, "vm1", "run", "--rm", "--network", "front", "--ip", "10.88.0.200", image, "say", "x")
		if err == nil {
			t.Error("two containers got the same address")
		}
		eventually(t, "a replica on the other host reaches it by name", stepTimeout, func() error {
			_, err := c.execIn(ctx, replicasOn(replicas, "vm1")[0], "get", "http://solo:8000/")
			return err
		})
		c.docker(t, "vm2", "network", "disconnect", "front", "solo")
		if all := c.attachments(t); len(all) > 0 {
			t.Errorf("a disconnected container is still attached: %v", all[0].Status)
		}
		c.docker(t, "vm2", "rm", "-f", "solo")
	})

	t.Run("a container with a fixed address is replaced as Compose does it", func(t *testing.T) {
		fixed := []string{"--network", "front", "--ip", "10.88.0.50"}
		c.docker(t, "vm2", slices.Concat([]string{"run", "-d", "--name", "old"}, fixed, []string{image})...)
		c.docker(t, "vm2", slices.Concat([]string{"create", "--name", "new", "--hostname", "box"}, fixed,
			[]string{image})...)
		reaches := func(name string) {
			t.Helper()
			eventually(t, "a replica on the other host reaches "+name, stepTimeout, func() error {
				_, err := c.execIn(ctx, replicasOn(replicas, "vm1")[0], "get", "http://"+name+":8000/")
				return err
			})
		}
		if _, err := c.tryDocker(t, "vm2", "start", "new"); err == nil {
			t.Error("two containers run with the same address")
		}
		reaches("old")
		c.docker(t, "vm2", "rm", "-f", "old")
		c.docker(t, "vm2", "start", "new")
		reaches("new")
		reaches("box")
		c.docker(t, "vm2", "rm", "-f", "new")
		c.waitNoAttachments(t)
	})

	c.miniswarm(t, "vm1", "service", "rm", "web")
	eventually(t, "the network can be removed", stepTimeout, func() error {
		_, err := c.tryDocker(t, "vm1", "network", "rm", "front")
		return err
	})
}

// attachments returns the tasks that represent containers attached by hand.
func (c *testCluster) attachments(t *testing.T) []swarm.Task {
	t.Helper()
	all, err := c.swarm("vm1").TaskList(t.Context(), swarm.TaskListOptions{
		Filters: filters.NewArgs(filters.Arg("runtime", "attachment")),
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func (c *testCluster) waitNoAttachments(t *testing.T) {
	t.Helper()
	eventually(t, "no container is attached", stepTimeout, func() error {
		if all := c.attachments(t); len(all) > 0 {
			return fmt.Errorf("%d are attached: %v", len(all), all[0].Status)
		}
		return nil
	})
}

// addressOf returns a container's address on a network.
func (c *testCluster) addressOf(t *testing.T, host, name, network string) string {
	t.Helper()
	return strings.TrimSpace(c.docker(t, host, "inspect",
		"--format", `{{with index .NetworkSettings.Networks "`+network+`"}}{{.IPAddress}}{{end}}`, name))
}
