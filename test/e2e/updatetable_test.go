package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// updateOrders are also the names of the two services of an updateTable.
var updateOrders = []string{swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst}

// updateTable has a service for each update order, on the ports 8080 and 8081. Each has a client inside the cluster,
// one on the manager and one on a worker, which shows its counts on 8090 or 8091.
type updateTable struct{ *testCluster }

// No request fails while services change, through any node or by name. Each request opens a new connection.
func TestChangesFailNoRequest(t *testing.T) {
	c := updateTable{sharedCluster(t)}
	c.miniswarm(t, "vm1", "network", "create", "--driver", "overlay", "n1")
	c.miniswarm(t, "vm1", "network", "create", "--driver", "overlay", "n2")
	c.both(t, "service create -d --name $S --replicas 3 --update-order $S --rollback-order $S --update-monitor 1ms "+
		"--rollback-monitor 1ms --restart-delay 2s --health-interval 1s --env ALSO=:9000 --publish 808$I:9000 "+
		"--network name=n1,alias=old-$S "+c.witness+":h1")
	c.settled(t, "", 3)
	c.both(t, "service create -d --name client-$S --constraint node.hostname==$H --network n1 --network n2 "+
		"--publish 809$I:8000 "+c.witness+":1 load http://$S:8000/")
	for i, s := range updateOrders {
		c.waitRouted(t, c.replicas(t, s), 8080+i, "vm1", "vm2", "vm3")
	}
	update := func(flags string) func(*testing.T) {
		return func(t *testing.T) {
			c.both(t, "service update -d "+flags+" $S")
			c.settled(t, swarm.UpdateStateCompleted, 2)
		}
	}
	for _, row := range []struct {
		name   string
		sample bool
		do     func(*testing.T)
	}{
		{"drain", true, func(t *testing.T) {
			c.miniswarm(t, "vm1", "node", "update", "--availability", "drain", "vm3")
			for _, s := range updateOrders {
				c.waitRunningElsewhere(t, s, 3, "vm3")
			}
			c.miniswarm(t, "vm1", "node", "update", "--availability", "active", "vm3")
		}},
		{"rebalance", true, c.rebalance},
		{"scale up", true, func(t *testing.T) {
			c.both(t, "service scale -d $S=4")
			c.settled(t, "", 4)
		}},
		{"scale down", true, func(t *testing.T) {
			c.both(t, "service scale -d $S=2")
			c.settled(t, "", 2)
		}},
		{"port change", true, update("--env-add ALSO=:9001 --publish-rm 808$I:9000 --publish-add 808$I:9001")},
		{"failed update", true, func(t *testing.T) {
			c.both(t, "service update -d --args nonsense $S")
			for _, s := range updateOrders {
				c.waitUpdateState(t, s, swarm.UpdateStatePaused)
				_, err := c.tryMiniswarm(t, "vm1", "service", "restart", "-d", s)
				expectParts(t, fmt.Sprint(err), "was not restarted", "service rollback "+s)
			}
		}},
		{"rollback", true, func(t *testing.T) {
			c.both(t, "service rollback -d $S")
			c.settled(t, swarm.UpdateStateRollbackCompleted, 2)
		}},
		{"update", false, update("--image " + c.witness + ":h2")},
		{"alias change", false, func(t *testing.T) {
			// The delay holds the update where one replica has each alias.
			c.both(t, "service update -d --update-delay 1h --network-rm n1 --network-add name=n1,alias=new-$S $S")
			for _, s := range updateOrders {
				eventually(t, "the new alias answers", stepTimeout, func() error {
					_, err := c.tryMiniswarm(t, "vm1", "service", "exec", "client-"+s, "/witness", "get", "http://new-"+s+":8000")
					return err
				})
			}
			c.both(t, "service exec client-$S /witness get http://old-$S:8000")
			update("--update-delay 0s")(t)
		}},
		{"network change", false, update("--network-rm n1 --network-add n2")},
		{"sick replica", false, c.sickReplica},
	} {
		if row.sample || os.Getenv("MINISWARM_TEST_ALL") == "1" {
			t.Run(row.name, func(t *testing.T) { c.underLoad(t, row.do) })
		}
	}
}

// both runs a command for both services. $S is the service, $I its number, $H its client's host.
func (c updateTable) both(t *testing.T, line string) {
	t.Helper()
	for i, s := range updateOrders {
		fill := strings.NewReplacer("$S", s, "$I", strconv.Itoa(i), "$H", c.hosts[i].Name)
		c.miniswarm(t, "vm1", strings.Fields(fill.Replace(line))...)
	}
}

// settled waits until both services have n replicas, and their updates the state if one is given.
func (c updateTable) settled(t *testing.T, state swarm.UpdateState, n int) {
	t.Helper()
	for _, s := range updateOrders {
		if state != "" {
			c.waitUpdateState(t, s, state)
		}
		c.waitRunning(t, s, n)
	}
}

// waitUpdateState waits until the update of a service has the state, and returns its message.
func (c *testCluster) waitUpdateState(t *testing.T, service string, state swarm.UpdateState) (message string) {
	t.Helper()
	eventually(t, "the update of "+service+" is "+string(state), stepTimeout, func() error {
		s, _, err := c.swarm("vm1").ServiceInspectWithRaw(t.Context(), service, swarm.ServiceInspectOptions{})
		if err != nil || s.UpdateStatus == nil || s.UpdateStatus.State != state {
			return fmt.Errorf("its status is %+v (%v)", s.UpdateStatus, err)
		}
		message = s.UpdateStatus.Message
		return nil
	})
	return message
}

type clientCounts struct{ Asked, Failed int }

// counts returns the counts of a client inside the cluster, once it has had a response.
func (c updateTable) counts(t *testing.T, i int) (n clientCounts) {
	t.Helper()
	eventually(t, "the client gets answers", stepTimeout, func() error {
		client := http.Client{Timeout: askLimit, Transport: newConnections.Transport}
		resp, err := client.Get("http://" + c.addr("vm1", 8090+i))
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if err := json.NewDecoder(resp.Body).Decode(&n); err != nil || n.Asked == n.Failed {
			return fmt.Errorf("its counts are %+v (%v)", n, err)
		}
		return nil
	})
	return n
}

func (c updateTable) underLoad(t *testing.T, change func(*testing.T)) {
	var probes []*probe
	before := []clientCounts{c.counts(t, 0), c.counts(t, 1)}
	for i := range updateOrders {
		probes = append(probes, startProbe(t, c.addr("vm1", 8080+i), c.addr("vm2", 8080+i), c.addr("vm3", 8080+i)))
	}
	change(t)
	for i, s := range updateOrders {
		probes[i].expectNoFailures(t, s+", published port")
		n := c.counts(t, i)
		t.Logf("%s, by name: %d requests, %d failed", s, n.Asked-before[i].Asked, n.Failed-before[i].Failed)
		if n.Failed != before[i].Failed || n.Asked == before[i].Asked {
			t.Errorf("the client of %s:\n%s", s, c.miniswarm(t, "vm1", "service", "logs", "--raw", "--tail", "8", "client-"+s))
		}
	}
}

// rebalance gives vm3 one replica of each service back.
func (c updateTable) rebalance(t *testing.T) {
	plan, _, found := strings.Cut(c.miniswarm(t, "vm1", "rebalance", "--dry-run"), "2 replicas would move")
	if done := c.miniswarm(t, "vm1", "rebalance"); !found || !strings.HasPrefix(done, plan) {
		t.Errorf("the dry run:\n%s\nthe rebalance:\n%s", plan, done)
	}
	for _, s := range updateOrders {
		if hosts := replicasPerHost(c.waitRunning(t, s, 3)); len(hosts) != 3 {
			t.Errorf("%s runs on %v", s, hosts)
		}
	}
}

// sickReplica makes one replica of each service fail its health check, and waits for its replacement.
func (c updateTable) sickReplica(t *testing.T) {
	var sick []string
	for i := range updateOrders {
		a, err := ask(t.Context(), c.addr("vm1", 8080+i)+"/sick")
		if err != nil {
			t.Fatal(err)
		}
		sick = append(sick, a.Replica)
	}
	for i, s := range updateOrders {
		eventually(t, "the sick replica is replaced", stepTimeout, func() error {
			all, err := c.checkConverged(t.Context(), s, 2)
			if slices.ContainsFunc(all, func(r replica) bool { return strings.HasPrefix(r.id, sick[i]) }) {
				return fmt.Errorf("%s still runs", sick[i])
			}
			return err
		})
	}
}
