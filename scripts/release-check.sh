#!/bin/bash
# make release-check: runs every suite that has not yet passed on this commit. out/release-check/COMMIT/SUITE has a log
# for each attempt, named after its start time, the files of testrun -record, and "passed" once the suite has passed.
set -euo pipefail
shopt -s nullglob

# A fix starts the check over, so the longest suites come last.
suites=(lint check-gate oracle test-vms check-readme chaos apps check-e2e)

die() {
	echo "release-check: $*" >&2
	exit 1
}

is_clean() { [[ $(git rev-parse HEAD) == "$commit" && -z $(git status --porcelain --untracked-files=normal) ]]; }

# edited_during DIR also notices an edit that was undone.
edited_during() {
	local file
	while IFS= read -rd '' file; do
		if [ "$file" -nt "$1/began" ]; then return 0; fi
	done < <(git ls-files -z)
	return 1
}

# run SUITE fails only if the check must stop. The subshell keeps the lock if this script is killed. The suite does not
# inherit the lock, because the hosts of a lab can outlive it.
run() (
	dir=$state/$1 status=0
	log=$dir/$EPOCHSECONDS.log
	trap 'exit 130' INT TERM HUP
	mkdir -p "$dir"
	if edited_during "$dir"; then rm -f "$dir"/*.tsv; fi # an interrupted attempt may have tested other files
	touch "$dir/began" "$dir/failures"
	earlier_failures=$(stat -c %s "$dir/failures")
	echo "$(date +%T) make $1 >$log"
	MINISWARM_TEST_RECORD=$PWD/$dir make "$1" >>"$log" 2>&1 </dev/null 9>&- || status=$?
	echo "exit status $status" >>"$log"
	if ! is_clean || edited_during "$dir"; then
		rm -f "$dir"/*.tsv
		truncate -s "$earlier_failures" "$dir/failures"
		die "the tree changed during $1, which therefore starts over; restore $commit, and run the check again"
	fi
	if [ $status = 0 ]; then touch "$dir/passed"; else echo "see $log" >>"$dir/failures"; fi
	sync -f "$dir"
	row "$1"
)

# row SUITE prints the result, the duration of all attempts, and the failures.
row() {
	local dir=$state/$1 result="not run" seconds=0 log
	for log in "$dir"/*.log; do
		result=interrupted
		seconds=$((seconds + $(stat -c %Y "$log") - $(basename "$log" .log)))
	done
	if [ -e "$dir/passed" ]; then result=passed; fi
	if [ -s "$dir/failures" ]; then result=FAILED; fi
	if [[ -s $dir/failures && -e $dir/passed ]]; then result="passed only on a second run"; fi
	printf '%-14s %4d min %2d s  %s\n' "$1" $((seconds / 60)) $((seconds % 60)) "$result"
	if [ -s "$dir/failures" ]; then tail -n 20 "$dir/failures" | sed 's/^/    /'; fi
	if [[ $1 == lint && -n ${log:-} ]]; then sed -n '/no module was checked/s/^/    /p' "$log"; fi
	total=$((${total:-0} + seconds))
}

summarize() {
	printf '\nCommit %s, chaos seeds %d to %d\n' "$commit" "$SEED" $((SEED + SEEDS - 1))
	row check-fixtures
	total=0
	for suite in "${suites[@]}"; do row "$suite"; done
	echo "$((total / 60)) min without the fixtures"
}

unset "${!MINISWARM_@}" MAKEFLAGS APP ENGINE EVENTS SCRIPT VM_TEST PUBLIC_IMAGES DEBIAN_RELEASE VERSION
narrowing='-(test\.)?(run|skip|short|list|count|exec)'
if [[ $(go env GOFLAGS) =~ $narrowing ]]; then die "${BASH_REMATCH[0]} selects tests; remove it from GOFLAGS"; fi
commit=$(git rev-parse HEAD)
is_clean || die "the tree has uncommitted changes; commit or remove what 'git status' lists"
[ "$(id -u)" = 0 ] || die "the suites need root; run the command as root"
exec 9>/run/miniswarm-release-check.lock
flock --nonblock 9 || die "another check, or its last suite, is still running; wait until it ends"

state=out/release-check/${commit:0:12}
if ! [ -s "$state/seed" ]; then
	go clean -testcache # steps with several packages continue from this cache
	mkdir -p "$state"
	od -An -N4 -tu4 /dev/urandom | tr -d ' ' >"$state/seed"
fi
SEED=$(<"$state/seed")
export SEED SEEDS=4 MINISWARM_TEST_STRICT=1
trap 'summarize | tee "$state/summary.txt"' EXIT
trap 'exit 130' INT TERM HUP

rm -f "$state"/check-fixtures/{passed,failures} # a failed download says nothing about the commit
run check-fixtures
[ -e "$state/check-fixtures/passed" ] || die "the fixtures could not be installed, so no suite has run"
for suite in "${suites[@]}"; do
	if ! [ -e "$state/$suite/passed" ]; then run "$suite"; fi
done
[ -z "$(find "$state" -name failures -size +0)" ] ||
	die "a suite has failed; commit a fix, or remove $state/SUITE if the cause was a download"
