package docker

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

type fakeIPv6 struct {
	off bool
	err error
}

func (f *fakeIPv6) Prepare(context.Context) error                { return nil }
func (f *fakeIPv6) Off() bool                                    { return f.off }
func (f *fakeIPv6) Attach(int, netip.Addr, []plan.PortKey) error { return f.err }

// This process stands for the container.
func TestCheckIPv6(t *testing.T) {
	l, err := net.ListenTCP("tcp6", nil)
	if err != nil {
		t.Skip(err)
	}
	defer l.Close()
	port := l.Addr().(*net.TCPAddr).Port
	word := protocol.IPv6(protocol.IPv6Port(uint16(port), "tcp"))
	task, plane := &cluster.Task{}, &fakeIPv6{err: errors.New("not ready")}
	task.Spec.ContainerSpec = &swarm.ContainerSpec{}
	task.Endpoint = &swarm.Endpoint{Ports: []swarm.PortConfig{{TargetPort: uint32(port)}, {TargetPort: 1}}}
	task.NetworksAttachments = []swarm.NetworkAttachment{{Addresses: []string{"10.0.0.5/24"}, Network: swarm.Network{
		Spec:        swarm.NetworkSpec{Ingress: true},
		IPAMOptions: &swarm.IPAMOptions{Configs: []swarm.IPAMConfig{{Subnet: "10.0.0.0/24"}}},
	}}}
	networks := bridges.NewNetworks(nil, "")
	networks.IPv6 = plane
	c := &Controller{rt: &Runtime{Networks: networks}, task: task, log: slog.New(slog.DiscardHandler)}
	c.status.PID = os.Getpid()
	for _, step := range []struct {
		name    string
		do      func()
		want    protocol.IPv6
		changed bool
	}{
		{"the mesh is not ready", func() {}, "", false},
		{"the mesh is ready", func() { plane.err = nil }, word, true},
		{"the listener is closed", func() { l.Close() }, word, false},
		{"the machine loses IPv6", func() { plane.off = true }, "", true},
	} {
		step.do()
		if changed := c.checkIPv6(); changed != step.changed || c.IPv6() != step.want {
			t.Errorf("%s: %q, changed %t; want %q, %t", step.name, c.IPv6(), changed, step.want, step.changed)
		}
	}
}
