title: New machines, unevenly filled
description: >-
  How Swarm divides several tasks at once, and the strategy `even`.

  Add four nodes and scale `api` to 40. Compare the previews with the strategies `even` and `spread`.
nodes: 3
events:
  - {at: 0s, deploy: {services: {web: {image: "web:1", deploy: {replicas: 12}}}}}
  - {at: 0s, deploy: {services: {api: {image: "api:1", deploy: {replicas: 12}}}}}
  - {at: 10s, join: {count: 4}}
  - {at: 20s, scale: {web: 20}}
  - {at: 40s, scale: {web: 21}}
  - {at: 60s, strategy: even, scale: {api: 20}}
questions:
  - at: 20s
    answer_at: 35s
    ask: >-
      `web` and `api` each have four replicas on each of three nodes. Four empty nodes have joined, and you scale `web`
      from 12 to 20.

      How many tasks of web does each of the seven nodes have then?
    choices: ["4, 4, 4, 2, 2, 2, 2", "4, 4, 4, 1, 1, 1, 5", "4, 4, 4, 5, 1, 1, 1"]
    spread: web
    expect: 4, 4, 4, 1, 1, 1, 5
    explanation: >-
      Swarm ranks the nodes once for all eight tasks: node4 to node7, and then the old ones. It stays with a node until
      the next in that order is better, and does not look back. node4 gets one task, and now node5 is better; so it goes
      on to node7. But after node7 comes node1 with four, so node7 keeps getting tasks. The details of `web.20` rank the
      nodes again, so its node has only rank 4 there. In Docker Swarm, chance decides which new node gets the five.
  - at: 40s
    answer_at: 55s
    ask: >-
      You add one more replica of `web`.

      Where does it go?
    choices: [node1, node4, node7]
    where: web.21
    expect: node4
    explanation: >-
      A single task always goes to the node that ranks first. So scaling in steps of one would have been even. The five
      on node7 stay there until you run `miniswarm rebalance`, and its loss would cost five replicas instead of two.
      Docker Swarm picks any of node4 to node6, and has no `rebalance`.
  - at: 60s
    answer_at: 75s
    ask: >-
      You run `miniswarm update --strategy even`, which ranks the nodes again for each task. Then you scale `api` from
      12 to 20.

      How many tasks of api does each of the seven nodes have then?
    choices: ["4, 4, 4, 2, 2, 2, 2", "4, 4, 4, 1, 1, 1, 5", "3, 3, 3, 3, 3, 3, 2"]
    spread: api
    expect: 4, 4, 4, 2, 2, 2, 2
    explanation: >-
      Each task goes to the node that has the fewest of `api` at that moment. The old nodes keep their four, because no
      strategy moves a running task. Docker Swarm has only the first rule, `spread`, so it would fill the new nodes
      unevenly again.
