package docker

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestQueriesReachTheNodesDNSServer(t *testing.T) {
	for _, tc := range []struct {
		engine, network string
		ownFile         bool
	}{
		{"20.10.24+dfsg1", "inner", false}, {"23.0.10", "inner", false}, {"23.0.11", "inner", true},
		{"24.0.9", "inner", false}, {"25.0.4", "inner", false}, {"25.0.17", "inner", true}, {"25.0.17", "front", false},
		{"26.0.0", "inner", true}, {"26.1.2", "inner", true}, {"26.1.3", "inner", false}, {"dev", "inner", false},
	} {
		task := &cluster.Task{}
		task.NetworksAttachments = onNetworks(tc.network)
		task.Spec.ContainerSpec = &swarm.ContainerSpec{
			Image: "app", DNSConfig: &swarm.DNSConfig{Search: []string{"lan"}, Options: []string{"ndots:1", "edns0"}},
		}
		node := Node{Names: true, Resolver: netip.MustParseAddr("10.0.2.1")}
		node.Description.Engine.EngineVersion = tc.engine
		got, err := Translate(task, node, map[string]string{tc.network: tc.network})
		if err != nil {
			t.Fatal(err)
		}
		c := &Controller{task: task, rt: &Runtime{Files: NewFiles("/files", nil)}}
		c.adaptDNS(got, node)
		if !slices.Equal(got.Host.DNSOptions, []string{"edns0"}) || (len(got.Host.Mounts) == 1) != tc.ownFile ||
			tc.ownFile && string(c.extraFiles[0].Data) != "nameserver 10.0.2.1\noptions edns0\nsearch lan\n" {
			t.Errorf("%+v: options %v, mounts %v, files %v", tc, got.Host.DNSOptions, got.Host.Mounts, c.extraFiles)
		}
	}
}
