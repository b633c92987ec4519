title: Packing fills nodes, keeps to preferences, and spreads what reserves nothing
strategy: pack
nodes: {count: 4, cpus: 4, labels: {zone: [a, b]}}
stack:
  services:
    a: {image: a, deploy: {replicas: 5, resources: {reservations: {cpus: "1"}}}}
    b:
      image: b
      deploy: {replicas: 4, resources: {reservations: {cpus: "1"}}, placement: {preferences: [spread: node.labels.zone]}}
    c: {image: c, deploy: {replicas: 4}}
events:
  - {at: 10s, strategy: spread, scale: {a: 6}}
questions:
  - {answer_at: 5s, spread: a, expect: "4, 1, 0, 0"}
  - {spread: b, expect: "0, 2, 2, 0"}
  - {spread: b, by: zone, expect: "2, 2"}
  - {spread: c, expect: "1, 1, 1, 1"}
  - {where: a.6, expect: node4}
