package restriction

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestKeepHostAddresses(t *testing.T) {
	parse := func(text string) (ports []swarm.PortConfig) {
		for field := range strings.FieldsSeq(text) {
			var p swarm.PortConfig
			if _, err := fmt.Sscanf(field, "%d:%d/%s", &p.PublishedPort, &p.TargetPort, &p.Protocol); err != nil {
				t.Fatal(err)
			}
			ports = append(ports, p)
		}
		return ports
	}
	for _, c := range []struct{ wanted, own, ofStack, want string }{
		{"1:80/tcp", "1:80/tcp@::1", "", "1:80/tcp@::1"},
		{"1:80/tcp", "1:81/tcp@::1", "", "1:80/tcp@::1"},
		{"1:80/tcp", "2:80/tcp@::1", "", "1:80/tcp@::1"},
		{"0:80/tcp", "0:81/tcp@::1", "", "0:80/tcp"},
		{"1:80/tcp", "1:80/udp@::1", "", "1:80/tcp"},
		{"1:80/tcp", "1:80/tcp@::1 1:80/tcp@10.0.0.1", "", "1:80/tcp@::1 1:80/tcp@10.0.0.1"},
		{"1:80/tcp 2:80/tcp", "1:80/tcp 2:80/tcp@::1", "", "1:80/tcp 2:80/tcp@::1"},
		{"3:80/tcp", "1:80/tcp 2:80/tcp@::1", "", "3:80/tcp"},
		{"1:80/tcp@10.0.0.1 1:80/tcp@::1", "1:80/tcp@::1", "", "1:80/tcp@::1"},
		{"1:80/tcp@10.0.0.1 1:80/tcp", "1:80/tcp@::1", "", "1:80/tcp@::1"},
		{"1:80/tcp@127.0.0.1", "1:80/tcp@10.0.0.1", "", "1:80/tcp@127.0.0.1"},
		{"1:80/tcp@10.0.0.1", "1:80/tcp@0.0.0.0", "", "1:80/tcp@10.0.0.1"},
		{"1:80/tcp@0.0.0.0", "1:80/tcp@10.0.0.1", "", "1:80/tcp@10.0.0.1"},
		{"1:80/tcp", "", "1:81/tcp@::1", "1:80/tcp@::1"},
		{"1:80/tcp", "", "2:80/tcp@::1", "1:80/tcp"},
		{"1:80/tcp@10.0.0.1", "", "1:80/tcp@::1", "1:80/tcp@10.0.0.1"},
	} {
		given := &swarm.EndpointSpec{Ports: parse(c.wanted)}
		spec := &swarm.ServiceSpec{EndpointSpec: given}
		kept := KeepHostAddresses(spec, parse(c.own), parse(c.ofStack), nil)
		if !slices.Equal(Ports(spec), parse(c.want)) || (len(kept) == 0) != (c.want == c.wanted) {
			t.Errorf("%+v: got %v, kept %v", c, Ports(spec), kept)
		}
		if !slices.Equal(given.Ports, parse(c.wanted)) {
			t.Errorf("%+v: the caller's ports were modified", c)
		}
	}
}
