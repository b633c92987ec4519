title: Tasks do as they are told
nodes: 3
stack:
  x-web: &web {image: "web:1", deploy: {replicas: 2, update_config: {failure_action: rollback}}}
  services:
    crash: *web
    unhealthy: *web
    reject: *web
    hang: *web
    job: {image: job, secrets: [key], networks: [outside], deploy: {mode: replicated-job}}
  secrets: {key: {external: true}}
  networks: {outside: {external: true}}
events:
  - {tasks: {service: job, do: obey, after: 20s}}
  - {at: 10s, tasks: {image: "web:2", do: crash}, update: {service: crash, image: "web:2"}}
  - {at: 10s, tasks: {image: "web:3", do: unhealthy}, update: {service: unhealthy, image: "web:3"}}
  - {at: 10s, tasks: {image: "web:4", do: reject}, update: {service: reject, image: "web:4"}}
  - {at: 10s, tasks: {image: "web:5", do: hang}, update: {service: hang, image: "web:5"}}
  - {at: 60s, rollback: hang, remove: reject}
questions:
  - {answer_at: 20s, running: job, expect: 1}
  - {answer_at: 50s, running: job, expect: 0}
  - {answer_at: 50s, update: crash, expect: rollback_completed}
  - {answer_at: 50s, update: unhealthy, expect: rollback_completed}
  - {answer_at: 50s, update: reject, expect: rollback_completed}
  - {answer_at: 50s, update: hang, expect: updating}
  - {answer_at: 50s, running: hang, expect: 1}
  - {running: hang, image: "web:1", expect: 2}
