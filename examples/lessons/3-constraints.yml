title: A constraint that no node meets
description: >-
  Labels decide where a service may run at all.

  Deploy a service with the constraint `node.labels.disk!=ssd`. Does a node without that label qualify?
nodes: 3
events:
  - at: 5s
    deploy: {services: {db: {image: "db:1", deploy: {replicas: 2, placement: {constraints: [node.labels.disk==ssd]}}}}}
  - {at: 20s, label: {nodes: node3, add: {disk: ssd}}}
  - {at: 40s, label: {nodes: node2, add: {disk: SSD}}}
  - {at: 41s, scale: {db: 3}}
  - {at: 60s, label: {nodes: node3, remove: [disk]}}
questions:
  - at: 5s
    answer_at: 15s
    ask: >-
      `db` needs a fast disk, so it has the constraint `node.labels.disk==ssd`. You deploy two replicas, but nobody
      has labeled the nodes.

      Where does the first replica go?
    choices: [node1, node3, nowhere]
    where: db.1
    expect: nowhere
    explanation: >-
      A constraint is a filter, and the scheduler makes no exceptions. The service is accepted all the same, because
      a suitable node may come later. A misspelled label looks just like this.
  - at: 20s
    answer_at: 35s
    ask: >-
      You run `miniswarm node update --label-add disk=ssd node3`.

      How many replicas run on node3?
    choices: ["0", "1", "2"]
    running: db
    nodes: node3
    expect: "2"
    explanation: >-
      Replicas are spread only over the nodes that pass the filters, and there is just one. Both now depend on one
      machine. With `--replicas-max-per-node 1`, the second would wait instead.
  - at: 40s
    answer_at: 55s
    ask: >-
      A colleague labels node2 with `disk=SSD`, in capitals, and scales `db` to three.

      Where does the third replica go?
    choices: [node1, node2, node3, nowhere]
    where: db.3
    expect: node2
    explanation: >-
      Constraints compare values without regard to letter case, so node2 passes. It has fewer tasks of `db` than
      node3. node1 is empty, too, but it is excluded before the ranking begins.
  - at: 60s
    answer_at: 80s
    ask: >-
      Somebody removes the label from node3, where two replicas are running well.

      How many replicas run on node2 afterward?
    choices: ["1", "2", "3"]
    running: db
    nodes: node2
    expect: "3"
    explanation: >-
      A constraint must hold for as long as a task runs. The tasks on node3 are stopped and replaced on the only node
      that is left. A change of labels can restart a database, so preview it first. Docker Swarm moves the replicas too,
      but has no preview.
