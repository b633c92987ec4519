# A service whose name ends with a number is told to exit with that code.
x-probe: &probe
  image: registry:5000/probe:1
  volumes: ["${SHARED}:/oracle"]

services:
  unset-0: {<<: *probe, command: serve unset-0}
  unset-1: {<<: *probe, command: serve unset-1}
  no-0: {<<: *probe, command: serve no-0, restart: "no"}
  no-1: {<<: *probe, command: serve no-1, restart: "no"}
  on-failure-0: {<<: *probe, command: serve on-failure-0, restart: on-failure}
  on-failure-1: {<<: *probe, command: serve on-failure-1, restart: on-failure}
  always-0: {<<: *probe, command: serve always-0, restart: always}

  # Its health check starts to fail after it has passed.
  unhealthy:
    <<: *probe
    command: serve unhealthy
    restart: always
    healthcheck: {test: [CMD, /probe, check, unhealthy], interval: 2s, retries: 2}

  # It starts more slowly than its health check allows.
  slow:
    <<: *probe
    command: serve slow
    restart: always
    environment: [READY_AFTER=12s]
    healthcheck: {test: [CMD, /probe, check, slow], interval: 2s, retries: 2}
