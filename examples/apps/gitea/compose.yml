services:
  server:
    image: gitea/gitea:1.25
    pull_policy: missing
    container_name: gitea
    restart: always
    environment:
      - USER_UID=1000
      - USER_GID=1000
      - GITEA__database__DB_TYPE=sqlite3
      - GITEA__server__ROOT_URL=https://git.internal/
      - GITEA__server__SSH_PORT=222
      - GITEA__service__DISABLE_REGISTRATION=false
    networks:
      - gitea
    volumes:
      - ./gitea:/data
      - /etc/timezone:/etc/timezone:ro
      - /etc/localtime:/etc/localtime:ro
    ports:
      - "222:22"
    labels:
      miniswarm.domain: git.internal:3000

networks:
  gitea:
    external: false
