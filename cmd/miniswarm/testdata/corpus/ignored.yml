version: "3.7"
services:
  web:
    image: ${OTHER:-web}:${TAG-1}
    build: {context: ., args: {A: b}}
    container_name: web
    expose: ["80"]
    links: [db]
    external_links: [other]
    network_mode: bridge
    restart: on-failure:5
    ipc: shareable
    userns_mode: host
    depends_on: [cache]
  db:
    image: db
    restart: always
    environment: [A=b, "C", D=]
  cache:
    image: cache
