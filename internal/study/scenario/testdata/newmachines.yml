title: Replicas that have just their target on full nodes grow when machines are added
nodes: {count: 2, cpus: 2}
stack:
  services:
    web: {image: web, deploy: {replicas: 8, labels: {miniswarm.autoscale: "min=8,max=40,cpu=0.5"}}}
load:
  web: {rate: 600}
events:
  - {at: 1m, join: 4}
questions:
  - {answer_at: 59s, autoscaling: web, expect: no-cpu}
  - {answer_at: 59s, replicas: web, expect: 8}
  - {failed: web, expect: 0}
  - {replicas: web, expect: 12..24}
