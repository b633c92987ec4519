#!/bin/bash
# Compiles and vets the command's packages for each SYSTEM/ARCH in the arguments.
set -euo pipefail
cd "$(dirname "$0")/.."

# The tests are for Linux. go vet has no flag to leave them out, so an overlay hides them.
overlay=$(mktemp)
trap 'rm -f "$overlay"' EXIT
hidden=$(find "$PWD" -name '*_test.go' -printf '"%p": "",')
echo "{\"Replace\": {${hidden%,}}}" >"$overlay"

for platform in "$@"; do
	export GOOS=${platform%/*} GOARCH=${platform#*/}
	ours=$(go list -deps -f '{{with .Module}}{{if .Main}}{{$.ImportPath}}{{end}}{{end}}' ./cmd/miniswarm)
	# Without optimization, the compiler needs less time.
	xargs go vet -overlay "$overlay" -gcflags 'all=-N -l -dwarf=false' <<<"$ours"
done
