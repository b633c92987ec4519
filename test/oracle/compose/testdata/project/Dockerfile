FROM scratch
COPY probe /probe
COPY --chown=1000:1000 site /data
ENV FROM_IMAGE=yes
ENTRYPOINT ["/probe"]
