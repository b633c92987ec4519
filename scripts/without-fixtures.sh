#!/bin/bash
# Runs a command without the engines, images and old releases that make targets keep in /var/lib/miniswarm-*:
#   scripts/without-fixtures.sh make test
# The command sees those directories empty and read-only. Other processes are not affected.
set -euo pipefail

die() {
	echo "without-fixtures: $*" >&2
	exit 1
}

hide_fixtures() {
	local dir
	for dir in /var/lib/miniswarm-*; do
		# The labs' directory has no fixtures, only the hosts that are running.
		if [ -d "$dir" ] && [ "$dir" != /var/lib/miniswarm-lab ]; then mount -t tmpfs -o ro hidden "$dir"; fi
	done
}

[[ $# -gt 0 && $1 != -* ]] || die "give a command to run, such as: make test"
unshare --mount true 2>/dev/null ||
	die "cannot create a mount namespace; run this as root, or in a container with --privileged"
# Go's test cache ignores files outside the module, and would repeat a result from when the fixtures were there.
GOFLAGS="$(go env GOFLAGS) -count=1"
export GOFLAGS
exec unshare --mount bash -euc "$(declare -f hide_fixtures); hide_fixtures; exec \"\$@\"" without-fixtures "$@"
