# Stands in for traefik:v3.7
# Traefik is conda-forge's.
# shellcheck shell=bash disable=SC2154
unpack traefik "$installers"
from_conda traefik=3.7.1
cp conda/bin/traefik traefik/usr/local/bin
pack traefik '{"Entrypoint": ["traefik"], "Env": ["PATH=/usr/local/bin:/usr/bin"], "ExposedPorts": {"80/tcp": {}}}'
