#!/bin/bash
# Builds the released commits from which the tests upgrade real hosts, and keeps the binaries:
#   scripts/old-releases.sh [gate | --path COMMIT]
# gate builds only what make test-gate and make apps need. --path prints where a commit's binary is, and builds nothing.
# It is silent when nothing is missing.
set -euo pipefail
cd "$(dirname "$0")/.."

root=/var/lib/miniswarm-releases
commits=(0a9e312a 9276f4d1 075d2c46 3b4cba4d 30e72a3a d2f4ce09)
# The tests of test/e2e/gate.txt need the latest release, 0.9 for TestUpgradeCuresLargeRequests, and 0.6 for
# TestDockerUser. make apps also needs 0.8.
gate=("${commits[-1]}" 9276f4d1 3b4cba4d 30e72a3a)
# A release reports its number with its commit.
declare -A numbers=([0a9e312a]=0.5 [9276f4d1]=0.6 [075d2c46]=0.7 [3b4cba4d]=0.8 [30e72a3a]=0.9 [d2f4ce09]=0.10)

die() {
	echo "setup: $*" >&2
	exit 1
}

build() (
	commit=$1
	echo "setup: building release $commit in $root"
	mkdir -p "$root"
	work=$(mktemp -d "$root/.new.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	git archive "$commit" | tar -x -C "$work" ||
		die "this clone lacks commit $commit; a shallow clone needs 'git fetch --unshallow'"
	CGO_ENABLED=0 go -C "$work" build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=${numbers[$commit]}+$commit" \
		-o miniswarm ./cmd/miniswarm
	mv "$work/miniswarm" "$root/$commit"
)

case ${1:-} in
"") ;;
gate) commits=("${gate[@]}") ;;
--path)
	[ -x "$root/$2" ] || die "release $2 is not built. Run scripts/setup.sh test-all as root."
	exec echo "$root/$2"
	;;
*) die "unknown argument \"$1\"; use gate, or --path COMMIT" ;;
esac
for commit in "${commits[@]}"; do
	if ! [ -x "$root/$commit" ]; then build "$commit"; fi
done
