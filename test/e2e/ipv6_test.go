package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// addr6 returns a port at the IPv6 address of a host.
func (c *testCluster) addr6(host string, port int) string {
	h, _ := c.Host(host)
	return netip.AddrPortFrom(h.Addr6, uint16(port)).String()
}

// A service on a network with IPv6 publishes ports. Its replicas listen on both families, except on port 8003.
func TestIPv6(t *testing.T) {
	c := sharedCluster(t)
	ctx := t.Context()
	c.miniswarm(t, "vm1", "network", "create", "--ipv6", "--subnet", "fd00:6::/64", "six")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "web", "--mode", "global", "--network", "six",
		"--env", "ONLY4=:8003", "-p", "8080:8000", "-p", "8082:8002/udp", "-p", "8083:8003", c.witness+":1")
	web := c.waitRunning(t, "web", 3)
	reachesAll := func(t *testing.T, what, client string, ask func() (response, error)) {
		t.Helper()
		eventually(t, what+" reaches every replica", stepTimeout, func() error {
			return askAllReplicas(byShortID(web), 3, ask, client)
		})
	}
	six := func(four string) string { return fmt.Sprintf("fd00:6::%x", netip.MustParseAddr(four).As4()[3]) }
	tasks, vip := c.addresses(t, "web", "six")
	finds := func(t *testing.T, r replica, name string, four ...string) {
		t.Helper()
		var want []string
		for _, a := range four {
			want = append(want, a, six(a))
		}
		slices.Sort(want)
		eventually(t, r.name+" resolves "+name, stepTimeout, func() error {
			if got, err := c.lookup(ctx, r, name); !slices.Equal(got, want) {
				return fmt.Errorf("%s is %v, want %v (%v)", name, got, want, err)
			}
			return nil
		})
	}

	t.Run("published ports", func(t *testing.T) {
		client := c.MachineAddr6().String()
		for _, h := range []string{"vm1", "vm2", "vm3"} {
			reachesAll(t, "TCP to "+h, client, func() (response, error) { return ask(ctx, c.addr6(h, 8080)) })
			reachesAll(t, "UDP to "+h, client, func() (response, error) { return askUDP(ctx, c.addr6(h, 8082)) })
			reachesAll(t, "the proxy of "+h, "", func() (response, error) { return ask(ctx, c.addr6(h, 8083)) })
		}
		for _, to := range []string{"[::1]:8080", "localhost:8083", c.addr6("vm1", 8080), c.addr6("vm2", 8080)} {
			reachesAll(t, "vm1 at "+to, "", func() (response, error) { return c.runWitness(t, "vm1", "get", "http://"+to) })
		}
	})
	t.Run("names", func(t *testing.T) {
		finds(t, web[0], "web", vip)
		finds(t, web[0], "tasks.web", tasks...)
		if out, err := c.execIn(ctx, web[0], "names", six(vip)); strings.TrimSpace(out) != "web.six." {
			t.Errorf("the name of %s is %q: %v", six(vip), out, err)
		}
	})
	t.Run("containers as clients", func(t *testing.T) {
		for _, args := range [][]string{
			{"get", "http://[" + six(vip) + "]:8000"},
			{"udp", "[" + six(vip) + "]:8002"},
			{"get", "http://" + c.addr6(web[0].host, 8080)},
			{"get", "http://" + c.addr6(web[1].host, 8080)},
		} {
			reachesAll(t, args[1], "", func() (response, error) { return parseResponse(c.execIn(ctx, web[0], args...)) })
		}
	})
	t.Run("attached container", func(t *testing.T) {
		a, err := parseResponse(c.tryDocker(t, "vm2", "run", "--rm", "--network", "six", "--ip6", "fd00:6::c8",
			c.witness+":1", "get", "http://["+six(taskAddr(t, c, web[0], "six"))+"]:8000"))
		if err != nil || a.from() != "fd00:6::c8" {
			t.Errorf("the replica saw %q: %v", a.Client, err)
		}
	})
	t.Run("inspect", func(t *testing.T) {
		ids := strings.Fields(c.docker(t, "vm1", "service", "ps", "-q", "web"))
		for want, args := range map[string][]string{
			"fd00:6::":    {"network", "inspect", "six"},
			six(vip):      {"service", "inspect", "web"},
			six(tasks[0]): append([]string{"inspect", "--type", "task"}, ids...),
		} {
			if out := c.docker(t, "vm1", args...); !strings.Contains(out, want+"/64") {
				t.Errorf("%v lacks %s:\n%s", args, want, out)
			}
		}
	})
}
