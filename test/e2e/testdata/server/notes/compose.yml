services:
  web:
    image: python:3.13-slim
    container_name: notes
    restart: unless-stopped
    command: uvicorn --app-dir /app --host 0.0.0.0 main:app
    environment:
      DATABASE_URL: postgres://postgres:example@notes-db/postgres
      RELEASE: ${RELEASE:-1}
    volumes:
      - ./app:/app:ro
    depends_on:
      db:
        condition: service_healthy
    networks: [proxy, private]
    labels:
      - traefik.enable=true
      - traefik.http.routers.notes.rule=Host(`notes.internal`)
      - traefik.http.services.notes.loadbalancer.server.port=8000
      - traefik.docker.network=proxy

  db:
    image: postgres:17
    container_name: notes-db
    restart: unless-stopped
    environment:
      POSTGRES_PASSWORD: example
    healthcheck:
      test: pg_isready -U postgres
      interval: 5s
      retries: 10
    volumes:
      - db:/var/lib/postgresql/data
    networks: [private]

volumes:
  db:

networks:
  proxy: {external: true}
  private: {internal: true}
