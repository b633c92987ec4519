#!/bin/bash
# Builds the disk image, kernel and initrd of the virtual machines in test/vms: Debian 13 with Docker Engine, sshd and
# firewalls. Docker and the firewalls are disabled, because the test configures each machine differently.
#   scripts/vm-image.sh [--path]
# It is silent when the image exists. --path prints its directory, and builds nothing.
set -euo pipefail

cache=/var/lib/miniswarm-vms
mirror=${DEBIAN_MIRROR:-http://deb.debian.org/debian}
release=trixie
packages=linux-image-amd64,tiny-initramfs,linux-sysctl-defaults,systemd-sysv,systemd-resolved,udev,dbus,kmod,apparmor
packages+=,openssh-server,docker.io,docker-cli,ufw,firewalld,nftables,iptables,conntrack,iproute2,tcpdump,curl,procps
lan=192.168.77
# A change to this script builds a new image.
image=$cache/$(sha256sum <"$0" | cut -c -16)

die() {
	echo "setup: $*" >&2
	exit 1
}

# configure changes the root file system in the current directory.
configure() {
	echo '/dev/vda / ext4 defaults 0 0' >etc/fstab
	rm -f etc/hostname var/lib/dbus/machine-id etc/apt/sources.list
	: >etc/machine-id
	install -D -m 600 "$work/image/key.pub" root/.ssh/authorized_keys

	echo '127.0.0.1 localhost' >etc/hosts
	for n in 1 2 3; do
		echo "$lan.1$n vm$n" >>etc/hosts
		printf '[Match]\nMACAddress=52:54:00:00:00:1%s\n[Network]\nAddress=%s/24\nGateway=%s\nDNS=%s\n' \
			$n $lan.1$n $lan.1 $lan.1 >etc/systemd/network/vm$n.network
	done
	printf 'FallbackDNS=\nLLMNR=no\nMulticastDNS=no\n' >>etc/systemd/resolved.conf
	ln -sf ../run/systemd/resolve/stub-resolv.conf etc/resolv.conf

	install -D -t opt/engine-28.5 /var/lib/miniswarm-engines/28.5/{dockerd,docker-proxy}
	export SYSTEMD_LOG_LEVEL=err # it would warn that /proc is not mounted
	chroot . systemctl -q enable systemd-networkd
	chroot . systemctl -q disable firewalld docker.service docker.socket
	chroot . systemctl -q mask apt-daily.timer apt-daily-upgrade.timer
}

if [ "${1:-}" = --path ]; then exec echo "$image"; fi
if [ -d "$image" ]; then exit; fi
[ "$(id -u)" = 0 ] || die "the image of the virtual machines is missing. Run scripts/setup.sh vms as root."
[ "$(uname -m)" = x86_64 ] || die "the virtual machines need an x86-64 host, and this is $(uname -m)"
"$(dirname "$0")/engines.sh" 28.5

echo "setup: installing Debian $release for virtual machines in $image"
mkdir -p "$cache"
exec 9<"$cache"
flock 9
if [ -d "$image" ]; then exit; fi
work=$cache/.new
rm -rf --one-file-system "$work"
mkdir -p "$work/image"
trap 'rm -rf --one-file-system "$work"' EXIT
# What mmdebstrap mounts ends with its namespace, even if it is killed.
if ! unshare --mount mmdebstrap --mode=root --variant=apt --include="$packages" --dpkgopt=force-unsafe-io \
	--aptopt='Acquire::Retries "5"' --keyring=/usr/share/keyrings/debian-archive-keyring.gpg \
	"$release" "$work/root" "deb $mirror $release main" >"$work/log" 2>&1 </dev/null; then
	tail -n 20 "$work/log" >&2
	die "mmdebstrap could not install Debian $release from $mirror"
fi
cd "$work/root"
rm etc/dpkg/dpkg.cfg.d/99mmdebstrap # packages that the test installs must survive a power cut
ssh-keygen -q -t ed25519 -N '' -C vms -f "$work/image/key"
configure
chroot . mktirfs -o /initrd -m no -M no --include-modules=virtio_pci,virtio_blk,crc32c_generic,ext4 "$(ls lib/modules)"
mv initrd "$work/image"
cp boot/vmlinuz-* "$work/image/kernel"
mke2fs -q -t ext4 -E lazy_itable_init=0 -d . "$work/image/disk" 8G >/dev/null
sync --file-system "$work"
mv -T "$work/image" "$image"
