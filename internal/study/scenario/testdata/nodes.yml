title: Nodes fail, return, are drained and labelled
nodes: [{count: 3}, {name: big, labels: {disk: ssd}}]
stack:
  services:
    web: {image: "web:1", ports: ["80:80"], deploy: {replicas: 5}}
events:
  - {at: 10s, fail: big}
  - {at: 20s, recover: big}
  - {at: 30s, drain: node1}
  - {at: 40s, deploy: {services: {db: {image: db, deploy: {placement: {constraints: [node.labels.disk==nvme]}}}}}}
  - {at: 50s, label: {nodes: disk=ssd, add: {disk: nvme}}}
  - {at: 60s, disconnect: big}
  - {at: 61s, recover: big}
  - {at: 70s, fail: big}
  - {at: 71s, recover: big}
  - {at: 90s, remove_node: big}
  - {at: 100s, join: {labels: {disk: nvme}}}
questions:
  - {answer_at: 5s, spread: web, expect: "1, 2, 1, 1"}
  - {answer_at: 12.9s, where: web.4, expect: big}
  - {answer_at: 13s, where: web.4, expect: node2}
  - {answer_at: 13.9s, running: web, expect: 4}
  - {answer_at: 25s, spread: web, expect: "0, 2, 2, 1"}
  - {answer_at: 35s, running: web, nodes: node1, expect: 0}
  - {answer_at: 45s, waiting: db, expect: 1}
  - {answer_at: 55s, where: db.1, expect: big}
  - {answer_at: 62s, running: db, expect: 1, ask: "Does a task outlive a short loss of the network?"}
  - {answer_at: 72s, running: db, expect: 0, ask: "And a reboot?"}
  - {answer_at: 80s, running: db, expect: 1}
  - {answer_at: 95s, where: db.1, expect: nowhere}
  - {where: db.1, expect: node5}
