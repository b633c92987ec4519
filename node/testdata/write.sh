#!/bin/bash
# Writes the files for TestReleasedFormats with a released binary. Run it as root, from the top of the repository:
#   node/testdata/write.sh BINARY DIR
# The keys in DIR belong to this cluster alone, which is removed at the end.
set -euo pipefail
binary=$(realpath "$1") out=$(realpath "$2")
image=$(mktemp -d)
export MINISWARM_LAB_NAME=format
trap '"$binary" lab down; rm -r "$image"' EXIT
"$binary" lab up --nodes 1 --no-cluster
eval "$("$binary" lab env vm1)"
socket=${MINISWARM_HOST#unix://}

CGO_ENABLED=0 go build -o "$image/prime" ./examples/prime
tar -C "$image" -c prime | docker import -c 'ENTRYPOINT ["/prime"]' - "$LAB_REGISTRY/prime:1"
docker push "$LAB_REGISTRY/prime:1"

# With this interval, a snapshot has the first objects and the log has the last. The address is on loopback, so that
# the test cannot reach another machine.
"$binary" init --autolock --cert-expiry 170000h --snapshot-interval 10 \
	--listen-addr 127.77.0.1:42377 --advertise-addr 127.77.0.1:42377 --data-path-addr eth0 >/dev/null
printf 'open sesame' | "$binary" secret create --label a=b password -
printf 'colour=blue' | "$binary" config create settings -
"$binary" network create -d overlay --attachable back
"$binary" node update --label-add zone=a vm1
"$binary" service create -q --name web --replicas 2 -p 80:8000 --network back --secret password --config settings \
	--constraint node.labels.zone==a --limit-memory 64M --mount src=data,dst=/data "$LAB_REGISTRY/prime:1"
"$binary" service update -q --env-add A=1 --update-order start-first web
"$binary" service create -d --name job --mode replicated-job --constraint node.labels.zone==b "$LAB_REGISTRY/prime:1"
"$binary" service create -q --name agent --mode global "$LAB_REGISTRY/prime:1"

"$binary" unlock-key -q >"$out/unlock.key"
echo 'a passphrase' >"$out/backup.key"
"$binary" backup --force --key-file "$out/backup.key" "$out/backup"
for kind in swarm nodes services tasks secrets configs networks/back; do
	curl -fsS --unix-socket "$socket" "http://node/$kind" >"$out/${kind%/*}.json"
done
"$binary" lab fail vm1
tar -C "$(dirname "$socket")/miniswarm" --exclude '*.tmp' --sparse --hole-detection=raw -czf "$out/state.tar.gz" .
