package docker

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestMessagesNameAWrongListenAddress(t *testing.T) {
	task := &cluster.Task{Endpoint: &swarm.Endpoint{Ports: []swarm.PortConfig{{TargetPort: 81, PublishedPort: 80}}}}
	task.NetworksAttachments = []swarm.NetworkAttachment{
		{Network: swarm.Network{Spec: swarm.NetworkSpec{Ingress: true}}, Addresses: []string{"10.0.0.5/24"}},
		{Addresses: []string{"10.0.1.5/24"}}, {Addresses: []string{"10.0.2.5/24"}},
	}
	for addresses, want := range map[string]string{
		"0.0.0.0":            "",
		"::":                 "",
		"127.0.0.1 10.0.0.5": "",
		"127.0.0.1 ::1":      "only at 127.0.0.1; make it listen on 0.0.0.0:81",
		"127.0.0.1 10.0.1.5": "",
		"127.0.0.1 10.0.2.5": "a secondary address; make it listen on 0.0.0.0:81",
	} {
		open, bound := map[uint16]int{}, map[uint16][]netip.Addr{}
		for text := range strings.FieldsSeq(addresses) {
			addr := netip.MustParseAddr(text)
			bound[81] = append(bound[81], addr)
			if !addr.IsLoopback() {
				open[81] = 0
			}
		}
		c := &Controller{task: task, rt: &Runtime{
			Listeners:       func(int) (map[uint16]int, error) { return open, nil },
			ListenAddresses: func(int) (map[uint16][]netip.Addr, error) { return bound, nil },
		}}
		c.status.PID = 1
		c.Readiness = &Readiness{}
		messages := []string{strings.Join(c.Warnings(), ""), strings.Join(c.DomainWarnings([]uint16{81}), "")}
		why := c.newProbe().whyClosed(protocol.Target{Domain: cluster.Domain{Port: 81}})
		messages = append(messages, why)
		for _, got := range messages {
			if !strings.HasSuffix(got, want) || want == "" && got != "" {
				t.Errorf("%s: got %q, want %q", addresses, got, want)
			}
		}
	}
}
