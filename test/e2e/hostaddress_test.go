package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// A stack that was open on all addresses is deployed again with host addresses, and then changed by both commands.
func TestHostAddresses(t *testing.T) {
	c := sharedCluster(t)
	ctx := t.Context()
	deploy := func(ports string) {
		c.miniswarm(t, "vm1", "stack", "deploy", "--detach", "-c", writeFile(t, "compose.yml", fmt.Sprintf(`
services:
  db: {image: %q, ports: [%s], deploy: {placement: {constraints: [node.hostname==vm2]}}}
  web: {image: %[1]q, ports: ["8090:8000"], deploy: {placement: {constraints: [node.hostname==vm2]}}}
`, c.witness+":1", ports)), "shop")
	}
	opens := func(host string, args ...string) {
		t.Helper()
		eventually(t, fmt.Sprint(host, " reaches ", args), stepTimeout, func() error {
			_, err := c.runWitness(t, host, args...)
			return err
		})
	}
	closed := func(host string, addrs ...string) {
		t.Helper()
		for _, to := range addrs {
			if _, err := c.runWitness(t, host, "get", "http://"+to); err == nil {
				t.Errorf("%s has reached %s", host, to)
			}
		}
	}
	deploy(`"8080:8000"`)
	opens("vm3", "get", "http://"+c.addr("vm1", 8080))

	deploy(`"127.0.0.1:8080:8000", "[::1]:8080:8000", "127.0.0.1:8082:8002/udp", "` + c.addr("vm3", 8081) + `:8000", ` +
		`{host_ip: 127.0.0.1, published: 8083, target: 8000, mode: host}`)
	opens("vm2", "get", "http://127.0.0.1:8083")
	for _, h := range []string{"vm1", "vm2", "vm3"} {
		opens(h, "get", "http://127.0.0.1:8080")
		opens(h, "get", "http://[::1]:8080")
		opens(h, "udp", "127.0.0.1:8082")
		closed("vm4", c.addr(h, 8080), c.addr6(h, 8080), c.addr(h, 8083))
	}
	opens("vm4", "get", "http://"+c.addr("vm3", 8081))
	closed("vm4", c.addr("vm2", 8081))

	db, web := c.waitRunning(t, "shop_db", 1)[0], c.waitRunning(t, "shop_web", 1)[0]
	if _, err := c.execIn(ctx, web, "get", "http://"+taskAddr(t, c, db, "shop_default")+":8000"); err != nil {
		t.Errorf("the stack's own network: %v", err)
	}

	c.waitUpdateState(t, "shop_db", swarm.UpdateStateCompleted)
	c.docker(t, "vm1", "service", "update", "--detach", "--publish-add", "8084:8003", "shop_db")
	c.miniswarm(t, "vm1", "service", "update", "--detach", "--publish-rm", "8002/udp",
		"--publish-add", "127.0.0.2:8085:8000", "shop_db")
	opens("vm3", "get", "http://127.0.0.2:8085")
	closed("vm4", c.addr("vm3", 8080), c.addr("vm3", 8085))
	list := c.miniswarm(t, "vm1", "service", "ls")
	if !strings.Contains(list, "127.0.0.1:8080->8000/tcp") || !strings.Contains(list, "[::1]:8080->8000/tcp") ||
		strings.Contains(list, "udp") {
		t.Errorf("service ls:\n%s", list)
	}
	findings, _ := c.tryMiniswarm(t, "vm3", "doctor", "--all") // other checks may warn
	if !strings.Contains(findings, "127.0.0.2:8085/tcp") {
		t.Errorf("doctor:\n%s", findings)
	}
	_, err := c.tryDocker(t, "vm1", "service", "update", "--detach", "--publish-add", "8080:8003", "shop_db")
	if err == nil {
		t.Error("the port was also published on all addresses")
	}

	// Release 1 and this file have the port on all addresses, but the flags have bound it.
	c.miniswarm(t, "vm1", "service", "update", "--detach", "--publish-rm", "8000",
		"--publish-add", "127.0.0.1:8090:8000", "shop_web")
	staysBound := func() {
		t.Helper()
		eventually(t, "the port is bound", stepTimeout, func() error {
			return contains(c.miniswarm(t, "vm1", "service", "ls"), "127.0.0.1:8090->8000/tcp")
		})
		opens("vm1", "get", "http://127.0.0.1:8090")
		opens("vm1", "get", "http://127.0.0.1:8080")
		closed("vm4", c.addr("vm1", 8080), c.addr("vm1", 8090))
	}
	c.waitUpdateState(t, "shop_web", swarm.UpdateStateCompleted)
	c.miniswarm(t, "vm1", "service", "rollback", "--detach", "shop_web")
	staysBound()
	c.miniswarm(t, "vm1", "stack", "rollback", "--detach", "shop", "1")
	staysBound()
	deploy(`"127.0.0.1:8080:8000"`)
	staysBound()
	deploy(`"8080:8000"`) // the file had the address
	opens("vm4", "get", "http://"+c.addr("vm1", 8080))
	closed("vm4", c.addr("vm1", 8090))
}
