# The image's VOLUME gives the registry an anonymous volume.
services:
  web:
    image: registry:2
    container_name: registry
    restart: unless-stopped
    environment:
      RELEASE: ${RELEASE:-1}
    labels:
      - traefik.enable=true
      - traefik.http.routers.registry.rule=Host(`registry.internal`)

networks:
  default: {name: proxy, external: true}
