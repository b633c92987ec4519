services:
  nginx:
    image: nginx:1.26
    restart: unless-stopped
    depends_on:
      app:
        condition: service_healthy
    ports:
      - "8080:80"
    volumes:
      - ./site.conf:/etc/nginx/conf.d/default.conf:ro
      - notes:/srv/notes:ro

  app:
    build: app
    hostname: app
    restart: unless-stopped
    healthcheck:
      test: ["CMD", "python", "-c", "import urllib.request; urllib.request.urlopen('http://localhost:8000/notes')"]
      interval: 10s
    volumes:
      - notes:/srv/notes

volumes:
  notes:
