#!/bin/bash
# Makes stand-ins for public images from Debian 13's packages, for labs that reach no public registry:
#   scripts/stand-ins.sh [REGISTRY [IMAGE...]]
# With REGISTRY, such as $LAB_REGISTRY, it puts the images into that registry, over plain HTTP; without IMAGE, those of
# examples/shop. They have only what the shop and the tests need. Each is made once and kept, until this file or the
# entry point of postgres changes. No package is installed on the machine. It is silent when nothing is missing.
set -euo pipefail

# Each image NAME:TAG has a function make_NAME.
shop=(postgres:17 python:3.13-slim)
known=("${shop[@]}" nginx:1.26 php:8.4-fpm etcd:3.5)

root=/var/lib/miniswarm-stand-ins
mirror=${DEBIAN_MIRROR:-http://deb.debian.org/debian}
entrypoint=$(realpath "$(dirname "$0")/stand-in-postgres.sh")
kept=$root/$(cat "$0" "$entrypoint" | sha256sum | cut -c1-16)
PATH=$PATH:/usr/sbin:/sbin

die() {
	echo "setup: $*" >&2
	exit 1
}

digest() { echo "sha256:$(sha256sum | cut -d' ' -f1)"; }

# unpack DIR SKIP PACKAGE... unpacks the packages and all that they depend on, except for names that match SKIP.
unpack() {
	local dir=$1 skip=$2 packages
	shift 2
	mkdir -p "$dir.debs" "$dir"/{etc,run,root,usr/{bin,sbin,lib,lib64,local/bin}}
	mkdir -m 1777 "$dir/tmp"
	ln -s usr/bin usr/sbin usr/lib usr/lib64 "$dir"
	mapfile -t packages < <("${apt[@]}" install --simulate --no-install-recommends busybox "$@" 2>log |
		awk '$1 == "Inst" { print $2 }' | grep -Evx "$skip")
	if [ ${#packages[@]} = 0 ] || ! (cd "$dir.debs" && "${apt[@]}" download "${packages[@]}") >log 2>&1 </dev/null; then
		tail -n 20 log >&2
		die "apt-get could not download $* of Debian 13 from $mirror"
	fi
	for package in "$dir.debs"/*.deb; do dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink -C "$dir"; done
	rm -rf "$dir"/usr/share/{doc,man,info,locale,lintian} "$dir"/usr/lib/*/gconv
	chroot "$dir" /usr/bin/busybox --install -s /usr/bin
	echo root:x:0:0:root:/root:/bin/sh >"$dir/etc/passwd"
	echo root:x:0: >"$dir/etc/group"
}

# pack DIR CONFIG makes an image of one layer, as the three files that a registry holds. CONFIG is the image's "config".
pack() {
	local image=images/$1 type=application/vnd.docker
	mkdir -p "$image"
	tar -c --numeric-owner -f "$1.tar" -C "$1" .
	gzip -1 <"$1.tar" >"$image/layer"
	printf '{"architecture":"%s","os":"linux","config":%s,"rootfs":{"type":"layers","diff_ids":["%s"]},"history":[{}]}' \
		"$(dpkg --print-architecture)" "$2" "$(digest <"$1.tar")" >"$image/config"
	cat >"$image/manifest" <<-END
		{"schemaVersion": 2, "mediaType": "$type.distribution.manifest.v2+json",
		 "config": $(describe "$image/config" $type.container.image.v1+json),
		 "layers": [$(describe "$image/layer" $type.image.rootfs.diff.tar.gzip)]}
	END
}

describe() { printf '{"mediaType": "%s", "size": %d, "digest": "%s"}' "$2" "$(stat -c %s "$1")" "$(digest <"$1")"; }

# What only Debian's own installation needs.
installers='dpkg|debconf|adduser|passwd|login.defs|ucf|tar|init-system-helpers|sensible-utils|(lib)?perl.*|.*-perl'

make_postgres() {
	# LLVM compiles queries, and is larger than all the rest.
	unpack postgres "$installers|libllvm.*|libz3.*|locales|libc-l10n|libc-bin|libdb5.*|openssl|ssl-cert|postgresql-.*common" \
		postgresql-17 gosu
	rm -rf postgres/usr/lib/postgresql/17/lib/{bitcode,llvmjit*}
	echo postgres:x:999:999::/var/lib/postgresql:/bin/sh >>postgres/etc/passwd
	echo postgres:x:999: >>postgres/etc/group
	mkdir -p postgres/var/lib/postgresql/data postgres/run/postgresql
	ln -s /run postgres/var/run
	chown -R 999:999 postgres/var/lib/postgresql postgres/run/postgresql
	install -m 755 "$entrypoint" postgres/usr/local/bin/docker-entrypoint.sh
	pack postgres '{"Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["postgres"], "StopSignal": "SIGINT",
		"Env": ["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/usr/lib/postgresql/17/bin", "PGDATA=/var/lib/postgresql/data"],
		"Volumes": {"/var/lib/postgresql/data": {}}, "ExposedPorts": {"5432/tcp": {}}}'
}

# The shop's requirements are installed already. pip checks that, and asks no index.
make_python() {
	unpack python "$installers|openssl|libdb5.*|libsqlite3.*" \
		python3-pip python3-fastapi python3-uvicorn uvicorn python3-asyncpg
	ln -s /usr/bin/python3 python/usr/local/bin/python
	rm python/usr/lib/python3*/EXTERNALLY-MANAGED
	cat python/usr/share/ca-certificates/mozilla/*.crt >python/etc/ssl/certs/ca-certificates.crt # or pip does not start
	# This leaves the compiled modules, which every start of a container would otherwise compile again.
	env -i "$(command -v chroot)" python /usr/bin/python3 -c 'import asyncpg, fastapi, urllib.request, uvicorn.main
import uvicorn.lifespan.on, uvicorn.protocols.http.auto, uvicorn.protocols.websockets.auto, pip._internal.commands.install'
	pack python '{"Cmd": ["python3"], "Env": ["PATH=/usr/local/bin:/usr/sbin:/usr/bin", "PIP_NO_INDEX=1"]}'
}

# Like the public image, it reads /etc/nginx/conf.d, logs to its output, and finishes its requests when it stops.
make_nginx() {
	unpack nginx "$installers|iproute2|libbpf.*|libelf.*|libdb5.*|lib.*krb5.*|libtirpc.*" nginx
	echo nginx:x:101:101::/:/bin/false >>nginx/etc/passwd
	echo nginx:x:101: >>nginx/etc/group
	cat >nginx/etc/nginx/nginx.conf <<-END
		user nginx;
		error_log stderr notice;
		events {}
		http {
		include mime.types;
		access_log /dev/stdout;
		include conf.d/*.conf;
		}
	END
	echo 'server { listen 80; root /usr/share/nginx/html; }' >nginx/etc/nginx/conf.d/default.conf
	pack nginx '{"Cmd": ["nginx", "-g", "daemon off;"], "StopSignal": "SIGQUIT", "Env": ["PATH=/usr/sbin:/usr/bin"],
		"ExposedPorts": {"80/tcp": {}}}'
}

# It has none of PHP's loadable extensions.
make_php() {
	unpack php "$installers|systemd.*|procps|libproc2.*|psmisc|libmagic.*|php.*-(cli|opcache|readline)|libedit.*|openssl" \
		php8.4-fpm
	rm -rf php/usr/lib/php/[0-9]*
	echo www-data:x:33:33::/var/www:/bin/false >>php/etc/passwd
	echo www-data:x:33: >>php/etc/group
	mkdir -p php/var/www/html
	ln -s php-fpm8.4 php/usr/sbin/php-fpm
	cat >php/etc/php/8.4/fpm/php-fpm.conf <<-END
		[global]
		daemonize = no
		error_log = /proc/self/fd/2
		[www]
		user = www-data
		listen = 9000
		pm = static
		pm.max_children = 2
		clear_env = no
		catch_workers_output = yes
	END
	pack php '{"Cmd": ["php-fpm"], "StopSignal": "SIGQUIT", "Env": ["PATH=/usr/sbin:/usr/bin"],
		"WorkingDir": "/var/www/html", "ExposedPorts": {"9000/tcp": {}}}'
}

make_etcd() {
	unpack etcd "$installers|lib(pam|audit|selinux|semanage|sepol|db5|systemd).*" etcd-server etcd-client
	rm -f etcd/usr/bin/etcdutl
	pack etcd '{"Cmd": ["etcd"], "Env": ["PATH=/usr/bin"], "ExposedPorts": {"2379/tcp": {}, "2380/tcp": {}}}'
}

# missing IMAGE... prints the images that are not made yet.
missing() { for image; do [ -d "$kept/${image%:*}" ] || echo "$image"; done; }

# An image gets its place only when it is whole. The next run removes what an interrupted one has left.
make_images() (
	[ "$(id -u)" = 0 ] || die "the stand-ins for public images are missing. Run scripts/stand-ins.sh as root."
	umask 022
	mkdir -p "$kept"
	exec 9>"$root/.lock"
	flock 9
	mapfile -t images < <(missing "$@")
	if [ ${#images[@]} = 0 ]; then return; fi
	echo "setup: making stand-ins for ${images[*]} from Debian 13 in $kept"
	work=$root/.new
	rm -rf "$work"
	trap 'rm -rf "$work"' EXIT
	mkdir -p "$work"/{lists/partial,cache}
	cd "$work"
	echo "deb [target=Packages signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >sources.list
	apt=(apt-get -q -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::status=/dev/null
		-o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache" -o APT::Sandbox::User=root)
	if ! "${apt[@]}" update --error-on=any >log 2>&1 </dev/null; then
		tail -n 20 log >&2
		die "apt-get could not read the packages of Debian 13 from $mirror"
	fi
	for name in "${images[@]%:*}"; do
		"make_$name"
		sync "images/$name"/*
		mv -T "images/$name" "$kept/$name"
	done
)

# push REGISTRY NAME TAG uploads an image. Without an engine in between, nothing is unpacked and compressed again.
push() {
	local url=http://$1/v2/$2 image=$kept/$2 blob upload
	local curl=(curl --fail --silent --show-error --noproxy '*' --connect-timeout 10 --output /dev/null)
	for blob in "$image/layer" "$image/config"; do
		upload=$("${curl[@]}" --request POST --write-out '%header{location}' "$url/blobs/uploads/") || return
		"${curl[@]}" --upload-file "$blob" "$upload&digest=$(digest <"$blob")" || return
	done
	"${curl[@]}" --header 'Content-Type: application/vnd.docker.distribution.manifest.v2+json' \
		--upload-file "$image/manifest" "$url/manifests/$3" || return
	echo "$1/$2:$3"
}

if [[ ${1-x} != [[:alnum:][]* ]]; then die "use: scripts/stand-ins.sh [REGISTRY [IMAGE...]], such as \$LAB_REGISTRY"; fi
case $# in
0) wanted=("${known[@]}") ;;
1) wanted=("${shop[@]}") ;;
*) wanted=("${@:2}") ;;
esac
for image in "${wanted[@]}"; do
	printf '%s\n' "${known[@]}" | grep -Fx -- "$image" >/dev/null || die "$image has no stand-in; choose from ${known[*]}"
done
if [ -n "$(missing "${wanted[@]}")" ]; then make_images "${wanted[@]}"; fi
if [ $# = 0 ]; then exit; fi
for image in "${wanted[@]}"; do
	push "$1" "${image%:*}" "${image#*:}" ||
		die "cannot push to the registry $1; 'miniswarm lab env vm1' prints the address of a lab's registry"
done
