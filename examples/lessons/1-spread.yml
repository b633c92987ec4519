title: Four replicas on three nodes
description: >-
  How nodes are ranked, and what decides a tie.

  Scale `web` to 12. Before you open the preview, work out how many of the new replicas each node gets.
nodes: 3
events:
  - {at: 5s, deploy: {services: {web: {image: "web:1", deploy: {replicas: 4}}}}}
  - {at: 20s, scale: {web: 5}}
  - {at: 40s, deploy: {services: {db: {image: "db:1"}}}}
  - {at: 60s, join: {count: 1}}
  - {at: 80s, scale: {web: 6}}
questions:
  - at: 5s
    answer_at: 15s
    ask: >-
      Three equal, empty machines, called nodes, work together as a cluster. You ask it to run four copies of a program:
      the service `web`, with four replicas. Each replica gets a task, an order to run it on one node. The cluster's
      scheduler chooses that node.

      How many tasks do node1, node2 and node3 get?
    choices: ["4, 0, 0", "2, 2, 0", "2, 1, 1"]
    spread: web
    expect: 2, 1, 1
    explanation: >-
      The scheduler ranks the nodes. The one with the fewest tasks of the service comes first, so that the loss of a
      machine costs few replicas. After three tasks all nodes are equal again, and the lowest node id wins; here node1
      has it. Docker Swarm, which miniswarm imitates, decides such a tie by chance. Select a task to see why it is
      on its node.
  - at: 20s
    answer_at: 35s
    ask: >-
      More visitors come, so you scale the service, which changes its number of replicas: `miniswarm service scale
      web=5`.

      Where does the fifth replica go?
    choices: [node1, node2, node3]
    where: web.5
    expect: node2
    explanation: >-
      node1 already has two tasks of `web`. node2 and node3 have one each and nothing else, so the lower id wins.
      Docker Swarm could choose either.
  - at: 40s
    answer_at: 55s
    ask: >-
      You start a second service, `db`, with one replica. No node has a task of `db` yet.

      Where does it go?
    choices: [node1, node2, node3]
    where: db.1
    expect: node3
    explanation: >-
      When nodes have the same number of tasks of the service, the one with the fewest tasks of all services wins. That
      is the ranking: tasks of this service, then all tasks, then the id. How busy a machine is plays no part.
  - at: 60s
    answer_at: 75s
    ask: >-
      Every node has two tasks. Now an empty fourth node joins.

      How many replicas of web move to node4?
    choices: ["0", "1", "2"]
    running: web
    nodes: node4
    expect: "0"
    explanation: >-
      The scheduler only places new tasks. A task never moves: it would have to be stopped and replaced, and the cluster
      does not stop a working replica just to even out the nodes, unless you run `miniswarm rebalance`. Docker Swarm has
      no such command: `docker service update --force` replaces all replicas instead.
  - at: 80s
    answer_at: 95s
    ask: >-
      You scale `web` to six.

      Where does the sixth replica go?
    choices: [node1, node2, node3, node4]
    where: web.6
    expect: node4
    explanation: >-
      node4 has no task of `web`, so it ranks first. A new node fills up only as new tasks are created.
