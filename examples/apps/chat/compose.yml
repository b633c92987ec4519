services:
  web:
    build: app
    init: true
    restart: unless-stopped
    environment:
      REDIS_URL: redis://redis:6379
    depends_on:
      - redis
    labels:
      miniswarm.domain: ${DOMAIN:-chat.internal}

  redis:
    image: redis:8.0
    pull_policy: missing
    command: redis-server --appendonly yes
    restart: unless-stopped
    volumes:
      - messages:/data

volumes:
  messages:
