services:
  web:
    image: web:1
    volumes: ["/z:/z/", "data:/data/", {type: bind, source: /b, target: /b, bind: {}}]
    ports: [{target: 80, published: 80}]
    extra_hosts: ["b:10.0.0.2", "a:10.0.0.1"]
    dns: [10.0.0.53]
    secrets: [key]
    deploy:
      replicas: 1
      resources: {limits: {cpus: "0.333333333"}}
      placement: {constraints: [node.role == worker], preferences: [{spread: node.labels.zone}]}
volumes: {data: }
secrets:
  key: {file: files/key}
