#!/bin/sh
# shellcheck shell=dash
# The first process of a lab host, started in new mount, pid, net, uts and ipc namespaces: boot.sh NAME DIR [fuse]
# It makes the namespaces look like a host of their own, says "ready" on descriptor 3, and then stays, as pid 1,
# the parent of whoever lost theirs. Killing it ends every process of the host.
set -eu
name=$1 dir=$2

# What is mounted here stays here; what the machine unmounts goes away here too.
mount --make-rslave /
mount -t proc proc /proc
echo "$name" >/proc/sys/kernel/hostname

# A copy of a mounted network namespace under /run would keep it alive after the machine has removed it.
cut -d' ' -f5 /proc/self/mountinfo | grep '^/run/' | sort -r | while read -r at; do
	umount -l "$at" 2>/dev/null || true
done
mount -t tmpfs -o mode=0755,nosuid,nodev tmpfs /run
mkdir -m 1777 /run/lock
[ -L /var/run ] || mount --bind /run /var/run

# /sys shows the devices of the network namespace that mounted it. The file systems mounted inside it move over.
mkdir /run/sys
mount --rbind /sys /run/sys
mount -t sysfs -o nosuid,nodev,noexec sysfs /sys
for sub in fs/cgroup fs/bpf kernel/security kernel/debug kernel/tracing; do
	if cut -d' ' -f5 /proc/self/mountinfo | grep -qx "/run/sys/$sub"; then
		mount --rbind "/run/sys/$sub" "/sys/$sub"
	fi
done
umount -R -l /run/sys
rmdir /run/sys

# An /etc of its own over the machine's, kept on the host's disk: hosts, resolv.conf, machine-id, docker/.
mount -t overlay -o "lowerdir=/etc,upperdir=$dir/etc/upper,workdir=$dir/etc/work" overlay /etc

# A disk of the host's own is one that the rest of the machine does not see. Its journal is committed when a program
# syncs, and not every five seconds, so that what a power cut loses does not depend on the moment.
if [ -e "$dir/miniswarm.img" ]; then
	mkdir -p "$dir/disk"
	options=loop,commit=600
	# A disk with a speed is served on descriptor 4. Closing 5 tells its server to begin.
	if [ "${3:-}" = fuse ]; then
		mount -i -c -t fuse -o fd=4,rootmode=100600,user_id=0,group_id=0 lab-disk "$dir/miniswarm.img"
		exec 4>&- 5>&-
		options=$options,noinit_itable # that would keep the disk busy
	fi
	mount -t ext4 -o "$options" "$dir/miniswarm.img" "$dir/disk"
	# Linux's usual 128 KiB. A loop device reads megabytes ahead, which makes a host that is short of memory thrash.
	blockdev --setra 256 "$(findmnt -n -o SOURCE "$dir/disk")"
	for sub in miniswarm docker bin; do
		if [ -d "$dir/disk/$sub" ]; then mount --bind "$dir/disk/$sub" "$dir/$sub"; fi
	done
fi

ln -s "$dir/miniswarm.sock" /run/miniswarm.sock
ulimit -n 1048576 2>/dev/null || true

echo ready >&3
exec 3>&-
while :; do
	sleep 86400 &
	wait $!
done
