title: The leader dies during an update, then the majority is lost
nodes: 5
stack:
  name: shop
  services:
    web: {image: "web:1", deploy: {replicas: 5, update_config: {delay: 2s}}}
events:
  - {at: 10s, update: {service: web, image: "web:2"}}
  - {at: 14s, fail: leader}
  - {at: 15s, scale: {shop_web: 6}}
  - {at: 100s, fail: node3}
  - {at: 200s, recover: node1}
questions:
  - {answer_at: 15s, leader: true, expect: nobody}
  - {answer_at: 15s, update: web, expect: updating}
  - {answer_at: 15.5s, leader: true, expect: node2}
  - {answer_at: 90s, running: web, image: "web:2", expect: 6}
  - {answer_at: 90s, update: web, expect: completed}
  - {answer_at: 190s, leader: true, expect: nobody}
  - {leader: true, expect: node2, ask: "Who has the longer log?"}
  - {running: web, expect: 6}
