package e2e

import (
	"fmt"
	"maps"
	"net"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/study/walkthrough"
)

// observerScript counts the data of requests and replies that passes a host. Health checks send no data.
const observerScript = `nft -f - <<'END'
table ip observer {
	counter requests {}
	counter replies {}
	chain prerouting {
		type filter hook prerouting priority -450
		tcp flags & psh != 0 tcp dport { 80, 8000 } counter name requests
		tcp flags & psh != 0 tcp sport { 80, 8000 } counter name replies
	}
}
END`

var (
	sawRequests = regexp.MustCompile(`counter requests \{\s+packets [1-9]`)
	sawReplies  = regexp.MustCompile(`counter replies \{\s+packets [1-9]`)
)

// The lesson "A request finds a replica" is played on real hosts. At each step, the requests to each address must take
// all the ways that the lesson draws, and no other.
func TestLessonDrawsTheWaysOfRealRequests(t *testing.T) {
	steps, err := walkthrough.All[1].Run()
	must(t, err)
	c := ownCluster(t, "ways", lab.Options{Nodes: 4})
	c.createCluster(t)
	c.typed(t, "service create --detach --name web --replicas 2 -p 80:8000 --constraint node.role==worker", c.witness+":1")
	first := c.waitRunning(t, "web", 2)
	// Real node ids are random, and decide which worker gets no replica.
	o := observedHosts{c, map[string]string{"node1": c.managers[0], "node2": first[0].host, "node3": first[1].host}}
	for _, worker := range c.workers {
		if len(replicasOn(first, worker)) == 0 {
			o.running["node4"] = worker
		}
	}
	hosts, addrs := maps.Clone(o.running), map[string]string{}
	for node, host := range hosts {
		addrs[node] = c.addr(host, 80)
		c.runScript(t, host, observerScript)
	}
	addrs[walkthrough.Balancer] = c.startBalancer(t, slices.Collect(maps.Values(addrs)))

	for _, step := range steps {
		for n := range step.Frame.Snapshot.Nodes() {
			node := n.Description.Hostname
			switch isOff := o.running[node] == ""; {
			case step.Frame.Silent[n.ID] && !isOff:
				must(t, c.Fail(t.Context(), hosts[node]))
				delete(o.running, node)
			case !step.Frame.Silent[n.ID] && isOff:
				must(t, c.Start(t.Context(), hosts[node]))
				c.runScript(t, hosts[node], observerScript)
				o.running[node] = hosts[node]
			}
		}
		for _, entry := range step.Entries {
			eventually(t, step.Title+", through "+entry.Name, stepTimeout, func() error {
				return o.compare(t, addrs[entry.Name], entry.Ways)
			})
		}
	}
}

// observedHosts are the hosts that have power, by their names in the lesson.
type observedHosts struct {
	c       *testCluster
	running map[string]string
}

// compare sends requests to an address until they have taken all the ways. The load balancer chooses by chance.
func (o observedHosts) compare(t *testing.T, addr string, ways []walkthrough.Way) error {
	drawn := map[string]bool{}
	for _, way := range ways {
		if way.Task == "" {
			drawn[noReply] = true
		} else {
			drawn[describeWay(way.There, way.Back, way.There[len(way.There)-1])] = true
		}
	}
	unseen := maps.Clone(drawn)
	for range 10 * len(ways) {
		way := o.send(t, addr)
		if !drawn[way] {
			return fmt.Errorf("a request had %s; the lesson draws %q", way, slices.Sorted(maps.Keys(drawn)))
		}
		if delete(unseen, way); len(unseen) == 0 {
			return nil
		}
	}
	return fmt.Errorf("no request had %q", slices.Sorted(maps.Keys(unseen)))
}

const noReply = "no reply"

func describeWay(there, back []string, replicaNode string) string {
	return fmt.Sprintf("the way %s to a replica on %s, and %s back",
		slices.Sorted(slices.Values(there)), replicaNode, slices.Sorted(slices.Values(back)))
}

// send makes one request, and describes its way.
func (o observedHosts) send(t *testing.T, addr string) string {
	o.takeObservations(t, "")
	reply, err := askWithin(t.Context(), addr, 2*time.Second)
	if err != nil {
		return noReply
	}
	return describeWay(o.takeObservations(t, reply.Replica))
}

// takeObservations returns the nodes that requests and replies have passed since the last call, and the node of a
// container.
func (o observedHosts) takeObservations(t *testing.T, container string) (there, back []string, containerNode string) {
	for node, host := range o.running {
		counters := o.c.runOn(t, host, "nft", "reset", "counters", "table", "ip", "observer")
		if sawRequests.MatchString(counters) {
			there = append(there, node)
		}
		if sawReplies.MatchString(counters) {
			back = append(back, node)
		}
		if container == "" {
			continue
		}
		containers, err := o.c.taskContainers(t.Context(), host, false)
		must(t, err)
		for _, other := range containers {
			if strings.HasPrefix(other.ID, container) {
				containerNode = node
			}
		}
	}
	return there, back, containerNode
}

// startBalancer runs "miniswarm lb" on the machine, and returns its address.
func (c *testCluster) startBalancer(t *testing.T, nodes []string) string {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	addr := free.Addr().String()
	must(t, free.Close())
	cmd := exec.CommandContext(t.Context(), c.binary, "lb", "--listen", addr, "--to", strings.Join(nodes, ","))
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed the command
	return addr
}
