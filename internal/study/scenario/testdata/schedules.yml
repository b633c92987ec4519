title: Jobs start on their schedule, and the scenario still ends
nodes: 3
stack:
  services:
    report: {image: report, deploy: {mode: replicated-job, labels: {miniswarm.schedule: "*/10 * * * *"}}}
    slow: {image: slow, deploy: {mode: replicated-job, labels: {miniswarm.schedule: "*/10 * * * *"}}}
events:
  - {at: 1s, tasks: {service: slow, do: obey, after: 13m}}
  - {at: 39m, fail: [node1, node2]}
  - {at: 65m, recover: [node1, node2]}
  - {at: 67m, remove: slow}
questions:
  - {answer_at: 9m, runs: report, expect: 0}
  - {answer_at: 35m, runs: report, expect: 3}
  - {answer_at: 35m, runs: slow, expect: 2, explanation: the run at 20m was skipped}
  - {answer_at: 35m, running: slow, expect: 1}
  - {answer_at: 66m, runs: report, expect: 4, explanation: a new leader makes up once for three runs}
