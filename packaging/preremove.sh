#!/bin/sh
# Runs before a removal or upgrade. For a removal, dpkg passes "remove" and rpm passes 0.
set -e
[ -z "${DPKG_ROOT:-}" ] || exit 0
[ "$1" = remove ] || [ "$1" = 0 ] || exit 0
unset MINISWARM_HOST

if [ -d /run/systemd/system ]; then
	systemctl disable --now miniswarm.service || true
elif [ -f /run/miniswarm.pid ]; then
	/usr/bin/miniswarm stop || true
fi
if [ -f /var/lib/miniswarm/state.json ]; then
	echo "miniswarm: this machine has not left its cluster. Its containers keep running." >&2
fi
