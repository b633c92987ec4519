title: More replicas help until the nodes are full, and then only machines do
nodes: {count: 3, cpus: 1}
stack:
  services:
    web: {image: prime}
load:
  web: {users: 2000, over: 10s, think: 2s, cost: 5ms, cores: 1, timeout: 5s}
events:
  - {at: 1m, scale: {web: 4}}
  - {at: 2m, scale: {web: 12}}
  - {at: 3m, join: 3}
  - {at: 3m, scale: {web: 24}}
questions:
  - {answer_at: 59s, answered: web, expect: 200}
  - {answer_at: 59s, failed: web, expect: 80..90}
  - {answer_at: 59s, verdict: web, expect: single-threaded}
  - {answer_at: 119s, answered: web, expect: 590..600}
  - {answer_at: 119s, failed: web, expect: 0}
  - {answer_at: 179s, answered: web, expect: 590..600}
  - {answer_at: 179s, mean_ms: web, expect: 1300..1400}
  - {answer_at: 179s, verdict: web, expect: nodes-full}
  - {answered: web, expect: 940..1000}
  - {p95_ms: web, expect: ..500}
