#!/bin/bash
# retire.sh RELEASE REPLICAS: removes the votes of the pods whose ordinal is REPLICAS or higher.
#
# Their keys stay valid, so such a pod can return with its volume.  The script belongs to the chart
# because it must also work with the image of release 1.5.  It can be repeated.
set -euo pipefail

readonly release=$1 replicas=$2 ATTEMPTS_MAX=10

[ -z "${POSTGRES_USER_FILE:-}" ] || POSTGRES_USER=$(<"$POSTGRES_USER_FILE")
[ -z "${POSTGRES_PASSWORD_FILE:-}" ] || POSTGRES_PASSWORD=$(<"$POSTGRES_PASSWORD_FILE")
export PGUSER=${POSTGRES_USER:-postgres} PGPASSWORD=${POSTGRES_PASSWORD:-}
export PGCONNECT_TIMEOUT=10 PGAPPNAME='mgrepl retire'

die() { echo "$*" >&2; exit 1; }
host_of() { echo "$1.$release-nodes"; }
sql() { psql -XAtqw -h "$(host_of "$1")" -c "$2"; }
remaining_pods() { seq -f "$release-%g" 0 $((replicas - 1)); }

# Prints a pod's main database.  An upgraded release may lack the database that is now the default.
main_database() {
	PGDATABASE=$MGREPL_MAIN_DATABASE sql "$1" 'SHOW mgrepl.database' 2>/dev/null ||
		PGDATABASE=$POSTGRES_DB sql "$1" 'SHOW mgrepl.database'
}

# Sets "member" to a remaining pod that accepts clients, and PGDATABASE to its main database.
find_member() {
	export PGDATABASE
	for member in $(remaining_pods); do
		PGDATABASE=$(main_database "$member") || continue
		if [ "$(sql "$member" "SELECT node_state IN ('SYNCED', 'DONOR')
			AND current_setting('mgrepl.drain') = 'off' FROM mgrepl.stat_node")" = t ]; then
			return
		fi
	done
	return 1
}

# The drain takes no turn, because a pod that is down may have it.  The leader still decides
# whether the node can leave.
remove_vote() {
	case $(sql "$member" "SELECT concat(bool_or(present), '.') FROM mgrepl.voters
		WHERE name = '$1'") in
		t.)
			mgreplctl drain --force -h "$(host_of "$1")"
			mgreplctl leave -h "$(host_of "$1")"
			mgreplctl undrain -h "$(host_of "$1")"
			;;
		f.) sql "$member" "SELECT FROM mgrepl.remove_vote('$1')" ;;
	esac
	[ "$(sql "$member" "SELECT count(*) FROM mgrepl.voters WHERE name = '$1'")" = 0 ]
}

retire() {
	local pod attempts=1
	until remove_vote "$1"; do
		[ $((attempts++)) -lt $ATTEMPTS_MAX ] || die "could not remove the vote of $1"
		sleep 3
	done
	for pod in $(remaining_pods); do
		sql "$pod" "SELECT FROM mgrepl.forget_member('$1')" || true
	done
	echo "$1 no longer votes"
}

# A rollback that removes no pod must be possible while the cluster is down.
if ! find_member; then
	! getent hosts "$(host_of "$release-$replicas")" >/dev/null ||
		die "cannot remove $release-$replicas, because none of the remaining pods accepts clients"
	exit 0
fi

surplus=$(sql "$member" "SELECT name FROM mgrepl.voters
	WHERE substring(name FROM '^$release-([0-9]{1,2})\$')::int >= $replicas ORDER BY present")
for name in $surplus; do retire "$name"; done
