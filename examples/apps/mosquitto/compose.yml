services:
  broker:
    image: eclipse-mosquitto:2
    pull_policy: missing
    restart: unless-stopped
    ports:
      - "1883:1883"
    volumes:
      - ./config:/mosquitto/config
      - data:/mosquitto/data
      - log:/mosquitto/log

volumes:
  data:
  log:
