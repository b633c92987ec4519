title: A volume moves, a move to a dying node fails, and a replica goes on from a copy
nodes: [{count: 1, role: manager}, {count: 3, role: worker}]
stack:
  services:
    db: {image: db, volumes: ["data:/data"]}
  volumes: {data: {}}
events:
  - {at: 10s, move: {volume: data, to: node2}}
  - {at: 30s, move: {volume: data, to: node4}}
  - {at: 31s, fail: node4}
  - {at: 90s, copy: {volume: data, to: node3, schedule: "*/5 * * * *"}}
  - {at: 12m, fail: node2}
  - {at: 17m, move: {volume: data, to: node3, from_copy: true}}
  - {at: 18m, recover: [node2, node4]}
questions:
  - {answer_at: 9s, volume: data, expect: node1}
  - {answer_at: 25s, where: db.1, expect: node2}
  - {answer_at: 80s, volume: data, expect: node2}
  - {answer_at: 80s, copy_age: data, expect: none}
  - {answer_at: 16m, copy_age: data, expect: 6 min}
  - {answer_at: 16m, where: db.1, expect: nowhere}
  - {where: db.1, expect: node3}
  - {volume: data, expect: node3}
