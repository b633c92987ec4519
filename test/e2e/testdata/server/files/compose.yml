services:
  web:
    image: nginx:1.26
    container_name: files
    restart: always
    environment:
      RELEASE: ${RELEASE:-1}
    volumes:
      - ./data:/data
      - ./webdav.conf:/etc/nginx/conf.d/default.conf:ro
    networks: [proxy]
    labels:
      - traefik.enable=true
      - traefik.http.routers.files.rule=Host(`files.internal`)

networks:
  proxy: {external: true}
