#!/bin/bash
# Unpacks Docker Engines from Debian's releases for the lab (miniswarm lab up --engine 28.5), without installing them:
#   scripts/engines.sh [VERSION...]
# The machine's own list of packages is not changed. It is silent when nothing is missing.
set -euo pipefail

root=/var/lib/miniswarm-engines
mirror=${DEBIAN_MIRROR:-http://deb.debian.org/debian}
declare -A releases=([20.10]=bookworm [26.1]=trixie [28.5]=forky)

die() {
	echo "setup: $*" >&2
	exit 1
}

# runc stays the machine's: the one of a newer release needs a newer C library.
unpack() (
	version=$1 release=$2
	echo "setup: unpacking Docker Engine $version from Debian $release into $root/$version"
	work=$(mktemp -d "$root/.new.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	cd "$work"
	mkdir -p lists/partial cache files engine
	echo "deb [target=Packages signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release main" >sources.list
	apt=(apt-get -q -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::status=/dev/null
		-o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache" -o APT::Sandbox::User=root)
	if ! { "${apt[@]}" update && "${apt[@]}" download docker.io containerd; } >log 2>&1 </dev/null; then
		tail -n 20 log >&2
		die "apt-get could not download docker.io and containerd of Debian $release from $mirror"
	fi
	for package in ./*.deb; do dpkg -x "$package" files; done
	find files -type f -perm -u+x \( -name dockerd -o -name docker-proxy -o -name containerd -o -name 'containerd-shim*' \) \
		-exec mv -t engine {} +
	have=$(engine/dockerd --version) || die "dockerd of Debian $release does not run on this machine"
	[[ $have == *" $version."* ]] || echo "setup: Debian $release has moved on; $root/$version is $have" >&2
	mv -T engine "$root/$version"
)

[ $# -gt 0 ] || set -- "${!releases[@]}"
for version in "$@"; do
	[ -n "${releases[$version]:-}" ] || die "unknown engine \"$version\"; use one of ${!releases[*]}"
	if [ -x "$root/$version/dockerd" ]; then continue; fi
	[ "$(id -u)" = 0 ] || die "Docker Engine $version is missing. Run scripts/setup.sh engines as root."
	mkdir -p "$root"
	unpack "$version" "${releases[$version]}"
done
