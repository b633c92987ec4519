title: Twelve replicas, and no faster
description: >-
  Two reasons why more replicas change nothing, and how to tell them apart.

  In a sandbox, move the slider until the diagnosis changes. How many users do six machines serve, and how many if one
  of them fails?
nodes:
  - {count: 3, cpus: 2}
stack:
  services:
    primes: {image: "primes:1", ports: ["80:8000"]}
events:
  - {at: 5s, load: {primes: {users: 2000, over: 10s, think: 3s, cost: 5ms, cores: 1}}}
  - {at: 60s, scale: {primes: 4}}
  - {at: 2m, scale: {primes: 12}}
  - {at: 3m, load: {primes: {users: 6000, over: 20s}}}
  - {at: 4m, scale: {primes: 24}}
  - {at: 5m, join: {count: 3, cpus: 2}, rebalance: 5s}
questions:
  - at: 5s
    answer_at: 55s
    ask: >-
      `primes` has one thread, and a request costs it 5 ms of CPU time. One replica runs on a machine with two cores.
      2,000 users arrive. Each waits for a response, thinks for three seconds, and sends the next request.

      How many requests per second are served?
    choices: [..300, 300..500, 500..]
    answered: primes
    expect: ..300
    explanation: >-
      One thread has 1,000 ms in a second, which is 200 requests. The second core is of no use to it. The users want
      more than three times that, so most of them wait in a queue, and a response takes seconds.
  - at: 60s
    answer_at: 115s
    ask: >-
      You scale to four replicas. Each can serve 200 requests per second.

      How many requests per second are served now?
    choices: [..500, 500..700, 700..]
    answered: primes
    expect: 500..700
    explanation: >-
      More than three times as many, and the queue is gone. But four replicas could serve 800, and they do not.
  - at: 2m
    answer_at: 175s
    ask: >-
      That has helped, so you scale to twelve.

      How many requests per second are served now?
    choices: [500..700, 700..1100, 1100..]
    answered: primes
    expect: 500..700
    explanation: >-
      Twelve replicas, and no faster: the users are the limit. 2,000 users who ask every three seconds send 667
      requests per second, however fast the response is. The replicas have time to spare, so the diagnosis is `idle`.
      Such a load test measures itself.
  - at: 3m
    answer_at: 235s
    ask: >-
      Now 6,000 users come, who would send 2,000 requests per second. Twelve replicas could serve 200 each. The three
      machines have two cores each.

      How many requests per second are served?
    choices: [..900, 900..1500, 1500..]
    answered: primes
    expect: 900..1500
    explanation: >-
      Adding replicas does not add CPUs. Six cores have 6,000 ms in a second, which is 1,200 requests, and four
      replicas share the two cores of each machine.
  - at: 4m
    answer_at: 295s
    ask: >-
      Responses are slow, and every replica is busy. You scale to 24.

      How many requests per second are served now?
    choices: [900..1500, 1500..1900, 1900..]
    answered: primes
    expect: 900..1500
    explanation: >-
      No faster again, for the other reason: the machines are the limit. The requests alone look the same in both cases,
      a flat line. What differs is that the cores are saturated and responses are slow, so the diagnosis is
      `nodes-full`. `miniswarm service stats` shows it for a real service. Docker Swarm has no diagnosis: you run
      `docker stats` on each node.
  - at: 5m
    answer_at: 7m
    ask: >-
      Three more machines of that size join, and a rebalance moves half of the replicas to them.

      How many requests per second are served in the end?
    choices: [..1500, 1500..2100, 2100..]
    answered: primes
    expect: 1500..2100
    explanation: >-
      Twelve cores could serve 2,400, and the users send 2,000. So they are the limit again, which is how it should be.
      Before you add replicas or machines, find the bottleneck. Docker Swarm has no rebalance: the new machines stay
      empty until you run `docker service update --force`.
