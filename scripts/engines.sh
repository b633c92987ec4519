#!/bin/bash
# Unpacks Docker Engines for the lab (miniswarm lab up --engine 28.5), and the Docker Compose that tests compare with,
# from Debian's releases without installing them:
#   scripts/engines.sh [VERSION|compose]...
# The machine's own list of packages is not changed. It is silent when nothing is missing.
set -euo pipefail

root=/var/lib/miniswarm-engines
mirror=${DEBIAN_MIRROR:-http://deb.debian.org/debian}
declare -A releases=([20.10]=bookworm [26.1]=trixie [28.5]=forky)
compose=/var/lib/miniswarm-compose/docker-compose
compose_release=trixie # bookworm has Compose v1

die() {
	echo "setup: $*" >&2
	exit 1
}

# download RELEASE PACKAGE... changes to a temporary directory, and extracts the packages into its directory "files".
# Call it in a subshell: the directory is removed when that exits.
download() {
	release=$1
	shift
	[ "$(id -u)" = 0 ] || die "unpacking $* of Debian $release needs root. Run scripts/setup.sh engines as root."
	mkdir -p "$root"
	work=$(mktemp -d "$root/.new.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	cd "$work"
	mkdir -p lists/partial cache files
	echo "deb [target=Packages signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release main" >sources.list
	apt=(apt-get -q -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::status=/dev/null
		-o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache" -o APT::Sandbox::User=root)
	if ! { "${apt[@]}" update && "${apt[@]}" download "$@"; } >log 2>&1 </dev/null; then
		tail -n 20 log >&2
		die "apt-get could not download $* of Debian $release from $mirror"
	fi
	for package in ./*.deb; do dpkg -x "$package" files; done
}

# runc stays the machine's: the one of a newer release needs a newer C library.
unpack_engine() (
	version=$1 release=$2
	echo "setup: unpacking Docker Engine $version from Debian $release into $root/$version"
	download "$release" docker.io containerd
	mkdir engine
	find files -type f -perm -u+x \( -name dockerd -o -name docker-proxy -o -name containerd -o -name 'containerd-shim*' \) \
		-exec mv -t engine {} +
	have=$(engine/dockerd --version) || die "dockerd of Debian $release does not run on this machine"
	[[ $have == *" $version."* ]] || echo "setup: Debian $release has moved on; $root/$version is $have" >&2
	mv -T engine "$root/$version"
)

unpack_compose() (
	echo "setup: unpacking Docker Compose from Debian $compose_release as $compose"
	download "$compose_release" docker-compose
	program=$(find files -type f -perm -u+x -name docker-compose -print -quit)
	"$program" version >/dev/null || die "Docker Compose of Debian $compose_release does not run on this machine"
	mkdir -p "$(dirname "$compose")"
	mv "$program" "$compose"
)

[ $# -gt 0 ] || set -- "${!releases[@]}" compose
for version in "$@"; do
	if [ "$version" = compose ]; then
		[ -x "$compose" ] || unpack_compose
		continue
	fi
	[ -n "${releases[$version]:-}" ] || die "unknown engine \"$version\"; use compose or one of ${!releases[*]}"
	[ -x "$root/$version/dockerd" ] || unpack_engine "$version" "${releases[$version]}"
done
