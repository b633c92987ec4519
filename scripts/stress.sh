#!/bin/bash
# Repeats the tests of the test files that differ from a commit, while a busy loop runs on every processor:
#   scripts/stress.sh [COMMIT] [COUNT]
# A test that fails only here is wrong about time, or has found a fault.
set -euo pipefail
cd "$(dirname "$0")/.."
since=${1:-HEAD} count=${2:-20}

changed=$(git diff --name-only --diff-filter=d "$since" -- '*_test.go' && git ls-files --others --exclude-standard '*_test.go')
declare -A tests # as a pattern, by package
for file in $changed; do
	tests[$(dirname "$file")]+=$(sed -n 's/^func \(Test[A-Za-z0-9_]*\)(t \*testing.T).*/|\1/p' "$file" | tr -d '\n')
done
if [ -z "$changed" ]; then
	echo "no test file differs from $since; name an earlier commit, as in: make stress SINCE=HEAD~3" >&2
	exit 1
fi

loops=()
trap 'kill "${loops[@]}"' EXIT
for _ in $(seq "$(nproc)"); do
	while :; do :; done &
	loops+=($!)
done
failed=0
for package in "${!tests[@]}"; do
	if [ -n "${tests[$package]}" ]; then
		go -C "$package" test -timeout 600m -count "$count" -run "^(${tests[$package]#|})\$" . || failed=1
	fi
done
exit $failed
