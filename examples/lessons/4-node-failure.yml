title: A node dies
description: >-
  How a failure is noticed and repaired, and what is left uneven.

  Bring both nodes back. Then preview a drain and a failure of the same worker. Which repair is quicker, and why?
nodes:
  - {count: 1, role: manager}
  - {count: 2, role: worker}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 6, resources: {reservations: {memory: 2G}}}}
    monitor: {image: "monitor:1", deploy: {mode: global}}
events:
  - {at: 10s, fail: node3}
  - {at: 40s, recover: node3}
  - {at: 60s, fail: [node2, node3]}
questions:
  - at: 10s
    answer_at: 12s
    ask: >-
      Each node runs two replicas of `web` and one task of the global service `monitor`. node3 loses power.

      How many replicas of web run on node1 two seconds later?
    choices: ["2", "3", "4"]
    running: web
    nodes: node1
    expect: "2"
    explanation: >-
      A dead machine cannot report its death. The leader only notices that heartbeats are missing, and waits three
      seconds in case the network is slow. Until then, the tasks of the unreachable node count as running. Docker Swarm
      waits about 15 seconds, and 5 more before it starts replacements.
  - at: 12500ms
    answer_at: 35s
    ask: >-
      The three seconds are nearly over. node3 had two tasks of `web` and one of `monitor`.

      How many tasks of monitor run after the repair?
    choices: ["2", "3"]
    running: monitor
    expect: "2"
    explanation: >-
      A global service has one task on each node, so the lost one is not replaced. `web` wants six replicas anywhere:
      it gets two new tasks with the numbers of the lost ones, and they are placed like any others.
  - at: 40s
    answer_at: 55s
    ask: >-
      The power returns, and node3 starts again.

      How many replicas of web does node3 run then?
    choices: ["0", "1", "2"]
    running: web
    nodes: node3
    expect: "0"
    explanation: >-
      `web` has its six replicas, so there is nothing to repair. Only `monitor` returns. A machine that keeps failing
      therefore does not disturb the service each time, but the cluster stays uneven until `miniswarm rebalance`. Had
      node3 only lost its network, each replica whose replacement was not ready yet would have stayed. Docker Swarm
      stops those replicas, and has no `rebalance`.
  - at: 60s
    answer_at: 110s
    ask: >-
      Now node2 and node3 fail together. Each replica of `web` reserves 2 GiB.

      How many replicas of web run in the end?
    choices: ["3", "4", "6"]
    running: web
    expect: "4"
    explanation: >-
      A leader that hears nobody suspects its own network, so this time it waits 30 seconds. Docker Swarm waits its
      usual 15. Replacements must pass the same filters as all tasks, and the 8 GiB of node1 hold four replicas. A
      cluster can only repair itself as far as the remaining nodes have room.
