package ingress

import (
	"fmt"
	"net"
	"testing"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

func TestClientsOnLocalBridgesReachReplicasThroughVXLAN(t *testing.T) {
	c := newCluster(t, options{hosts: 2, bridgeFilter: true})
	c.replicas(ingressID, 2)
	h := c.hosts[0]
	h.run("iptables", "-w", "-t", "nat", "-A", "POSTROUTING", "-s", "172.17.0.0/23", "-j", "MASQUERADE")
	for i, b := range []struct{ name, seen string }{
		{"named", "10.0.0.2"}, {"br-0123456789ab", h.underlay.String()}, {"br-lan", "172.17.2.2"},
	} {
		h.clientOnBridge(t, b.name, i).countResponses("tcp", h.at(80), b.seen, 1)
	}
}

func TestConnectionsOfPlainContainersSurviveTheChangeToADirectRoute(t *testing.T) {
	c := newCluster(t, options{hosts: 2, bridgeFilter: true, run: true})
	c.lan.run("nft", "add table bridge lan; add chain bridge lan f { type filter hook forward priority 0; }; "+
		"add rule bridge lan f ip daddr 10.0.0.0/24 drop") // no probe arrives
	replicas, h := c.replicas(ingressID, 2), c.hosts[0]
	if way := h.way(replicas[0]); way != plan.VXLANName(ingressID) {
		t.Fatalf("the route begins with %s", way)
	}
	h.run("iptables", "-w", "-t", "nat", "-A", "POSTROUTING", "-s", "172.17.0.0/23", "-j", "MASQUERADE")
	conns := map[string]net.Conn{}
	for i, bridge := range []string{"docker0", "br-0123456789ab"} {
		conn, err := h.clientOnBridge(t, bridge, i).dial("tcp", h.at(80))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conns[bridge] = conn
	}
	c.lan.run("nft", "delete table bridge lan")
	c.awaitDirect(replicas)
	for bridge, conn := range conns {
		if _, _, err := ask(conn); err != nil {
			t.Errorf("on %s: %v", bridge, err)
		}
	}
}

// clientOnBridge returns a client with the address 172.17.i.2, on a new bridge of the host.
func (h *host) clientOnBridge(t *testing.T, name string, i int) *space {
	client := newSpace(t, name)
	cable(h.space, fmt.Sprint("port", i), client, "eth0")
	h.run("sh", "-ec", "ip link add $0 up type bridge; ip addr add 172.17.$1.1/24 dev $0; ip link set port$1 master $0",
		name, fmt.Sprint(i))
	client.run("sh", "-ec", "ip addr add 172.17.$0.2/24 dev eth0; ip route add default via 172.17.$0.1", fmt.Sprint(i))
	return client
}
