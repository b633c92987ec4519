package docker

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

func publishedTask(spec swarm.ContainerSpec) *cluster.Task {
	spec.Image, spec.Hostname = "app", "app.lan"
	task := &cluster.Task{}
	task.ID, task.Spec.ContainerSpec = "t1", &spec
	task.NetworksAttachments = onNetworks("ingress", "front")
	task.NetworksAttachments[0].Addresses = []string{"10.0.0.5/24"}
	task.NetworksAttachments[1].Addresses = []string{"10.0.1.5/24"}
	return task
}

func TestHostsText(t *testing.T) {
	task := publishedTask(swarm.ContainerSpec{Hosts: []string{"2001:db8::1 printer"}})
	have := container.InspectResponse{
		Config: &container.Config{Hostname: "app.lan"},
		NetworkSettings: &container.NetworkSettings{Networks: map[string]*network.EndpointSettings{
			"front": {IPAMConfig: &network.EndpointIPAMConfig{IPv4Address: "10.0.1.5", IPv6Address: "fd00::5"}},
		}},
	}
	const both = "2001:db8::1\tprinter\n10.0.1.5\tapp.lan app\n"
	for ipv6, want := range map[bool]string{
		false: hostsIPv4 + both,
		true:  hostsIPv4 + hostsIPv6 + both + "fd00::5\tapp.lan app\n",
	} {
		if got := string(hostsText(task, have, ipv6)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// creatingEngine records the created container. If it is confined, it finds no source of a mount.
type creatingEngine struct {
	engineclient.Engine
	confined bool
	security []string
	got      container.HostConfig
}

func (e *creatingEngine) Create(_ context.Context, c *engineclient.Container) (string, error) {
	if e.confined && len(c.Host.Mounts) > 0 {
		return "", errors.New("bind source path does not exist: " + c.Host.Mounts[0].Source)
	}
	e.got = c.Host
	return "id", nil
}

func (e *creatingEngine) Info(context.Context) (system.Info, error) {
	return system.Info{SecurityOptions: e.security}, nil
}

func TestWhoWritesTheHostsFile(t *testing.T) {
	own := []mount.Mount{{Type: mount.TypeBind, Source: "/mine", Target: hostsPath}}
	for name, tc := range map[string]struct {
		spec     swarm.ContainerSpec
		confined bool
		security []string
		mounts   int
	}{
		"agent":           {mounts: 1},
		"read-only root":  {spec: swarm.ContainerSpec{ReadOnly: true}, mounts: 1},
		"own mount":       {spec: swarm.ContainerSpec{Mounts: own}, mounts: 1},
		"host-gateway":    {spec: swarm.ContainerSpec{Hosts: []string{"host-gateway node"}}},
		"confined engine": {confined: true},
		"userns-remap":    {security: []string{"name=userns"}},
	} {
		task, node := publishedTask(tc.spec), Node{FixedAddresses: true}
		engine := &creatingEngine{confined: tc.confined, security: tc.security}
		want, err := Translate(task, node, map[string]string{"ingress": "ingress", "front": "front"})
		if err != nil {
			t.Fatal(err)
		}
		c := &Controller{task: task, rt: &Runtime{Engine: engine, Watcher: &Watcher{}, Hosts: NewFiles(t.TempDir(), nil)}}
		if err := c.createWithHosts(t.Context(), want, node); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got := engine.got
		if len(got.Mounts) != tc.mounts || tc.mounts == 1 && got.Mounts[0].ReadOnly != tc.spec.ReadOnly ||
			slices.Contains(got.ExtraHosts, "app.lan:10.0.1.5") != (tc.mounts == 0) {
			t.Errorf("%s: mounts %v, extra hosts %v", name, got.Mounts, got.ExtraHosts)
		}
	}
}
