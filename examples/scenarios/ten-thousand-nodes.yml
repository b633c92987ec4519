# miniswarm simulate examples/scenarios/ten-thousand-nodes.yml
title: 10,000 nodes run 100,000 replicas, and a tenth of the nodes fails
subnet_size: 14
nodes:
  - {count: 10000, cpus: 16, memory: 32G, labels: {zone: [a, b, c, d, e, f, g, h, i, j]}}
stack:
  services:
    web:
      image: web:1
      deploy:
        replicas: 80000
        resources: {reservations: {cpus: "0.5", memory: 1G}}
        placement: {preferences: [spread: node.labels.zone]}
    worker:
      image: worker:1
      deploy:
        replicas: 20000
        resources: {reservations: {cpus: "2", memory: 2G}}
events:
  - {at: 10s, fail: zone=j}
questions:
  - {answer_at: 15s, running: web, expect: 80000}
