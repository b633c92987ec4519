#!/bin/bash
# Makes the root file system of the test's hosts that boot systemd: Debian 13 with Docker Engine, sshd and firewalls.
#   scripts/systemd-base.sh [--path]
# It is silent when that exists. --path prints where it is, and makes nothing.
set -euo pipefail

root=/var/lib/miniswarm-systemd
mirror=${DEBIAN_MIRROR:-http://deb.debian.org/debian}
release=trixie
packages=systemd,systemd-sysv,dbus,docker.io,docker-cli,openssh-server,ufw,nftables,needrestart,iproute2,curl,procps
# Another list of packages makes another base.
base=$root/$(echo "$release $packages" | sha256sum | cut -c -16)

die() {
	echo "setup: $*" >&2
	exit 1
}

if [ "${1:-}" = --path ]; then exec echo "$base"; fi
if [ -d "$base" ]; then exit; fi
[ "$(id -u)" = 0 ] || die "the base of hosts that boot systemd is missing. Run scripts/setup.sh test-all as root."

echo "setup: installing Debian $release for hosts that boot systemd in $base"
mkdir -p "$root"
exec 9<"$root"
flock 9
if [ -d "$base" ]; then exit; fi
work=$root/.new
rm -rf --one-file-system "$work"
mkdir "$work"
trap 'rm -rf --one-file-system "$work"' EXIT
# What mmdebstrap mounts ends with its namespace, even if it is killed.
if ! unshare --mount mmdebstrap --mode=root --variant=apt --include="$packages" \
	--aptopt='Acquire::Retries "5"' --keyring=/usr/share/keyrings/debian-archive-keyring.gpg \
	"$release" "$work/root" "deb $mirror $release main" >"$work/log" 2>&1 </dev/null; then
	tail -n 20 "$work/log" >&2
	die "mmdebstrap could not install Debian $release from $mirror"
fi
sync --file-system "$work"
mv -T "$work/root" "$base"
