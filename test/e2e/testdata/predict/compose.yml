services:
  api:
    image: ${HUB}/python:3.13-slim
    command: [python3, -m, uvicorn, --app-dir=/app, --host=0.0.0.0, --no-access-log, --log-level=critical, "api:app"]
    volumes: ["./app:/app:ro", "./models:/models:ro"]
    deploy: {replicas: 4, labels: {miniswarm.domain: "ml.test:8000"}}
  worker:
    image: ${HUB}/python:3.13-slim
    command: [python3, /app/worker.py]
    volumes: ["./app:/app:ro", "./models:/models:ro"]
    depends_on: [queue]
    deploy: {replicas: 2}
  queue:
    image: ${HUB}/python:3.13-slim
    command: [python3, -m, uvicorn, --app-dir=/app, --host=0.0.0.0, --no-access-log, "jobs:app"]
    volumes: ["./app:/app:ro"]
    ports: ["8080:8000"]
