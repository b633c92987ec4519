#!/bin/sh
# The entry point of the stand-in for postgres:17; see stand-ins.sh. Like the public image, it makes a database in an
# empty $PGDATA from POSTGRES_USER, POSTGRES_DB and POSTGRES_PASSWORD or POSTGRES_PASSWORD_FILE, runs the server as the
# user postgres, and runs any other command as it is.
set -eu

[ "$1" = postgres ] || exec "$@"

if [ -n "${POSTGRES_PASSWORD_FILE:-}" ]; then
	POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
	export POSTGRES_PASSWORD
	unset POSTGRES_PASSWORD_FILE
fi
if [ "$(id -u)" = 0 ]; then
	mkdir -p "$PGDATA"
	chown -R postgres "$PGDATA"
	chmod 700 "$PGDATA"
	exec gosu postgres "$0" "$@"
fi

if ! [ -s "$PGDATA/PG_VERSION" ]; then
	if [ -z "${POSTGRES_PASSWORD:-}" ]; then
		echo "Error: the database is new and has no password. Set POSTGRES_PASSWORD or POSTGRES_PASSWORD_FILE." >&2
		exit 1
	fi
	user=${POSTGRES_USER:-postgres}
	database=${POSTGRES_DB:-$user}
	password=$(mktemp)
	printf '%s\n' "$POSTGRES_PASSWORD" >"$password"
	initdb --username "$user" --pwfile "$password" --encoding UTF8 --set listen_addresses='*'
	rm "$password"
	echo "host all all all scram-sha-256" >>"$PGDATA/pg_hba.conf"
	# The public image, too, first runs a server on the socket alone. A health check that does not use TCP is misled by it.
	pg_ctl --options "-c listen_addresses=''" --wait start
	if [ "$database" != postgres ]; then createdb --username "$user" "$database"; fi
	pg_ctl --mode fast --wait stop
fi
exec "$@"
