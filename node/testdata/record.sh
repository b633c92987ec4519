#!/bin/bash
# Records what a release stores, for TestStoredData. Run it as root, from the top of the repository:
#   node/testdata/record.sh 0.10 "$(scripts/old-releases.sh --path d2f4ce09)"
#   go test ./node -run TestStoredData -update
# Then compare content.txt with printed.txt, which the release itself has printed.
# The keys in the files belong to this cluster alone, which is removed at the end.
set -euo pipefail
minor=${1#0.} binary=$(realpath "$2") out=$PWD/node/testdata/releases/$1 key=$PWD/node/testdata/format1/backup.key
work=$(mktemp -d)
export MINISWARM_LAB_NAME=release$minor
trap '"$binary" lab down; rm -r "$work"' EXIT
since() { [ "$minor" -ge "${1#0.}" ]; }
miniswarm() { "$binary" "$@"; }
await() {
	for _ in $(seq 240); do
		if miniswarm "${@:2}" | grep -E "$1" >/dev/null; then return; fi
		sleep 0.5
	done
	echo "'miniswarm ${*:2}' does not print $1" >&2
	return 1
}

CGO_ENABLED=0 go build -o "$work/keeper" ./node/testdata/keeper
miniswarm lab up --nodes 2 --no-cluster
environment=$(miniswarm lab env vm1)
eval "$environment"
socket=${MINISWARM_HOST#unix://} image=$LAB_REGISTRY/keeper:1
state=$(dirname "$socket")/miniswarm
rm -rf "$out"
mkdir -p "$out"
cd "$work"
tar -c keeper | docker import -c 'ENTRYPOINT ["/keeper"]' - "$image"
docker push "$image"

# With this interval, a snapshot has the first objects and the log has the last.
miniswarm init --advertise-addr eth0 --cert-expiry 170000h --snapshot-interval 30 >/dev/null
printf 'open sesame' | miniswarm secret create password -
printf 'colour=blue' | miniswarm config create settings -

# The cluster's own CA issues the certificate of a name in .internal.
labels='{}'
if since 0.3; then labels='{miniswarm.domain: "shop.internal:8000"}'; fi
cat >compose.yml <<EOF
version: "3.8"
services:
  db:
    image: $image
    command: [/data/rows]
    volumes: ["db:/data"]
    stop_grace_period: 1s
  web:
    image: $image
    command: [/page]
    ports: ["8080:8000"]
    secrets: [password]
    configs: [settings]
    environment: {RELEASE: "\${RELEASE}"}
    stop_grace_period: 1s
    deploy: {labels: $labels, placement: {constraints: [node.role==manager]}, update_config: {monitor: 1s}}
EOF
cat >objects.yml <<EOF
volumes: {db: {}}
secrets: {password: {external: true}}
configs: {settings: {external: true}}
EOF
cat compose.yml objects.yml | RELEASE=1 miniswarm stack deploy -c - shop
await 'shop_db .* 1/1' service ls

manager=$(miniswarm node inspect --format '{{.ManagerStatus.Addr}}' vm1)
miniswarm lab exec vm2 -- "$binary" join --advertise-addr eth0 --token "$(miniswarm token -q worker)" "$manager"
await 'vm2 +Ready' node ls
cat >>compose.yml <<EOF
  notes:
    image: $image
    command: [/notes/text]
    volumes: [/notes]
    stop_grace_period: 1s
    deploy: {placement: {constraints: [node.hostname==vm2]}}
EOF
cat compose.yml objects.yml | RELEASE=2 miniswarm stack deploy -c - shop
await 'shop_notes .* 1/1' service ls
await completed service inspect --format '{{.UpdateStatus.State}}' shop_web

if since 0.3; then
	await shop_db volume ls
	miniswarm volume move shop_db vm2
	await 'shop_db .* 1/1' service ls
fi
if since 0.4; then
	ssh-keygen -q -t ed25519 -N '' -C ci -f ci
	miniswarm access create ci --deploy shop --port 8080 --ssh-key ci.pub
	miniswarm backup --all --key-file "$key" "$out/full.backup"
fi

miniswarm lab fail vm2
await 'vm2 +Down' node ls
await 'Pending' service ps shop_notes

# The manager moves to loopback, so that the test cannot reach another machine.
miniswarm lab fail vm1
jq '(.ListenAddr, .AdvertiseAddr, .Managers[0].Addr) = "127.77.0.1:42377" | del(.Interface)' "$state/state.json" >moved
cat moved >"$state/state.json"
miniswarm lab start vm1
await 127.77.0.1 node inspect --format '{{.ManagerStatus.Addr}}' vm1
await 'Failed|Complete' service ps shop_web
await 'shop_web .* 1/1' service ls
await 'vm2 +Down' node ls

miniswarm backup --key-file "$key" "$out/state.backup"
if since 0.2; then miniswarm record --duration 0s "$out/recording.jsonl.gz"; fi
for kind in swarm nodes services tasks secrets configs networks/shop_default; do
	curl -fsS --unix-socket "$socket" "http://node/$kind" >"$out/${kind%/*}.json"
done
commands=("node ls" "service ls" "stack ps --no-trunc shop")
if since 0.3; then commands+=("stack history shop" "volume ls" "domain ls"); fi
if since 0.4; then commands+=("access ls"); fi
for command in "${commands[@]}"; do
	echo "\$ miniswarm $command"
	# shellcheck disable=SC2086 # the command has several words
	miniswarm $command 2>&1
done >"$out/printed.txt"
miniswarm lab fail vm1
tar -C "$state" --exclude '*.tmp' --sparse --hole-detection=raw -czf "$out/state.tar.gz" .
