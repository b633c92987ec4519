title: The autoscaler follows a rate, also across an election, and stops at its maximum
nodes: 4
stack:
  services:
    web:
      image: web
      deploy:
        labels: {miniswarm.autoscale: "min=2,max=10,cpu=0.25,shrink-after=1m"}
        resources: {limits: {cpus: "0.5"}}
    api:
      image: api
      ports: ["8000"]
      deploy: {labels: {miniswarm.domain: api.example.com, miniswarm.autoscale: "max=10,requests=50"}}
    slow: {image: slow}
load:
  web: {rate: 40}
  api: {rate: 300, cost: 1ms}
  slow: {rate: 40, cost: 1ms, wait: 1s}
events:
  - {at: 5m, load: {web: {rate: 150}}}
  - {at: 10m, load: {web: {cost: 40ms}}}
  - {at: 15m, load: {web: {rate: 10, cost: 10ms}}}
  - {at: 15m30s, fail: leader}
questions:
  - {answer_at: 4m, replicas: web, expect: 2}
  - {answer_at: 4m, verdict: web, expect: idle}
  - {answer_at: 4m, verdict: slow, expect: waiting}
  - {answer_at: 4m, mean_ms: slow, expect: 1001}
  - {answer_at: 4m, replicas: api, expect: 6}
  - {answer_at: 9m, replicas: web, expect: 6..8}
  - {answer_at: 9m, failed_in_all: web, expect: 0}
  - {answer_at: 14m, autoscaling: web, expect: at-max}
  - {answer_at: 14m, verdict: web, expect: throttled}
  - {answer_at: 14m, answered: web, expect: 123..125}
  - {answer_at: 14m, failed: web, expect: 25..27}
  - {answer_at: 16m20s, autoscaling: web, expect: delays, explanation: the new leader waits the whole minute again}
  - {replicas: web, expect: 2}
