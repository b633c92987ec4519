package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
)

// Services can have privileged containers, devices and GPUs, which Docker Swarm does not offer. They run only on nodes
// that allow it.
func TestAllow(t *testing.T) {
	c := sharedCluster(t)
	ctx := t.Context()
	says := func(service, format, want string) {
		t.Helper()
		eventually(t, service+" reports "+want, stepTimeout, func() error {
			out, err := c.tryMiniswarm(t, "vm1", "service", "ps", "--no-trunc", "--format", format, service)
			if err != nil || !strings.Contains(out, want) {
				return fmt.Errorf("%s %w", out, err)
			}
			return nil
		})
	}
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "d", "--device", "/dev/null:/dev/hole:rw",
		c.witness+":1")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "p", "--privileged", c.witness+":1")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "g", "--gpus", "all", c.witness+":1")
	says("d", "{{.Error}}", "no suitable node (node does not allow devices (3 nodes))")
	says("p", "{{.Error}}", "no suitable node (node does not allow privileged containers (3 nodes))")
	says("g", "{{.Error}}", "no suitable node (node does not allow GPUs (3 nodes))")
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
		defer cancel()
		for _, n := range []string{"vm2", "vm3"} {
			if _, err := c.Output(ctx, "vm1", c.binary, "node", "update", "--allow", "none", n); err != nil {
				t.Error(err)
			}
		}
	})
	c.miniswarm(t, "vm1", "node", "update", "--allow", "gpus", "vm2")
	c.miniswarm(t, "vm1", "node", "update", "--allow", "privileged,devices", "vm3")

	r := c.waitRunning(t, "d", 1)[0]
	made, err := c.engine(r.host).ContainerInspect(ctx, r.id)
	if err != nil {
		t.Fatal(err)
	}
	devices, _ := json.Marshal(made.HostConfig.Devices)
	if r.host != "vm3" || made.HostConfig.Privileged ||
		string(devices) != `[{"PathOnHost":"/dev/null","PathInContainer":"/dev/hole","CgroupPermissions":"rw"}]` {
		t.Errorf("on %s, privileged %v, devices %s", r.host, made.HostConfig.Privileged, devices)
	}
	// The kernel of this machine may refuse to run a privileged container, so the test only checks that one was
	// created.
	eventually(t, "there is a privileged container on vm3", stepTimeout, func() error {
		list, err := c.engine("vm3").ContainerList(ctx, container.ListOptions{
			All:     true,
			Filters: filters.NewArgs(filters.Arg("label", serviceLabel+"=p")),
		})
		if err != nil || len(list) == 0 {
			return fmt.Errorf("no container of p: %w", err)
		}
		made, err := c.engine("vm3").ContainerInspect(ctx, list[0].ID)
		if err != nil || !made.HostConfig.Privileged {
			return fmt.Errorf("it is not privileged: %w", err)
		}
		return nil
	})
	// These hosts have no GPUs, and their engine says so.
	says("g", "{{.Node}} {{.Error}}", `could not select device driver "" with capabilities: [[gpu]]`)

	// A service that no longer needs a device can run on any node.
	c.miniswarm(t, "vm1", "service", "update", "--detach", "--device", "", "--constraint-add", "node.hostname==vm1",
		"d")
	eventually(t, "the service runs on vm1 without a device", stepTimeout, func() error {
		all, err := c.checkConverged(ctx, "d", 1)
		if err != nil {
			return err
		}
		made, err := c.engine(all[0].host).ContainerInspect(ctx, all[0].id)
		if err != nil || all[0].host != "vm1" || len(made.HostConfig.Devices) > 0 {
			return fmt.Errorf("on %s: %w", all[0].host, err)
		}
		return nil
	})
}
