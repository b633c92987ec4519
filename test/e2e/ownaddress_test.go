package e2e

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Published ports and domains reach a server on each address that it may choose. Old engines order a container's
// networks by name, so the names are on both sides of "ingress".
func TestPortsReachTheAddressOfTheHostName(t *testing.T) {
	c := ownCluster(t, "ownaddress", lab.Options{Nodes: 3, Managers: 1, Cluster: true,
		HostEngines: map[string]string{"vm1": "28.5", "vm2": "26.1", "vm3": "20.10"}})
	c.managers, c.workers = []string{"vm1"}, nil
	ingress := c.miniswarm(t, "vm1", "network", "inspect", "ingress", "--format", "{{(index .IPAM.Config 0).Subnet}}")
	services := []struct{ name, bind, networks string }{
		{"own", "$$HOSTNAME", "default"},
		{"internal", "$$HOSTNAME", "closed"},
		{"all", "", "default"},
		{"several", "", "closed, default, early"},
		{"ingress", strings.TrimSpace(ingress), "early"},
	}
	file := "networks: {closed: {internal: true}, early: {name: early}}\nservices:\n"
	for i, s := range services {
		file += fmt.Sprintf(`  %[1]s:
    image: %[2]s:1
    environment: [BIND=%[3]s, "ALSO=$$HOSTNAME:9000"]
    networks: [%[4]s]
    ports: ["%[5]d:8000", "%[5]d:8002/udp"]
    healthcheck: {disable: true}
    deploy: {mode: global, labels: {miniswarm.domain: "%[1]s.test:8000"}, update_config: {monitor: 1ms}}
`, s.name, c.witness, s.bind, s.networks, 8080+i)
	}
	c.miniswarm(t, "vm1", "stack", "deploy", "--detach", "-c", writeFile(t, "compose.yml", file), "shop")
	peer := c.waitRunning(t, "shop_all", 3)[0]
	for i, s := range services {
		all := c.waitRunning(t, "shop_"+s.name, 3)
		c.waitClientsReach(t, all, 8080+i, peer)
		c.waitDomainReaches(t, s.name+".test", all)
		for _, r := range all {
			route := c.inNetworkOf(t, r, "ip", "route", "show", "default")
			if s.networks != "closed" && !strings.Contains(route, "dev eth0") {
				t.Errorf("%s on %s has the route %s", s.name, r.host, route)
			}
		}
	}

	internal := c.replicas(t, "shop_internal")
	for _, r := range internal {
		_, err := c.execIn(t.Context(), peer, "get", "http://"+taskAddr(t, c, r, "ingress")+":9000")
		if err == nil {
			t.Errorf("on %s, an unpublished port is open to the ingress network", r.host)
		}
	}
	c.miniswarm(t, "vm1", "service", "update", "--domain-add", "second.test:9000", "shop_internal")
	c.waitDomainReaches(t, "second.test", internal)

	// The readiness checks of an update accept the address.
	c.miniswarm(t, "vm1", "service", "update", "--force", "--update-parallelism", "0", "shop_own")
	own := c.waitRunning(t, "shop_own", 3)

	// A daemon adopts containers that lack the rules, as after an upgrade or a crash, and restores flushed rules.
	must(t, c.KillDaemon(t.Context(), "vm2"))
	for _, r := range own {
		c.inNetworkOf(t, r, "nft", "flush", "ruleset")
	}
	must(t, c.StartDaemon(t.Context(), "vm2"))
	c.waitClientsReach(t, own, 8080, peer)
}

// waitClientsReach waits until each kind of client reaches all replicas at a published port, over TCP and UDP.
func (c *testCluster) waitClientsReach(t *testing.T, all []replica, port int, peer replica) {
	t.Helper()
	ctx := t.Context()
	reaches := func(client, seenAs string, request func() (response, error)) {
		t.Helper()
		eventually(t, fmt.Sprintf("%s reaches port %d", client, port), stepTimeout, func() error {
			return askAllReplicas(byShortID(all), len(all), request, seenAs)
		})
	}
	for _, h := range c.hosts {
		four, six := c.addr(h.Name, port), netip.AddrPortFrom(h.Addr6, uint16(port)).String()
		for addr, seenAs := range map[string]string{four: c.MachineAddr().String(), six: ""} {
			reaches("TCP to "+addr, seenAs, func() (response, error) { return ask(ctx, addr) })
			reaches("UDP to "+addr, seenAs, func() (response, error) { return askUDP(ctx, addr) })
		}
	}
	for command, scheme := range map[string]string{"get": "http://", "udp": ""} {
		reaches(command+" on a node", "", func() (response, error) {
			return c.runWitness(t, "vm1", command, scheme+"127.0.0.1:"+strconv.Itoa(port))
		})
		reaches(command+" in a container", "", func() (response, error) {
			return parseResponse(c.execIn(ctx, peer, command, scheme+c.addr(peer.host, port)))
		})
	}
}

func (c *testCluster) waitDomainReaches(t *testing.T, name string, all []replica) {
	t.Helper()
	eventually(t, name+" reaches every replica", stepTimeout, func() error {
		roots := x509.NewCertPool()
		if root, err := c.tryMiniswarm(t, "vm1", "domain", "ca"); !roots.AppendCertsFromPEM([]byte(root)) {
			return errors.Join(errors.New("the cluster has no CA"), err)
		}
		return askAllReplicas(byShortID(all), len(all), newDomainClient(t, name, c.addr("vm1", 443), roots, notKept).get, "")
	})
}

// inNetworkOf runs a program of the host in the network namespace of a replica.
func (c *testCluster) inNetworkOf(t *testing.T, r replica, argv ...string) string {
	t.Helper()
	have, err := c.engine(r.host).ContainerInspect(t.Context(), r.id)
	if err != nil {
		t.Fatal(err)
	}
	enter := []string{"nsenter", "--net", "--target", strconv.Itoa(have.State.Pid)}
	out, err := c.Output(t.Context(), r.host, append(enter, argv...)...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}
