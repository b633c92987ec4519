FROM scratch
COPY witness /witness
HEALTHCHECK --interval=10s CMD ["/witness", "get", "http://127.0.0.1:8000/healthz"]
ENTRYPOINT ["/witness"]
