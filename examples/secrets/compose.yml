# A page, and a store that only the page can reach: docker stack deploy -c compose.yml notes
version: "3.8"

services:
  web:
    image: ${IMAGE:-miniswarm/notes:latest}
    command: ["web"]
    environment:
      STORE: http://store:9000
    networks: [front, back]
    ports:
      - "8080:8080"
    configs:
      - source: page
        target: /etc/notes.json
    secrets:
      - source: password
        uid: "65534"
        mode: 0400
    deploy:
      replicas: 2
      update_config:
        order: start-first

  store:
    image: ${IMAGE:-miniswarm/notes:latest}
    command: ["store"]
    networks: [back]
    volumes:
      - data:/data
    secrets:
      - source: password
        uid: "65534"
        mode: 0400
    deploy:
      # One replica, on the node that has the volume: docker node update --label-add notes=data NODE
      placement:
        constraints: [node.labels.notes == data]

networks:
  front:
  back:
    # Nothing outside reaches it, and it reaches nothing outside.
    internal: true

volumes:
  data:

secrets:
  password:
    # For docker stack deploy, a new password is a new secret: deploy it with another VERSION.
    name: notes_password_${VERSION:-1}
    file: ${PASSWORD_FILE:-./password.txt}

configs:
  page:
    name: notes_page_${VERSION:-1}
    file: ./notes.json
    template_driver: golang
