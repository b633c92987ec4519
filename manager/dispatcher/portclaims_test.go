package dispatcher

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestOldReplicasOpenNoMoreThanWritten(t *testing.T) {
	port := func(protocol swarm.PortConfigProtocol, published, target uint32) swarm.PortConfig {
		return swarm.PortConfig{Protocol: protocol, PublishedPort: published, TargetPort: target}
	}
	type ports = []swarm.PortConfig
	const local = "tcp@127.0.0.1"
	for _, c := range []struct {
		name     string
		old, new ports
		want     string // each open port, with the old replica's target
	}{
		{"an address is added", ports{port("tcp", 80, 8000)}, ports{port(local, 80, 8000)}, "[80/tcp@127.0.0.1>8000]"},
		{"with another number", ports{port("tcp", 80, 8000)}, ports{port(local, 81, 8000)}, "[81/tcp@127.0.0.1>8000]"},
		{"with another target", ports{port("tcp", 80, 8000)}, ports{port(local, 80, 9000)}, "[80/tcp@127.0.0.1>8000]"},
		{"a public port takes the number", ports{port(local, 80, 9000)}, ports{port("tcp", 80, 8000)}, "[80/tcp>0]"},
		{"two addresses are removed", ports{port(local, 80, 8000), port("tcp@::1", 80, 8000)}, nil,
			"[80/tcp@127.0.0.1>8000 80/tcp@::1>8000]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.editWeb(func(s *cluster.Service) { s.Endpoint.Ports = c.old })
				w.run("a", "n1")
				agent := w.connect("n1")
				defer agent.close()
				w.editWeb(func(s *cluster.Service) { s.Endpoint.Ports = c.new })
				synctest.Wait()
				var open []string
				agent.locked(func() {
					s := agent.mesh[webService]
					for _, p := range s.Ports {
						target := s.Backends[0].Target(p)
						open = append(open, fmt.Sprintf("%d/%s>%d", p.PublishedPort, p.Protocol, target))
					}
				})
				if got := fmt.Sprint(open); got != c.want {
					w.t.Errorf("open: %s, want %s", got, c.want)
				}
			})
		})
	}
}
