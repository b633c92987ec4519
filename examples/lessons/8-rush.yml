title: A traffic spike
description: >-
  How the autoscaler follows a load, and where it must stop.

  In a sandbox, move the slider to 5,000 requests per second, and then add machines with "+ Node". The cluster
  rebalances onto them after 20 s. How many does it take until no request fails?
nodes:
  - {count: 4, cpus: 4}
stack:
  services:
    web:
      image: "web:1"
      ports: ["80:8000"]
      deploy: {replicas: 2, labels: {miniswarm.autoscale: "min=2,max=12,cpu=0.5,shrink-after=5m"}}
events:
  - {at: 0s, rebalance: 20s}
  - {at: 2s, load: {web: {rate: 120, cost: 5ms, cores: 1, timeout: 5s}}}
  - {at: 40s, load: {web: {rate: 600, over: 10s}}}
  - {at: 2m, load: {web: {rate: 120}}}
  - {at: 3m, load: {web: {rate: 1800, over: 20s}}}
  - at: 5m
    load: {web: {rate: 5000, over: 20s}}
    deploy:
      services:
        web:
          image: "web:1"
          ports: ["80:8000"]
          deploy: {labels: {miniswarm.autoscale: "min=2,max=100,cpu=0.5,shrink-after=5m"}}
  - {at: 7m, load: {web: {rate: 120}}}
questions:
  - at: 40s
    answer_at: 115s
    ask: >-
      `web` has `--autoscale min=2,max=12,cpu=0.5`: the leader targets half a core per replica. A request costs 5 ms. A
      newsletter goes out, and 120 requests per second become 600.

      How many replicas are there a minute later?
    choices: [2..4, 5..9, 10..12]
    replicas: web
    expect: 5..9
    explanation: >-
      600 requests need three cores, or six replicas at half a core each. The autoscaler sees only what replicas use,
      and a saturated one hides the remaining demand. That is why the target is half of what a replica can do: the other
      half absorbs the spike until new replicas are running. Docker Swarm has no autoscaler: it would keep two replicas
      throughout this lesson.
  - at: 2m
    answer_at: 175s
    ask: >-
      The load falls back to 120 requests per second, for which two replicas are enough.

      How many replicas are there a minute later?
    choices: ["2", 3..4, 5..]
    replicas: web
    expect: 5..
    explanation: >-
      The service scales up within seconds, but after a spike like this it waits for `shrink-after`, five minutes here.
      A spare replica costs little, a missing one costs requests, and traffic often comes in waves. Only the replicas
      of a short burst go sooner.
  - at: 3m
    answer_at: 295s
    ask: >-
      The second wave has 1,800 requests per second. That is nine cores, or eighteen replicas at the target.

      How many replicas are there in the end?
    choices: ["9", "12", "18"]
    replicas: web
    expect: "12"
    explanation: >-
      The maximum protects whatever is behind the service, such as a database that takes only so many connections. The
      replicas are busier than the target, but they keep up. `miniswarm doctor` now warns that the service needs more
      than it gets.
  - at: 5m
    answer_at: 415s
    ask: >-
      You raise the maximum to 100, and the third wave has 5,000 requests per second. That is 25 cores, and the four
      machines have 16.

      At how many replicas does the autoscaler stop?
    choices: [..49, 50..99, "100"]
    replicas: web
    expect: ..49
    explanation: >-
      It stops as soon as the machines are full, and says so, although requests fail. Another replica would only take
      CPU time from the others. The autoscaler adds replicas, not machines: you have to add those yourself. In Docker
      Swarm, you add the replicas yourself too.
  - at: 7m
    answer_at: 14m
    ask: >-
      The spike is over, and 120 requests per second remain.

      How many replicas are there after seven minutes?
    choices: ["1", "2", 3..]
    replicas: web
    expect: "2"
    explanation: >-
      After five quiet minutes it scales down to the most that were needed in that time, and never below the minimum.
      The replicas leave the routing mesh before they stop, so no request fails.
