package walkthrough

import (
	"cmp"

	"github.com/miniswarm/miniswarm/internal/study/scenario"
)

var requestLesson = Lesson{
	ID:       "request",
	Title:    "A request finds a replica",
	Summary:  "Why every node answers on port 80, and what stops when a node dies.",
	Exercise: "Let the only manager fail again, and try to scale `prime`.",
	Run:      followRequest,
}

const requestCluster = `
nodes: [{role: manager}, {count: 3, role: worker}]
stack:
  services:
    prime:
      image: "prime:1"
      ports: ["80:8000"]
      deploy: {replicas: 2, placement: {constraints: [node.role==worker]}}
`

func followRequest() ([]Step, error) {
	s, err := newScript(requestCluster)
	if err != nil {
		return nil, err
	}
	var routes mesh
	add := func(step Step) {
		s.wait(settleTime)
		f := s.world.Frame()
		if s.err = cmp.Or(s.err, routes.plan(f)); s.err != nil {
			return
		}
		step.Notes, step.Entries = routes.tables(), routes.entries()
		if step.Entry == Balancer {
			step.Entries = append(step.Entries, balanced(step.Entries))
		}
		s.add(f, step)
	}

	s.stage = "Any node"
	add(Step{
		Title: "Every node has the port", Entry: "node2", Source: "ingress/plan/publishedports.go",
		Text: "node1 is the only manager. The others, the workers, run two replicas of `prime`, which publishes " +
			"port 80. On every node, Linux has a table that leads from that port to all replicas: the routing mesh. " +
			"The entry node, to which a client connects, gives each connection to the next replica in its table.",
	})
	add(Step{
		Title: "A node without a replica answers too", Entry: "node4", Source: "ingress/nft/rules.go",
		Text: "Nothing of `prime` runs on node4, but it has the same table. Linux changes the packet's " +
			"destination to the replica's address, and wraps it in a packet for that replica's node: a VXLAN tunnel. " +
			"The request need not pass the manager, which forwards like any other node.",
	})
	add(Step{
		Title: "The reply takes the same way back", Entry: "node4", Source: "ingress/plan/build.go",
		Text: "The client accepts a reply only from the address to which it connected. So the replica's node marks " +
			"each connection with its entry node, and routes the reply through it. The replica sees the client's address.",
		Swarm: "The entry node replaces the client's address with its own, so the replica does not see the client's.",
	})

	s.stage = "Dead manager"
	s.do(scenario.Event{Fail: []string{"node1"}})
	add(Step{
		Title: "The only manager dies, and requests go on", Entry: "node4", Source: "ingress/mesh.go",
		Text: "The workers keep their containers and their tables, so port 80 still answers on each of them. " +
			"Decisions stop: without a manager, you cannot scale, update or deploy a service. Nor does anybody mark a " +
			"silent node as down, so the map keeps showing what the manager knew last.",
	})
	s.do(scenario.Event{Fail: []string{"node3"}})
	add(Step{
		Title: "Without a manager, nothing is repaired", Entry: "node4", Source: "ingress/deadpeers.go",
		Text: "Now node3 dies too. The workers ping each other, and take its replica out of their tables. But nobody " +
			"replaces `prime.2`, though the manager's last count still says 2/2. If only a container crashed, it " +
			"would not be restarted, and other nodes would keep sending to it. Three managers survive the loss of one.",
		Swarm: "Nothing is replaced either, but the nodes also tell each other of a crashed container.",
	})

	s.stage = "Dead entry node"
	s.do(scenario.Event{Recover: []string{"node1"}})
	add(Step{
		Title: "A dead entry node answers nobody", Entry: "node3", Source: "ingress/plan/doc.go",
		Text: "The manager is back, and has replaced `prime.2` on node4. The service is whole, but a client that knows " +
			"only node3's address gets no reply. No other node takes over that address.",
	})
	add(Step{
		Title: "An external load balancer cures that", Entry: Balancer, Source: "ingress/lb/health.go",
		Text: "Give clients the address of a load balancer outside the cluster: your provider's, HAProxy or " +
			"`miniswarm lb`. It checks port 80 on every node, and uses only those that answer. It need not know " +
			"where the replicas run.",
	})
	return s.steps, s.err
}
