package specs

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func aSpec(c swarm.ContainerSpec) (spec swarm.ServiceSpec) {
	c.Image = "app"
	spec.Name, spec.TaskTemplate.ContainerSpec = "web", &c
	return spec
}

func TestWhatNoNodeCanStartIsRefused(t *testing.T) {
	mounts := func(list ...string) (c swarm.ContainerSpec) {
		for _, m := range list {
			f := strings.Split(m, ":")
			c.Mounts = append(c.Mounts, mount.Mount{Type: mount.Type(f[0]), Source: f[1], Target: f[2]})
		}
		return c
	}
	snap := cluster.NewState().Snapshot()
	for _, c := range []struct {
		container swarm.ContainerSpec
		want      string
	}{
		{mounts("volume::/"), "root directory"},
		{mounts("bind:/a:/x/.."), "root directory"},
		{mounts("tmpfs::relative"), "absolute path"},
		{mounts("volume::/x", "tmpfs::/x/"), "duplicate mount point: /x"},
		{mounts("volume::/proc"), "kernel"},
		{mounts("bind:/tmp:/proc/"), "kernel"},
		{mounts("bind:a:/a"), "bind mount source"},
		{mounts("volume:/a:/a"), "type=bind"},
		{mounts("tmpfs:a:/a"), "must be empty"},
		{swarm.ContainerSpec{Dir: "app"}, "working directory"},
		{swarm.ContainerSpec{Hostname: strings.Repeat("a", 65)}, "host name"},
		{mounts("bind:/proc:/proc", "bind:/m:/proc/meminfo", "tmpfs::/process", "bind:/:/{{.Task.Slot}}"), "<nil>"},
	} {
		stored := &cluster.Service{}
		stored.Spec = aSpec(c.container)
		if err := Validate(snap, stored.Spec, nil); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%v: got %v, want %q", c.container.Mounts, err, c.want)
		}
		if err := Validate(snap, stored.Spec, stored); err != nil {
			t.Errorf("a stored service cannot be rolled back: %v", err)
		}
	}
}

func TestBracesInAValue(t *testing.T) {
	snap := cluster.NewState().Snapshot()
	text := fmt.Sprint(Validate(snap, aSpec(swarm.ContainerSpec{Env: []string{"K=secret{{b+c"}}), nil))
	if strings.Contains(text, "secret") || !strings.Contains(text, `"K"`) || !strings.Contains(text, `{{"{{"}}`) {
		t.Errorf("the error must name the variable and the way out, but not the value: %s", text)
	}
	if err := Validate(snap, aSpec(swarm.ContainerSpec{Env: []string{`K=secret{{"{{"}}b+c`}}), nil); err != nil {
		t.Errorf("the way out is refused: %v", err)
	}
}

func TestRestartLimitThatIsNeverReached(t *testing.T) {
	for window, want := range map[time.Duration]int{0: 0, 2 * time.Second: 1, 8 * time.Second: 1, 9 * time.Second: 0} {
		spec := aSpec(swarm.ContainerSpec{})
		spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{
			Delay: new(4 * time.Second), MaxAttempts: new(uint64(2)), Window: &window,
		}
		if got := Warnings(spec); len(got) != want {
			t.Errorf("window %s: %q", window, got)
		}
	}
}

func TestSCTPPortInTheRoutingMesh(t *testing.T) {
	for mode, want := range map[swarm.PortConfigPublishMode]int{"ingress": 1, "host": 0} {
		spec := aSpec(swarm.ContainerSpec{})
		spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{
			{Protocol: "sctp", TargetPort: 3868, PublishMode: mode},
			{Protocol: "udp", TargetPort: 53, PublishMode: mode},
		}}
		if got := Warnings(spec); len(got) != want {
			t.Errorf("mode %s: got %q, want %d warnings", mode, got, want)
		}
	}
}
