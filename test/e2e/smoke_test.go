package e2e

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// A user deploys the prime example, and its four replicas run on three nodes. Every node responds. The user scales to
// twelve replicas, and the first four keep running.
func TestSmoke(t *testing.T) {
	c := sharedCluster(t)
	c = c.withEnv("IMAGE=" + c.prime + ":1")
	const service = "fastapi_fastapi-app"

	nodes := c.miniswarm(t, "vm1", "node", "ls")
	if !regexp.MustCompile(`(?m)^\w{25} \*\s+vm1\s+Ready\s+Active\s+Leader\s+\S+`).MatchString(nodes) {
		t.Errorf("node ls does not show vm1 as this node and leader:\n%s", nodes)
	}
	for _, w := range c.workers {
		if !regexp.MustCompile(`(?m)^\w{25}\s+` + w + `\s+Ready\s+Active\s+\S+`).MatchString(nodes) {
			t.Errorf("node ls does not show %s as a worker:\n%s", w, nodes)
		}
	}

	out := c.miniswarm(t, "vm1", "stack", "deploy", "-c", "../../examples/prime/compose.yml", "fastapi")
	for _, line := range []string{"Creating network fastapi_default", "Creating service " + service} {
		if !strings.Contains(out, line) {
			t.Errorf("stack deploy did not print %q:\n%s", line, out)
		}
	}
	old := c.waitRunning(t, service, 4)
	if got := slices.Sorted(maps.Values(replicasPerHost(old))); !slices.Equal(got, []int{1, 1, 2}) {
		t.Errorf("four replicas are spread as %v", replicasPerHost(old))
	}
	for _, r := range old {
		if !regexp.MustCompile(`^` + service + `\.[1-4]\.` + r.task + `$`).MatchString(r.name) {
			t.Errorf("the container's name is %s", r.name)
		}
	}
	ls := c.miniswarm(t, "vm1", "service", "ls")
	if !regexp.MustCompile(service + `\s+replicated\s+4/4\s+\S+/prime:1\s+\*:80->8000/tcp`).MatchString(ls) {
		t.Errorf("service ls:\n%s", ls)
	}
	if ps := c.docker(t, old[0].host, "ps", "-a"); !strings.Contains(ps, old[0].name) {
		t.Errorf("docker ps -a on %s:\n%s", old[0].host, ps)
	}
	for _, host := range slices.Concat(c.managers, c.workers) {
		eventually(t, "the port answers on "+host, stepTimeout, func() error {
			_, err := primeReplica(t.Context(), c.addr(host, 80))
			return err
		})
	}
	c.expectAllReplicasRespond(t, service, 80, 4)

	// Scaling up adds containers and never replaces any (I6).
	compose := strings.Replace(readFile(t, "../../examples/prime/compose.yml"), "replicas: 4", "replicas: 12", 1)
	start := time.Now()
	out = c.miniswarm(t, "vm1", "stack", "deploy", "-c", writeFile(t, "compose.yml", compose), "fastapi")
	if !strings.Contains(out, "Updating service "+service+" (id: ") {
		t.Errorf("the second stack deploy printed:\n%s", out)
	}
	now := c.waitRunning(t, service, 12)
	t.Logf("4 -> 12: %.1f s", time.Since(start).Seconds())
	if got := replicasPerHost(now); got["vm1"] != 4 || got["vm2"] != 4 || got["vm3"] != 4 {
		t.Errorf("twelve replicas are spread as %v", got)
	}
	expectSameContainers(t, old, now)
	c.expectAllReplicasRespond(t, service, 80, 12)

	// Scaling down removes containers and leaves the others running.
	c.miniswarm(t, "vm1", "service", "scale", service+"=5")
	fewer := c.waitRunning(t, service, 5)
	expectSameContainers(t, fewer, now)

	out = c.miniswarm(t, "vm1", "stack", "rm", "fastapi")
	for _, line := range []string{"Removing service " + service, "Removing network fastapi_default"} {
		if !strings.Contains(out, line) {
			t.Errorf("stack rm did not print %q:\n%s", line, out)
		}
	}
	eventually(t, "nothing of the stack is left", stepTimeout, func() error { return c.removeServices(t.Context()) })
}

// expectAllReplicasRespond sends requests to the published port of every node until every replica has responded there.
func (c *testCluster) expectAllReplicasRespond(t *testing.T, service string, port, n int) {
	t.Helper()
	for _, host := range append(slices.Clone(c.managers), c.workers...) {
		seen := map[string]int{}
		eventually(t, fmt.Sprintf("%d replicas of %s answer on %s", n, service, host), stepTimeout, func() error {
			for range n {
				who, err := primeReplica(t.Context(), c.addr(host, port))
				if err != nil {
					t.Errorf("%s: %v", host, err)
				}
				seen[who]++
			}
			if len(seen) != n {
				return fmt.Errorf("answered: %v", seen)
			}
			return nil
		})
	}
}

// A published port responds over TCP and UDP, from outside, from the node itself and from a container on it. The
// replica sees the client's address.
func TestPublishedPorts(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--replicas", "3", "--publish", "8080:8000",
		"--publish", "8081:8001", "--publish", "8082:8002/udp", c.witness+":1")
	all := c.waitRunning(t, "w", 3)
	who := map[string]string{} // container host name to replica's host
	for _, r := range all {
		who[r.id[:12]] = r.host
	}
	machine := c.MachineAddr().String()
	nodes := []string{"vm1", "vm2", "vm3"}

	for _, entry := range nodes {
		t.Run("through "+entry, func(t *testing.T) {
			eventually(t, "every replica answers over TCP and sees the client", stepTimeout, func() error {
				return askAllReplicas(who, 9, func() (response, error) {
					return ask(t.Context(), c.addr(entry, 8080))
				}, machine)
			})
			eventually(t, "every replica answers over UDP and sees the client", stepTimeout, func() error {
				return askAllReplicas(who, 9, func() (response, error) {
					return askUDP(t.Context(), c.addr(entry, 8082))
				}, machine)
			})
			for from, get := range map[string][]string{
				"the node by its address":        {"get", "http://" + c.addr(entry, 8080)},
				"the node by 127.0.0.1":          {"get", "http://127.0.0.1:8080"},
				"the node by localhost":          {"get", "http://localhost:8080"},
				"the node over UDP":              {"udp", c.addr(entry, 8082)},
				"the node by 127.0.0.1 over UDP": {"udp", "127.0.0.1:8082"},
			} {
				eventually(t, "every replica answers "+from, stepTimeout, func() error {
					return askAllReplicas(who, 6, func() (response, error) {
						return c.runWitness(t, entry, get...)
					}, "")
				})
			}
			eventually(t, "every replica answers a container on the node", stepTimeout, func() error {
				return askAllReplicas(who, 6, func() (response, error) {
					out, err := c.Output(t.Context(), entry, "docker", "run", "--rm", c.witness+":1", "get",
						"http://"+c.addr(entry, 8080))
					return parseResponse(out, err)
				}, "")
			})
			// If another node sends the request, the replica sees that node as the client. A replica on that node
			// itself sees the entry node instead. The entry node must stay in between, because a direct response would
			// reach the client from an address that it does not expect.
			other := nodes[(slices.Index(nodes, entry)+1)%3]
			eventually(t, "every replica answers another node and sees it", stepTimeout, func() error {
				return askAllReplicas(who, 6, func() (response, error) {
					a, err := c.runWitness(t, other, "get", "http://"+c.addr(entry, 8080))
					want := hostOf(c.addr(other, 0))
					if who[a.Replica] == other {
						want = hostOf(c.addr(entry, 0))
						if encryptShared {
							want = "192.0.0.8"
						}
					}
					if err == nil && a.from() != want {
						err = fmt.Errorf("request from %s to %s: the replica on %s saw %s", other, entry,
							who[a.Replica],
							a.Client)
					}
					return a, err
				}, "")
			})
		})
	}

	t.Run("ports change with the service", func(t *testing.T) {
		c.miniswarm(t, "vm1", "service", "update", "--publish-rm", "8080:8000", "--publish-add", "8090:8000", "w")
		eventually(t, "the new port answers on every node and the old one on none", stepTimeout, func() error {
			for _, n := range nodes {
				if _, err := ask(t.Context(), c.addr(n, 8090)); err != nil {
					return err
				}
				if _, err := ask(t.Context(), c.addr(n, 8080)); err == nil {
					return fmt.Errorf("%s still answers on port 8080", n)
				}
			}
			return nil
		})
	})
}

// A host-mode port responds where the replica is, and only there.
func TestHostPort(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "h", "--replicas", "2",
		"--publish", "published=8085,target=8000,mode=host", c.witness+":1")
	all := c.waitRunning(t, "h", 2)
	for _, r := range all { // with a host-mode port, a task is Running before it listens
		eventually(t, "the replica on "+r.host+" listens", stepTimeout, func() error {
			_, err := ask(t.Context(), c.addr(r.host, 8085))
			return err
		})
	}
	for _, n := range []string{"vm1", "vm2", "vm3"} {
		a, err := ask(t.Context(), c.addr(n, 8085))
		at := slices.IndexFunc(all, func(r replica) bool { return r.host == n })
		switch {
		case at < 0 && err == nil:
			t.Errorf("%s answers though it has no replica", n)
		case at >= 0 && err != nil:
			t.Errorf("%s has a replica but does not answer: %v", n, err)
		case at >= 0 && a.Replica != all[at].id[:12]:
			t.Errorf("%s: %s answered, not its own replica", n, a.Replica)
		case at >= 0 && a.from() != c.MachineAddr().String():
			t.Errorf("%s: the replica saw %s, not the client", n, a.from())
		}
	}
	// A third replica fits and a fourth does not, because each node has the port once.
	c.miniswarm(t, "vm1", "service", "scale", "--detach", "h=4")
	eventually(t, "three replicas run, and the fourth reports why it does not", stepTimeout, func() error {
		tasks, err := c.tasks(t.Context(), "h")
		if err != nil {
			return err
		}
		runs, says := 0, ""
		for _, task := range tasks {
			if task.Status.State == swarm.TaskStateRunning {
				runs++
			} else {
				says = task.Status.Err
			}
		}
		if runs != 3 || !strings.Contains(says, "host-mode port already in use on 3 nodes") {
			return fmt.Errorf("%d replicas run, the fourth reports %q", runs, says)
		}
		return nil
	})
}
