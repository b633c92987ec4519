package docker_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
)

func TestWarningsOfARunningContainer(t *testing.T) {
	for _, tc := range []struct {
		name     string
		registry *fake.Registry
		listens  bool
		want     string
	}{
		{"all is well", &fake.Registry{}, true, ""},
		{"the image was built on the node", nil, true, ""},
		{"the registry is silent", &fake.Registry{Silent: true}, true, "copy of image web:1, which may be old"},
		{"the program is slow", &fake.Registry{}, false, "not listening on port 8000/tcp yet"},
	} {
		withBench(t, func(b *bench) {
			b.e.SetImage("web:1", fake.Program{})
			if tc.registry != nil {
				b.e.SetRegistry("web:1", *tc.registry, fake.Program{})
			}
			open := map[uint16]int{}
			b.rt.Listeners = func(int) (map[uint16]int, error) { return open, nil }
			task := b.task("web:1")
			task.Endpoint = &swarm.Endpoint{Ports: []swarm.PortConfig{{TargetPort: 8000, PublishedPort: 80}}}
			c := b.controller(task)
			b.up(c)
			if tc.listens {
				open[8000] = 0 // after the task counts as running
			}
			if got := strings.Join(c.Warnings(), "\n"); !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
				b.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
			}
		})
	}
}

func TestUnusedPortsAreANoteAndNoWarning(t *testing.T) {
	withBench(t, func(b *bench) {
		b.e.SetImage("mail:1", fake.Program{})
		b.rt.Listeners = func(int) (map[uint16]int, error) { return map[uint16]int{25: 0}, nil }
		task := b.task("mail:1")
		task.Endpoint = &swarm.Endpoint{}
		for _, port := range []uint32{993, 25, 143} {
			task.Endpoint.Ports = append(task.Endpoint.Ports, swarm.PortConfig{TargetPort: port, PublishedPort: port})
		}
		c := b.controller(task)
		b.up(c)
		if got := strings.Join(c.Notes(), "\n"); !strings.Contains(got, "port 143/tcp, 993/tcp,") || c.Warnings() != nil {
			b.Errorf("got %q and %q", got, c.Warnings())
		}
	})
}
