#!/bin/bash
# pgbench fills sharded tables, adds their keys, runs in every protocol, and drops them.
# with node groups
# shellcheck source=test/apps/common.sh
. "$(dirname "$0")/../common.sh"
set -e

pgbench -p "${ports[0]}" -i -I dt
if [ -n "${APP_GROUPS:-}" ]; then
	q 0 "SELECT mgrepl.shard_table(('pgbench_' || t)::regclass, k, 4) FROM (VALUES ('accounts', 'aid'),
		('history', 'aid'), ('tellers', 'tid'), ('branches', 'bid')) v (t, k)" >&2
fi
pgbench -p "${ports[1]}" -i -I Gvp

node=0
for protocol in simple extended prepared; do
	pgbench -p "${ports[node++]}" -M $protocol -c 3 -t 20 | grep 'actually processed'
	q 0 'SELECT count(*) FROM pgbench_history'
done
q 1 'SELECT count(*), sum(abalance) = (SELECT sum(bbalance) FROM pgbench_branches),
	sum(abalance) = (SELECT sum(tbalance) FROM pgbench_tellers) FROM pgbench_accounts'
pgbench -p "${ports[2]}" -i -I d
