# Compose ignores the placement constraints. The names are also listed in peers_test.go.
x-probe: &probe
  image: registry:5000/probe:1
  restart: unless-stopped
  environment: [RELEASE]
  networks: [front]
  volumes: ["${SHARED}:/oracle"]
  deploy: {placement: {constraints: [node.hostname == vm1]}}

services:
  # It neither crashes nor changes in a release.
  client:
    <<: *probe
    command: serve client
    environment: []

  # On the client's node.
  near:
    <<: *probe
    command: serve near
    hostname: near-host
    container_name: near-container
    networks: {front: {aliases: [near-alias]}}
    volumes: ["${SHARED}:/oracle", /anonymous, "./uploads:/uploads"]

  # On the client's node, with a published port, and with its service name as host name.
  app:
    <<: *probe
    command: serve app
    hostname: app
    ports: ["8001:8000", "3001:3000"]

  # On another node, with published TCP and UDP ports.
  far:
    <<: *probe
    command: serve far
    hostname: far-host
    container_name: far-container
    networks: {front: {aliases: [far-alias]}}
    ports: ["8002:8000", "8002:8000/udp", "3002:3000", "3002:3000/udp"]
    deploy: {placement: {constraints: [node.hostname == vm2]}}

  pool:
    <<: *probe
    command: serve pool
    deploy: {replicas: 2, placement: {constraints: [node.hostname == vm3]}}

  # On both networks.
  both:
    <<: *probe
    command: serve both
    environment: [RELEASE, DEPENDENCY=db]
    networks: [front, back]
    depends_on:
      db: {condition: service_healthy}
      migrate: {condition: service_completed_successfully}
    deploy: {placement: {constraints: [node.hostname == vm3]}}

  migrate:
    <<: *probe
    command: once migrate
    restart: "no"
    networks: [back]

  # Only on the second network, and with the settings of a process.
  db:
    <<: *probe
    command: serve db
    networks: [back]
    healthcheck: {test: [CMD, /probe, check, db], interval: 2s, start_period: 1m, start_interval: 1s}
    env_file: db.env
    environment: [RELEASE, READY_AFTER=1s, EMPTY=, OVERRIDDEN=service, DOLLAR=a$$b, "BRACES={{.Service.Name}}"]
    user: "1000:1000"
    group_add: ["2000"]
    working_dir: /data
    read_only: true
    cap_drop: [CHOWN]
    cap_add: [NET_ADMIN]
    security_opt: ["no-new-privileges:true"]
    stop_signal: SIGUSR1
    ulimits: {nofile: 4096, core: {soft: 0, hard: 1024}}
    sysctls: {net.core.somaxconn: 512}
    oom_score_adj: 100
    shm_size: 16m
    tmpfs: ["/scratch:size=1m"]
    domainname: example.test
    dns_opt: ["timeout:2"]
    extra_hosts: ["extra.test:127.0.0.9"]
    volumes: ["${SHARED}:/oracle", "data:/data", "./site:/site:ro", "./app.conf:/app.conf:ro"]
    secrets: [token]
    configs: [settings]
    deploy:
      placement: {constraints: [node.hostname == vm2]}
      resources:
        limits: {cpus: "0.5", memory: 128m, pids: 200}
        reservations: {memory: 32m}

networks: {front: {}, back: {}}
volumes: {data: {}}
secrets: {token: {file: token.txt}}
configs: {settings: {file: app.conf}}
