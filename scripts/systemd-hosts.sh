#!/bin/bash
# Boots vm1 and vm2 with systemd, from the base of scripts/systemd-base.sh, and keeps them until its input ends:
#   scripts/systemd-hosts.sh DIR
# The hosts see DIR as /mnt. They reach only each other and this process's network namespace. To log in, run:
#   nsenter --net --target PID-OF-THIS-SCRIPT ssh -F DIR/ssh/config vm1
# Their disks are in memory, and their mounts, devices and processes are in namespaces. So whatever ends this script
# leaves at most empty control groups, which the next run removes.
set -euo pipefail

dir=$(realpath "$1")
stage=${2:-}
hosts=(vm1 vm2)
# A machine with hybrid control groups has two hierarchies that systemd uses.
hierarchies=(/sys/fs/cgroup)
[ -e /sys/fs/cgroup/cgroup.controllers ] || hierarchies=(/sys/fs/cgroup/unified /sys/fs/cgroup/systemd)

# remove_groups removes the control groups of this run, and of runs that were killed.
remove_groups() {
	local hierarchy group owner
	for hierarchy in "${hierarchies[@]}"; do
		for group in "$hierarchy"/miniswarm-systemd-*; do
			owner=${group##*-}
			if [ -d "$group" ] && { [ "$owner" = $$ ] || ! [ -d "/proc/$owner" ]; }; then
				find "$group" -depth -type d -delete || true # the next run removes what is still in use
			fi
		done
	done
}

make_keys() {
	mkdir -p "$dir/ssh"
	rm -f "$dir"/ssh/key*
	ssh-keygen -q -t ed25519 -N '' -f "$dir/ssh/key"
	echo "* $(cat "$base/etc/ssh/ssh_host_ed25519_key.pub")" >"$dir/ssh/known_hosts"
	cat >"$dir/ssh/config" <<-END
		User root
		IdentityFile "$dir/ssh/key"
		IdentitiesOnly yes
		UserKnownHostsFile "$dir/ssh/known_hosts"
		BatchMode yes
		ConnectTimeout 30
		ServerAliveInterval 5
		ServerAliveCountMax 12
		KexAlgorithms curve25519-sha256
		Host vm1
		HostName 192.168.77.11
		Host vm2
		HostName 192.168.77.12
	END
}

make_disk() {
	local host=$1 disk=/run/hosts/$1
	mkdir -p "$disk"/{upper,work,root,docker}
	mount -t overlay -o "lowerdir=$base,upperdir=$disk/upper,workdir=$disk/work" overlay "$disk/root"
	cd "$disk/root"
	echo "$host" >etc/hostname
	printf '127.0.0.1 localhost\n192.168.77.11 vm1\n192.168.77.12 vm2\n' >etc/hosts
	echo 'nameserver 192.168.77.1' >etc/resolv.conf
	tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
	printf '[Match]\nName=host0\n[Network]\nAddress=192.168.77.1%s/24\nLinkLocalAddressing=no\n' "${host#vm}" \
		>etc/systemd/network/10-host0.network
	# Timers would begin their daily work in the middle of a test.
	systemctl --root="$PWD" --quiet mask timers.target
	systemctl --root="$PWD" --quiet enable systemd-networkd
	mkdir -p root/.ssh
	sed "s|$dir|/mnt|" "$dir/ssh/config" >root/.ssh/config
	cp "$dir/ssh/key.pub" root/.ssh/authorized_keys
}

# boot runs a host through all its reboots.
boot() {
	local host=$1 disk=/run/hosts/$1 hierarchy group code boots=0
	while :; do
		code=0
		(
			for hierarchy in "${hierarchies[@]}"; do
				group=$hierarchy/miniswarm-systemd-$host-$run/$boots
				if [ -e "$hierarchy/cgroup.procs" ]; then mkdir -p "$group" && echo 0 >"$group/cgroup.procs"; fi
			done
			# The engine needs system calls that nspawn filters, and a file system that is no overlay.
			SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 SYSTEMD_SECCOMP=0 exec systemd-nspawn --quiet --boot \
				--directory="$disk/root" --machine="$host" --register=no --keep-unit --console=read-only \
				--network-bridge=br0 --resolv-conf=off --timezone=off --link-journal=no \
				--capability=all --drop-capability=CAP_SYS_MODULE,CAP_SYS_RAWIO,CAP_SYS_TIME \
				--bind="$disk/docker:/var/lib/docker" --bind-ro="$dir:/mnt"
		) </dev/null >>"$dir/$host.console" 2>&1 || code=$?
		[ "$code" = 133 ] || break # 133 is a reboot
		boots=$((boots + 1))
		# The kernel removes the devices of a network namespace some time after its end.
		ip link delete "vb-$host" 2>/dev/null || true
	done
	echo "$host has ended with code $code"
}

base=$("$(dirname "$0")/systemd-base.sh" --path)
case $stage in
'')
	if ! [ -d "$base" ]; then
		echo "$base is missing. Run scripts/setup.sh test-all." >&2
		exit 1
	fi
	exec unshare --net "$0" "$dir" network
	;;
network)
	remove_groups
	trap remove_groups EXIT
	ip link set lo up
	ip link add br0 address 02:00:00:00:77:01 up type bridge
	ip address add 192.168.77.1/24 dev br0
	make_keys
	unshare --pid --mount-proc --kill-child "$0" "$dir" hosts $$
	;;
hosts)
	run=$3
	mount -t tmpfs -o mode=755 tmpfs /run
	for host in "${hosts[@]}"; do
		make_disk "$host"
		boot "$host" &
	done
	echo booting
	# This is the first process of its namespace. With its end, the kernel kills all others.
	cat >/dev/null
	;;
esac
