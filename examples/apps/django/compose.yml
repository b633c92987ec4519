x-app: &app
  build: app
  environment:
    DOMAIN: ${DOMAIN:-notes.internal}
    SECRET_KEY: ${SECRET_KEY:?set it in .env}
    POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?set it in .env}
  restart: unless-stopped
  depends_on:
    migrate: {condition: service_completed_successfully}
    redis: {condition: service_started}

services:
  web:
    <<: *app
    labels:
      miniswarm.domain: ${DOMAIN:-notes.internal}

  worker:
    <<: *app
    command: celery --app notes.tasks worker --concurrency 2

  migrate:
    <<: *app
    command: python manage.py migrate --no-input
    restart: "no"
    depends_on:
      db: {condition: service_healthy}

  db:
    image: postgres:17
    pull_policy: missing
    restart: unless-stopped
    shm_size: 128mb
    environment:
      POSTGRES_USER: notes
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?set it in .env}
    volumes:
      - db:/var/lib/postgresql/data
    healthcheck:
      test: [CMD-SHELL, pg_isready -U notes]
      interval: 10s
      timeout: 5s
      retries: 5

  redis:
    image: redis:8.0
    pull_policy: missing
    restart: unless-stopped
    volumes:
      - queue:/data

volumes:
  db:
  queue:
