title: The cluster rebalances after the quiet time, which each change of a node begins again
nodes: 2
stack:
  services:
    web: {image: web, deploy: {replicas: 6}}
events:
  - {at: 0s, rebalance: 1m}
  - {at: 10s, join: 1}
  - {at: 50s, label: {nodes: node1, add: {disk: ssd}}}
questions:
  - {answer_at: 100s, spread: web, expect: "3, 3, 0"}
  - {spread: web, expect: "2, 2, 2"}
