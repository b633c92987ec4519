#!/bin/sh
# Runs tests or benchmarks of package ingress on Debian's kernel in an emulated machine without a network. Use it to
# test the kernel's WireGuard on a machine whose own kernel has none:
#
#   scripts/test-in-qemu.sh -test.v -test.run 'OnTheWire|KeysChange'
#
# It needs amd64 and the packages qemu-system-x86 and wrk. The kernel is kept in the directory $KERNEL.
set -eu
cd "$(dirname "$0")/.."
kernel=${KERNEL:-$PWD/out/kernel}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root

if [ ! -d "$kernel/boot" ]; then
	image=$(apt-cache depends linux-image-amd64 | awk '/Depends: linux-image/ { print $2 }')
	(cd "$work" && apt-get download busybox-static "$image")
	mkdir -p "$kernel"
	for package in "$work"/*.deb; do dpkg -x "$package" "$kernel"; done
fi

mkdir -p "$root/bin" "$root/tools" "$root/sbin" "$root/proc" "$root/sys" "$root/dev" "$root/tmp" "$root/run"
CGO_ENABLED=0 go test -c -o "$root/test" ./ingress
cp "$kernel/bin/busybox" "$root/bin"
for tool in sh ip bridge nft sysctl wrk iptables iptables-save iptables-restore ip6tables ip6tables-restore; do
	cp "$(command -v $tool)" "$root/tools"
done
ldd "$root"/tools/* | grep -o '[[:space:]]/[^ ]*' | sort -u | xargs cp --parents -t "$root"
cp -r --parents /usr/lib/x86_64-linux-gnu/xtables /etc/protocols "$root"
for modules in net/netfilter net/ipv4 net/ipv6 net/bridge net/xfrm net/802 net/llc lib crypto arch/x86/crypto \
	drivers/net/wireguard drivers/net/vxlan drivers/net/veth.ko drivers/net/tun.ko; do
	(cd "$kernel" && cp -r --parents lib/modules/*/kernel/$modules "$root")
done
"$root/bin/busybox" depmod -b "$root" "$(ls "$root/lib/modules")"
printf '%s\0' "$@" >"$root/arguments"
cat >"$root/init" <<'END'
#!/bin/busybox sh
export PATH=/tools:/sbin
/bin/busybox --install -s /sbin
mount -t proc proc /proc && mount -t sysfs sys /sys && mount -t devtmpfs dev /dev && mount -t tmpfs tmp /tmp
modprobe -a crc32c_generic tun br_netfilter wireguard xfrm_user
xargs -0 /test </arguments
poweroff -f
END
chmod +x "$root/init"
(cd "$root" && find . | bin/busybox cpio -o -H newc) >"$work/initrd"

# With random addresses, qemu would translate each program anew whenever it starts.
qemu-system-x86_64 -accel tcg -m 2048 -nic none -nographic -no-reboot -kernel "$kernel"/boot/vmlinuz-* \
	-initrd "$work/initrd" -append 'console=ttyS0 quiet panic=-1 mitigations=off norandmaps' </dev/null | tee "$work/log"
grep -q '^PASS' "$work/log"
