# miniswarm simulate examples/scenarios/zone-fails.yml
title: A zone fails
nodes:
  - {count: 9, cpus: 4, memory: 8G, labels: {zone: [a, b, c]}}
stack:
  services:
    web:
      image: web:1
      deploy:
        replicas: 12
        resources: {reservations: {cpus: "1", memory: 1G}}
        placement: {preferences: [spread: node.labels.zone]}
events:
  - {at: 10s, fail: zone=c}
  - {at: 60s, recover: zone=c}
  - {at: 70s, scale: {web: 13}}
questions:
  - {ask: "Do all replicas run again after 5 s?", answer_at: 15s, running: web, expect: 12}
  - {ask: "Do replicas return to the zone?", answer_at: 65s, spread: web, by: zone, expect: "6, 6, 0"}
  - {where: web.13}
