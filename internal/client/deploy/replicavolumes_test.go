package deploy

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

func TestReplicaVolumeRisk(t *testing.T) {
	with := func(mounts ...mount.Mount) (spec swarm.ServiceSpec) {
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: mounts}
		return spec
	}
	file := func(digit string) swarm.ServiceSpec {
		source := cluster.SentSource("db", "sha256:"+strings.Repeat(digit, 64))
		return with(mount.Mount{Type: mount.TypeBind, Source: source, Target: "/data"})
	}
	startFirst, pinned, larger := with(), with(), with()
	larger.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: 1 << 30}}
	startFirst.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}
	pinned.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==b"}}
	for i, tc := range []struct {
		old, next swarm.ServiceSpec
		want      string
	}{
		{with(), with(mount.Mount{Type: mount.TypeVolume, Target: "/data/"}), ""},
		{with(), with(mount.Mount{Type: mount.TypeVolume, Source: "db", Target: "/data/"}), "changed mount"},
		{file("1"), file("1"), ""},
		{file("1"), file("2"), "NOT deployed"},
		{with(), startFirst, "only a copy"},
		{with(), pinned, "new constraints"},
		{with(), larger, "reservations"},
		{larger, with(), ""},
		{pinned, with(), ""},
	} {
		got := replicadata.Risk(tc.old, tc.next, "/data")
		if !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("case %d: got %q, want %q", i, got, tc.want)
		}
	}
}
