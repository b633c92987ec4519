services:
  journal:
    build: .
    command: journal /data/journal
    volumes:
      - data:/data
    deploy:
      labels:
        miniswarm.domain: journal.test:8000
volumes:
  data:
