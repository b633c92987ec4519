services:
  web:
    build: .
    init: true
    ports: ["8080:8000"]
    depends_on: [db]
    healthcheck:
      test: python -c "import urllib.request as r; r.urlopen('http://localhost:8000')"
      interval: 5s
      start_period: 1m
    deploy:
      replicas: 2
      update_config: {order: start-first}
  db:
    image: redis:8.0
    command: redis-server --appendonly yes --appendfsync always
    volumes: [data:/data]
volumes:
  data:
