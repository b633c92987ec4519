#!/bin/sh
# Runs after a removal or upgrade. Only dpkg's purge removes the state.
set -e
root=${DPKG_ROOT:-}

if [ "$1" = purge ]; then
	# rm empties a directory that is a mount point, and then fails.
	rm -rf "$root/var/lib/miniswarm" "$root/var/log/miniswarm.log" || true
	enabled=$root/etc/systemd/system/multi-user.target.wants/miniswarm.service
	# A link that still leads somewhere belongs to another installation.
	[ -e "$enabled" ] || rm -f "$enabled"
fi
if [ -z "$root" ] && [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
