#!/bin/bash
# The Makefile's long recipes. Run them with make, which sets Go's flags; `make help` names the variables.
# scripts/release-check.sh sets MINISWARM_TEST_RECORD to the directory in which testrun records the results.
set -euo pipefail
trap 'exit 130' INT

# The engine of the end-to-end tests: 20.10, 26.1, 28.5 or a directory. All other tests on real hosts use the oldest.
engine=${ENGINE:-28.5}
if [ -e "$engine" ]; then engine=$(realpath -s "$engine"); fi
on_engine=(MINISWARM_LAB=1 "MINISWARM_LAB_ENGINE=$engine")
on_oldest="MINISWARM_LAB=1 MINISWARM_LAB_ENGINE=20.10"
seed=${SEED:-$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')}
record=${MINISWARM_TEST_RECORD:-}

# The end-to-end tests and the simulator run without the race detector: they would take ten times as long. So do
# the packages that start no goroutine.
without_race='/(repo|e2e|oracle|sim|orchestrator|scheduler|simulate|scenario|plan|compose|autoscale|usage|verdict'
without_race+='|queueing|sizing)$'
oldest_sample='^Test(Smoke|PublishedPorts|Names|ContainerSettings|NetworksForStockTools|EngineGone|EngineRestart'
oldest_sample+='|FirstHealthCheck|ServerSeesItsClientContainer)$'
lan_sample='^Test(Smoke|PublishedPorts|Names|IPv6|UpgradeFromLatestRelease|TrafficLeavesBeforeTasksAreReplaced)$'
packages=$(go list ./... | sed 's|^github.com/miniswarm/miniswarm|.|')
race_packages=$(grep -Ev "$without_race" <<<"$packages" | xargs)
other_packages=$(grep -E "$without_race" <<<"$packages" | xargs)

# The steps of testrun. Tests on real hosts need -count=1: the go command does not see that they build miniswarm.
# Labs run only beside other labs. The simulator would starve their daemons, and Chromium would give up its requests
# whenever a lab adds an address to the machine.
e2e="go test -count=1 ./test/e2e"
all_e2e="${on_engine[*]} MINISWARM_TEST_ALL=1 $e2e -tags browser -timeout 180m -parallel 3"
e2e_variants=(
	"$on_oldest $e2e -timeout 20m -run $oldest_sample"
	"${on_engine[*]} MINISWARM_E2E_NETWORK=lan $e2e -timeout 20m -run $lan_sample"
	"${on_engine[*]} MINISWARM_LAB_ENCRYPT=1 $e2e -timeout 20m -run ^Test(PublishedPorts|Names|UnderLoad)$"
)
swarm="$on_oldest go test -count=1 -timeout 60m ./test/oracle -run TestScripts"
# The known differences are those of one engine.
compose="MINISWARM_LAB=1 MINISWARM_LAB_ENGINE=28.5 go test -count=1 -timeout 60m ./test/oracle/compose -run TestAgainst"
swarmkit="go -C scheduler/swarmkit test -timeout 40m -parallel 100 ."
browser_and_packaging=("go test -tags browser ./internal/ui -run TestPage" "go -C packaging test ./...")
race="CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 go test -race -timeout 40m $race_packages"
with_variants="./raftstore/... ./cluster/... ./ingress ./node ./node/internal/recovery ./manager/backup"
all_packages=(
	"MINISWARM_TEST_ALL=1 go test -p 1 -timeout 40m ${other_packages/.\/test\/e2e /} $with_variants"
	"${browser_and_packaging[@]}" wait "$on_oldest $race"
)

testrun() { go run ./internal/testkit/testrun -steps 2 -record "$record" "$@"; }

# stream FILTER WORD... runs one step, and shows its output through FILTER unless testrun records it.
stream() {
	local filter=$1 IFS=$'\t'
	shift
	if [ -n "$record" ]; then testrun "$*"; else env "$@" | "$filter"; fi
}

show_apps() {
	mkdir -p out
	echo "out/apps.log gets every command and its output."
	tee out/apps.log | grep --line-buffered -E '^(\| |ok|FAIL|panic| *--- FAIL)|no application'
}

show_chaos() { grep --line-buffered -Ev '^=== | level=|==> daemon|^ *$'; }

case ${1:-} in
test) testrun "go test -short ./..." "MINISWARM_LAB=1 $e2e -run ^TestSmoke$" ;;
test-short) testrun "go test -short ./..." ;;
test-gate)
	sample=$(awk '/^Test/ { print $1 }' test/e2e/gate.txt | paste -sd '|')
	testrun "${on_engine[*]} $e2e -timeout 60m -parallel 3 -run ^($sample)$" wait "$compose" wait \
		"${browser_and_packaging[@]}" wait "go test $other_packages" "$swarmkit" wait "$race"
	;;
test-all) testrun "$all_e2e" wait "${e2e_variants[@]}" "$swarm" wait "$swarmkit -seeds 3000" "${all_packages[@]}" ;;
# These two are test-gate and test-all without their samples of each other, of apps and of oracle.
check-gate) testrun "${all_packages[@]}" ;;
check-e2e) testrun "$all_e2e -skip ^TestMosquittoLifecycle$" wait "${e2e_variants[@]}" ;;
oracle) testrun "$swarm -parallel 6 -all" wait "$compose -all" wait "$swarmkit -seeds 10000" ;;
apps)
	stream show_apps "${on_engine[@]}" MINISWARM_APPS="${APP:-all}" \
		go test -count=1 -timeout 120m -parallel 4 -v ./test/e2e -run '^TestLifecycle$'
	;;
chaos)
	echo "out/chaos gets each run's commands and their output."
	stream show_chaos "${on_engine[@]}" go test -count=1 -timeout 0 -parallel 2 -v ./test/e2e -run '^TestChaos$' \
		-chaos.out "$PWD/out/chaos" -chaos.seed "$seed" -chaos.seeds "${SEEDS:-1}" -chaos.events "${EVENTS:-20}" \
		${SCRIPT:+-chaos.script "$(realpath -m "$SCRIPT")"}
	;;
test-vms)
	make --no-print-directory "$OLD_PACKAGE" packages ARCHS=amd64 CLIENTS=
	rm -rf out/vms
	go build -ldflags '-s -w' -o out/vms/ ./examples/prime ./test/e2e/testdata/witness
	cp "$OLD_PACKAGE" out/vms/old.deb
	cp out/packages/*.deb out/vms/new.deb
	image=$(scripts/vm-image.sh --path)
	# The namespaces keep the test's traffic off the machine's network, and end the virtual machines with the test.
	# VM_TEST=TestAgainstSwarm counts failed requests beside Docker Swarm instead.
	stream cat MINISWARM_VM_IMAGE="$image" go test -count=1 -timeout 120m -v \
		-exec 'unshare --net --pid --kill-child --mount-proc' ./test/vms -run "^${VM_TEST:-TestVMs}$"
	;;
sim)
	flags=(-seeds "${SEEDS:-1000}")
	if [ -n "${SEED:-}" ]; then flags=(-v -seed "$SEED" -times "${TIMES:-1}" ${LOGS:+-logs}); fi
	set -x # shows the seed
	MINISWARM_TEST_SEED=$seed go test -count=1 -timeout 600m ./test/sim -run 'TestSeeds|TestStacks|TestCanaries' "${flags[@]}" \
		${MEMBERS:+-members}
	;;
soak)
	echo "To get the same seeds again, run: make soak SEED=$seed"
	seeded=(env MINISWARM_TEST_ALL=1 "MINISWARM_TEST_SEED=$seed")
	# The packages whose tests import testseed, in any module. test/repo checks that all randomized tests do.
	dirs=$(grep -rl --include='*_test.go' '/internal/testkit/testseed"$' . | xargs dirname | sort -u)
	failed=
	for dir in $dirs; do
		case $dir in
		./scheduler/swarmkit) flags=(-parallel 100 -seeds 10000) ;;
		./test/sim) flags=(-seeds "${SEEDS:-1000}" -timeout 600m) ;;
		*) flags=() ;;
		esac
		"${seeded[@]}" go -C "$dir" test -count=1 -timeout 60m . "${flags[@]}" || failed+=" $dir"
	done
	"${seeded[@]}" make --no-print-directory chaos SEED="$seed" SEEDS=6 || failed+=" chaos"
	[ -z "$failed" ] || { echo "Failed:$failed. To repeat this, run: make soak SEED=$seed" && exit 1; }
	make --no-print-directory fuzz
	;;
lint)
	unformatted=$(gofmt -l .)
	[ -z "$unformatted" ] || { echo "gofmt -w $unformatted" && exit 1; }
	set -x
	go vet -tags browser ./...
	go -C packaging vet ./...
	go -C scheduler/swarmkit vet .
	go -C packaging run ./site -vet
	go run ./internal/testkit/crossvet darwin/arm64 windows/amd64
	go tool staticcheck -tags browser ./...
	shellcheck {packaging,node/testdata,scripts,test/images,internal/lab,test/vms/testdata}/*.sh test/images/*.entrypoint .ci/run
	tsc -p internal/ui
	make --no-print-directory vuln
	;;
bench)
	set -x
	go build -o bin/ ./test/benchmarks ./test/benchmarks/fleet
	export MINISWARM_LAB_ENGINE=$engine
	for name in million scale writes restart churn cluster freeze overload deploy replace takeover anonymous; do
		bin/benchmarks $name
	done
	for name in idle volumes backup; do bin/benchmarks $name; done
	bin/benchmarks directory -mib 1024
	for name in proxy prime database; do bin/benchmarks $name; done
	for n in 100 500 1000 2000 5000; do bin/fleet -nodes $n; done
	go test -run '^$' -bench LargeTable -benchtime 100x ./ingress ./agent/internal/dataplane
	go test -run '^$' -bench Paths -benchtime 5x ./ingress
	go test -run '^$' -bench ClientAddress -benchtime 3x ./ingress
	go test -run '^$' -bench EndpointChange ./ingress
	go test -run '^$' -bench Zones -benchtime 10x ./ingress
	go test -run '^$' -bench . -benchmem -timeout 60m ./scheduler ./orchestrator ./raftstore ./ingress/lb
	;;
*) echo "suites: unknown suite \"${1:-}\"; 'make help' lists the targets" >&2 && exit 1 ;;
esac
