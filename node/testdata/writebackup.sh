#!/bin/bash
# Writes a backup for TestReleasedBackups with a released binary. Run it from the top of the repository:
#   node/testdata/writebackup.sh BINARY FILE
# The daemon has no engine, listens on loopback, and is removed at the end.
set -euo pipefail
binary=$(realpath "$1") dir=$(mktemp -d)
export MINISWARM_HOST=unix://$dir/socket
"$binary" daemon --no-data-plane --engine "unix://$dir/none" --socket "$dir/socket" --state-dir "$dir/state" \
	--run-dir "$dir/run" 2>"$dir/log" &
daemon=$!
trap 'kill $daemon; wait; rm -r "$dir"' EXIT
until [ -S "$dir/socket" ]; do kill -0 $daemon && sleep 0.1 || exit 1; done
"$binary" init --cert-expiry 170000h --listen-addr 127.77.0.1:42377 --advertise-addr 127.77.0.1:42377 >/dev/null
printf 'open sesame' | "$binary" secret create password -
"$binary" service create -d --no-resolve-image --name web --secret password --mount src=data,dst=/data \
	127.77.0.1:1/web:1
"$binary" backup --force --key-file node/testdata/format1/backup.key "$2"
