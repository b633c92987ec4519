package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Through a virtual IP, a server sees its client's address and can call it back: first on a node of the previous
// release, then after that node's upgrade.
func TestServerSeesItsClientContainer(t *testing.T) {
	const commit = latestRelease
	c := ownCluster(t, "client", lab.Options{Nodes: 2})
	c.downgrade(t, "vm2", releasedBinary(t, commit), commit)
	c.createCluster(t)
	c.typed(t, "network create --driver overlay --ipv6 --subnet fd00:1::/64 plain")
	c.typed(t, "network create --driver overlay --ipv6 --subnet fd00:2::/64 --opt encrypted --internal secret")
	const create = "service create --detach --network plain --network secret "
	c.typed(t, create+"--name server --constraint node.hostname==vm2", c.witness+":1")
	c.typed(t, create+"--name client --mode global", c.witness+":1")
	server, clients := c.waitRunning(t, "server", 1)[0], c.waitRunning(t, "client", 2)
	for _, h := range c.hosts { // as on a machine whose engine does not load br_netfilter
		c.runScript(t, h.Name, "for f in /proc/sys/net/bridge/bridge-nf-call-*; do echo 0 >$f; done")
	}
	get := func(from replica, to string) (response, error) {
		return parseResponse(c.Output(t.Context(), from.host,
			"docker", "exec", from.id, "/witness", "get", "http://"+net.JoinHostPort(to, "8000")))
	}
	check := func(client replica, wantKept bool) {
		for network, prefix := range map[string]string{"plain": "fd00:1::", "secret": "fd00:2::"} {
			six := func(four string) string { return fmt.Sprintf("%s%x", prefix, netip.MustParseAddr(four).As4()[3]) }
			_, vip := c.addresses(t, "server", network)
			own := taskAddr(t, c, client, network)
			for to, from := range map[string]string{vip: own, six(vip): six(own)} {
				eventually(t, "the client on "+client.host+" reaches "+to, stepTimeout, func() error {
					reply, err := get(client, to)
					if err != nil {
						return err
					}
					if kept := reply.from() == from; kept != wantKept {
						return fmt.Errorf("the server saw %s as %s", from, reply.from())
					}
					_, err = get(server, from)
					return err
				})
			}
		}
	}
	for _, client := range clients {
		check(client, true)
	}
	c.allowSilence(t)
	c.upgrade(t, "vm2", commit)
	c.waitAllReady(t)
	for _, client := range clients {
		check(client, true)
	}
}
