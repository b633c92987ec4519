# Redis and Sentinel record a failover in their configuration files, so these are in the volumes.
x-redis: &redis
  image: redis:8.0
  pull_policy: missing
  restart: unless-stopped
  command:
    - sh
    - -c
    - |
      [ -f redis.conf ] || echo "$${MASTER:+replicaof $$MASTER 6379}" >redis.conf
      exec docker-entrypoint.sh redis-server redis.conf --appendonly yes --maxmemory 100mb

x-sentinel: &sentinel
  image: redis:8.0
  pull_policy: missing
  restart: unless-stopped
  depends_on: [redis1, redis2, redis3]
  command:
    - sh
    - -c
    - |
      [ -f sentinel.conf ] || cat >sentinel.conf <<END
      sentinel resolve-hostnames yes
      sentinel monitor notes redis1 6379 2
      sentinel down-after-milliseconds notes 15000
      sentinel failover-timeout notes 10000
      END
      exec docker-entrypoint.sh redis-server sentinel.conf --sentinel

services:
  web:
    build: app
    restart: unless-stopped
    depends_on: [sentinel1, sentinel2, sentinel3]
    environment:
      SENTINELS: sentinel1 sentinel2 sentinel3
    ports:
      - "8080:8000"

  redis1:
    <<: *redis
    volumes:
      - redis1:/data

  redis2:
    <<: *redis
    environment:
      MASTER: redis1
    volumes:
      - redis2:/data

  redis3:
    <<: *redis
    environment:
      MASTER: redis1
    volumes:
      - redis3:/data

  sentinel1:
    <<: *sentinel
    volumes:
      - sentinel1:/data

  sentinel2:
    <<: *sentinel
    volumes:
      - sentinel2:/data

  sentinel3:
    <<: *sentinel
    volumes:
      - sentinel3:/data

volumes:
  redis1:
  redis2:
  redis3:
  sentinel1:
  sentinel2:
  sentinel3:
