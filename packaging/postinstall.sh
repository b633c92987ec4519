#!/bin/sh
# Runs after an installation or upgrade by dpkg or rpm. It restarts a daemon that runs, and starts no other.
set -e
[ -z "${DPKG_ROOT:-}" ] || exit 0
unset MINISWARM_HOST

for old in /usr/local/bin/miniswarm /usr/local/lib/systemd/system/miniswarm.service \
	/etc/systemd/system/miniswarm.service; do
	if [ -f "$old" ]; then
		echo "miniswarm: $old hides this package's file. Remove it, unless you want that." >&2
	fi
done

restart() {
	if [ -d /run/systemd/system ]; then
		systemctl daemon-reload && systemctl try-restart miniswarm.service
	elif [ -f /run/miniswarm.pid ]; then
		/usr/bin/miniswarm stop && /usr/bin/miniswarm start
	fi
}
restart || echo "miniswarm: the daemon was not restarted. Run 'miniswarm doctor'." >&2
