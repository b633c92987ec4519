# A small shop. README.md says how to deploy it.
name: shop

x-app: &app
  build:
    context: app
    args:
      HUB: ${HUB:-docker.io}
      VERSION: ${VERSION:-dev}
  environment: &database
    PGHOST: db
    PGUSER: shop
    PGDATABASE: shop
  secrets: [db_password]

services:
  db:
    image: ${HUB:-docker.io}/postgres:17
    pull_policy: missing
    restart: unless-stopped
    environment:
      POSTGRES_USER: shop
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes: ["data:/var/lib/postgresql/data"]
    ports: ["127.0.0.1:5432:5432"]
    healthcheck:
      test: pg_isready --host 127.0.0.1 --username shop
      interval: 5s
      start_period: 2m

  migrate:
    <<: *app
    command: python migrate.py
    depends_on:
      db: {condition: service_healthy}

  web:
    <<: *app
    restart: unless-stopped
    ports: ["8000:8000"]
    depends_on:
      migrate: {condition: service_completed_successfully}
    healthcheck:
      test: [CMD, python, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1:8000/')"]
      interval: 5s
      start_period: 2m
    deploy:
      replicas: 2
      labels:
        miniswarm.domain: ${DOMAIN:-shop.internal}

  worker:
    <<: *app
    command: python worker.py
    init: true
    configs: [carrier]
    restart: unless-stopped
    depends_on:
      migrate: {condition: service_completed_successfully}

  backup:
    image: ${HUB:-docker.io}/postgres:17
    command:
      - sh
      - -ec
      - |
        export PGPASSWORD="$$(cat /run/secrets/db_password)"
        dump=/backups/shop-$$(date +%Y%m%d-%H%M%S).sql
        pg_dump --file /backups/unfinished
        mv /backups/unfinished "$$dump"
        echo "wrote $$dump"
    environment: *database
    secrets: [db_password]
    volumes: ["backups:/backups"]
    deploy:
      mode: replicated-job
      labels:
        miniswarm.schedule: "0 3 * * *"
      restart_policy: {condition: on-failure, max_attempts: 2}

volumes:
  data:
  backups:

configs:
  carrier:
    file: carrier.txt

secrets:
  db_password:
    file: db_password.txt
