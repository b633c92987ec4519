title: A leader dies in the middle of an update
description: >-
  Why an update outlives its leader, and when a cluster stops deciding.

  Give `web` a new image whose tasks crash. How many replicas does the update replace before it pauses?
nodes:
  - {count: 3, role: manager}
  - {count: 3, role: worker}
stack:
  services:
    web:
      image: "web:1"
      deploy:
        replicas: 6
        placement: {constraints: [node.role==worker]}
        update_config: {parallelism: 2, delay: 10s}
events:
  - {at: 10s, update: {service: web, image: "web:2"}}
  - {at: 18s, fail: leader}
  - {at: 80s, fail: node3}
  - {at: 100s, fail: node6}
  - {at: 130s, recover: node1}
questions:
  - at: 10s
    answer_at: 16s
    ask: >-
      Three managers keep the cluster's state in a replicated Raft log, and their leader makes all decisions. You
      update `web` to the image `web:2`, two replicas at a time, with a delay of ten seconds.

      How many replicas run web:2 after six seconds?
    choices: ["0", "2", "6"]
    running: web
    image: "web:2"
    expect: "2"
    explanation: >-
      Two tasks were replaced, and the leader now waits. The round tasks still have the old version. Each step was
      written to the logs of a majority of managers before any node acted on it.
  - at: 18s
    answer_at: 75s
    ask: >-
      With four replicas to go, the leader loses power.

      What is the state of the update a minute later?
    choices: [paused, updating, completed]
    update: web
    expect: completed
    explanation: >-
      The other two managers are a majority and elect a leader. It needs nothing from the old one: the log says which
      image is wanted and which tasks have it. The timeline shows the election, and where the log of node1 ends. An
      election takes 1 to 2 seconds; in Docker Swarm, 10 to 20.
  - at: 80s
    answer_at: 95s
    ask: >-
      node1 is still off, and node2 is the leader. Now the third manager, node3, fails. node2 is healthy.

      Who is the leader afterward?
    choices: [node2, node4, nobody]
    leader: true
    expect: nobody
    explanation: >-
      One of three is not a majority, so quorum is lost. node2 cannot tell whether the others are dead or are deciding
      without it, so it steps down. In Docker Swarm, that takes 10 to 20 seconds. The containers keep running, because
      they need no leader for that.
  - at: 100s
    answer_at: 125s
    ask: >-
      While there is no leader, the worker node6 fails with its two replicas.

      How many replicas run on node4 and node5 together, 25 seconds later?
    choices: ["0", "4", "6"]
    running: web
    nodes: [node4, node5]
    expect: "4"
    explanation: >-
      Existing tasks keep running, but nothing is repaired. Even marking node6 as down would be an entry in the log, so
      the map still shows the last state that a majority agreed on. In Docker Swarm, even `docker service ls` fails now.
  - at: 130s
    answer_at: 190s
    ask: >-
      node1 starts again, with a log that ends in the middle of the update.

      How many replicas run web:2 a minute later?
    choices: ["2", "4", "6"]
    running: web
    image: "web:2"
    expect: "6"
    explanation: >-
      Two managers are a majority again. Only the one with the newer log can win the election, so nothing is forgotten.
      node1 catches up, and the leader replaces the replicas of node6. In Docker Swarm, a new leader first waits about
      30 seconds for node6.
