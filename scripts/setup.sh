#!/bin/bash
# Installs what this project needs on a Debian machine and is missing, and nothing else:
#   scripts/setup.sh [demo|test|test-gate|test-all|engines|lint|bench|site|fresh-machine|vms]
# The lists below name each set's packages, and the last lines its fixtures: engines, images and old releases.
# It removes no package, and disables only the services that it has just installed.
# Where no lab can run, it says so before it installs anything.
# It is silent when nothing is missing, and needs root only when something is.
set -euo pipefail

what=${1:-demo}

say() { echo "setup: $*"; }
die() {
	say "$*" >&2
	exit 1
}

# Programs and the Debian packages they come in. The engine may as well come from Docker's own repository: only the
# programs count.
need=(
	dockerd:docker.io containerd:containerd runc:runc docker-registry:docker-registry
	iptables:iptables nft:nftables ip:iproute2 nsenter:util-linux mount:mount mkfs.ext4:e2fsprogs modprobe:kmod
	sysctl:procps
)
tests=(rsync:rsync bsdtar:libarchive-tools sqlite3:sqlite3 named:bind9)
gate=(
	"${tests[@]}" pg_ctlcluster:postgresql mkdocs:mkdocs curl:curl ssh:openssh-client sshd:openssh-server
	gcc:gcc git:git chromium:chromium certutil:libnss3-tools
)
case $what in
demo | engines) ;;
test) need+=("${tests[@]}") ;;
test-gate) need+=("${gate[@]}") ;;
test-all) need+=("${gate[@]}" jq:jq restic:restic locust:python3-locust prometheus:prometheus cfssl:golang-cfssl mmdebstrap:mmdebstrap systemd-nspawn:systemd-container) ;;
bench) need+=(wrk:wrk restic:restic h2load:nghttp2-client haproxy:haproxy rsync:rsync ssh:openssh-client sshd:openssh-server) ;;
lint) need=(gcc:gcc shellcheck:shellcheck tsc:node-typescript) ;;
site) need=(mkdocs:mkdocs) ;;
fresh-machine) need=(mmdebstrap:mmdebstrap git:git mount:mount) ;;
vms)
	need=(
		qemu-system-x86_64:qemu-system-x86 qemu-img:qemu-utils mmdebstrap:mmdebstrap mke2fs:e2fsprogs ip:iproute2
		ssh:openssh-client git:git
	)
	;;
*) die "unknown set \"$what\"; use demo, test, test-gate, test-all, engines, lint, bench, site, fresh-machine or vms" ;;
esac
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin

no_lab() {
	cat >&2 <<-END
		setup: this machine cannot run the simulated hosts of a lab: $*.
		Nothing was installed or compiled. These work without a lab:
		  go run ./cmd/miniswarm ui --sandbox 5    the scheduler on simulated machines, in a browser
		  make test-short                          the tests that need neither root nor engines
	END
	exit 1
}

# Engines need control groups. An init system mounts them; a machine without one may not have them.
check_cgroups() {
	local groups=/sys/fs/cgroup
	if [ -d $groups/devices ]; then
		groups=$groups/devices
	elif ! [ -e $groups/cgroup.controllers ]; then
		mount -t cgroup2 -o nosuid,nodev,noexec cgroup2 $groups 2>/dev/null ||
			no_lab "it has no control groups, and they cannot be mounted on $groups"
		say "mounted cgroups on $groups"
	fi
	[ -w $groups ] || no_lab "its control groups in $groups are read-only; start a container with --privileged"
}

check_lab() {
	[ "$(uname -s)" = Linux ] || no_lab "they are made of Linux namespaces, and this is $(uname -s)"
	[ "$(id -u)" = 0 ] || no_lab "that needs root; run the command as root"
	unshare --mount --net --pid --fork true 2>/dev/null ||
		no_lab "it may not create namespaces; start a container with --privileged"
	check_cgroups
}

needs_lab() { [[ $what != lint && $what != site && $what != vms ]]; }

if needs_lab; then check_lab; fi
if [ "$what" = vms ] && ! unshare --mount --net --pid --fork true 2>/dev/null; then
	die "the virtual machines need their own namespaces; run the command as root, or in a container with --privileged"
fi
if ! command -v go >/dev/null; then
	die "the go command is missing, and Debian's is too old: install the release that go.mod names ($(sed -n 's/^go //p' "$(dirname "$0")/../go.mod")) from https://go.dev/dl/ and put it on PATH"
fi

missing=()
for entry in "${need[@]}"; do
	package=${entry#*:}
	if ! command -v "${entry%%:*}" >/dev/null && [[ " ${missing[*]} " != *" $package "* ]]; then
		missing+=("$package")
	fi
done
# A module of Debian's Python, without a program of its own.
if [ "$what" = test-all ] && ! /usr/bin/python3 -c 'import uvicorn' 2>/dev/null; then
	missing+=(python3-uvicorn)
fi
# The theme of the manual is a folder in Debian 12, and a module elsewhere.
if [[ " ${need[*]} " == *" mkdocs:mkdocs "* ]] && ! [ -d /usr/share/mkdocs/themes/material ] &&
	! /usr/bin/python3 -c 'import material' 2>/dev/null; then
	missing+=(mkdocs-material)
fi
# The compiler alone does not link: it wants the C library's headers.
if [[ " ${need[*]} " == *" gcc:gcc "* ]] && ! [ -e /usr/include/stdlib.h ]; then
	missing+=(libc6-dev)
fi
# Engines and test images come from Debian's archive, whose keys Ubuntu does not install.
if [[ $what =~ ^(engines|bench|vms|fresh-machine|test-) ]] && ! [ -e /usr/share/keyrings/debian-archive-keyring.gpg ]; then
	missing+=(debian-archive-keyring)
fi

# Packages with services start them when they are installed. A second engine would fight with nobody, but nobody
# asked for one: while this runs, Debian's own switch for that says no, and is then put back as it was.
policy=/usr/sbin/policy-rc.d
kept=
restore() {
	trap - EXIT
	rm -f "$policy"
	if [ -n "$kept" ]; then mv "$kept" "$policy"; fi
}
forbid_services() {
	if [ -e "$policy" ]; then
		kept=$policy.before-miniswarm-setup
		mv "$policy" "$kept"
	fi
	trap restore EXIT
	printf '#!/bin/sh\nexit 101\n' >"$policy"
	chmod 755 "$policy"
}

# absent_units prints the units of the packages above that the machine does not have.
absent_units() {
	[ -d /run/systemd/system ] || return 0
	local unit
	for unit in {docker,ssh}.{service,socket} {containerd,docker-registry,prometheus,haproxy,postgresql,named}.service; do
		if [ "$(systemctl show --property LoadState --value "$unit")" = not-found ]; then echo "$unit"; fi
	done
}

# disable_units UNIT... keeps units from starting at the next boot: Debian enables what it installs.
disable_units() {
	local unit enabled=()
	for unit; do
		if systemctl -q is-enabled "$unit" 2>/dev/null; then enabled+=("$unit"); fi
	done
	if [ ${#enabled[@]} = 0 ]; then return; fi
	systemctl -q disable "${enabled[@]}"
	say "the new units ${enabled[*]} are stopped and disabled, because a lab runs its own servers." \
		"To use one, run: systemctl enable --now UNIT"
}

install_packages() {
	command -v apt-get >/dev/null || die "missing: $*. There is no apt-get here to install them with; install their counterparts by hand."
	[ "$(id -u)" = 0 ] || die "missing: $*. Run scripts/setup.sh $what as root to install them."
	say "installing $* (Debian packages; no service is started)"
	local log absent status=0
	log=$(mktemp)
	mapfile -t absent < <(absent_units)
	forbid_services
	# On Ubuntu, apt's needrestart hook would restart the machine's own services.
	export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
	{ apt-get update -q && apt-get install -q -y --no-install-recommends --no-remove "$@"; } >"$log" 2>&1 </dev/null ||
		status=$?
	restore
	disable_units "${absent[@]}" # a failed run may have installed some packages
	if [ $status != 0 ]; then
		tail -n 20 "$log" >&2
		die "apt-get could not install $*; the full log is $log." \
			"No package was removed. If one conflicts, remove it or install the missing programs yourself."
	fi
	rm -f "$log"
}

if [ ${#missing[@]} -gt 0 ]; then install_packages "${missing[@]}"; fi
# Since Debian 13, the docker command is a package of its own.
if [[ " ${need[*]} " == *" dockerd:"* ]] && ! command -v docker >/dev/null; then install_packages docker-cli; fi

scripts=$(dirname "$0")
if [[ $what == engines || $what == bench || $what == test-* ]]; then "$scripts/engines.sh"; fi
if [[ $what == bench || $what == test-* ]]; then "$scripts/stand-ins.sh"; fi
if [ "$what" = vms ]; then "$scripts/vm-image.sh"; fi
if [[ $what == bench || $what == test-gate ]]; then "$scripts/old-releases.sh" gate; fi
if [ "$what" = test-all ]; then
	"$scripts/old-releases.sh"
	"$scripts/systemd-base.sh"
fi
