FROM scratch
COPY witness /witness
ENTRYPOINT ["/witness"]
