services:
  solr:
    image: solr:9.10-slim
    pull_policy: missing
    restart: unless-stopped
    command: solr-precreate records
    environment:
      SOLR_HEAP: 256m
    volumes:
      - data:/var/solr
    labels:
      miniswarm.domain: solr.internal:8983

volumes:
  data:
