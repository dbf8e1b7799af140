#!/bin/bash
# Extensions that define and empty tables by themselves: pg_partman moves a table into partitions, periods keeps a history, while all nodes write.
# needs apt: postgresql-MAJOR-partman postgresql-MAJOR-periods
. "$(dirname "$0")/../common.sh"
export PGOPTIONS="-c client_min_messages=error"

retry() # node, SQL
{
	until q "$1" "$2" 2>"$work/error.$1"; do
		grep -qE 'could not serialize|deadlock detected' "$work/error.$1" || { cat "$work/error.$1" >&2; return 1; }
	done
}

q 0 "CREATE SCHEMA partman; CREATE EXTENSION pg_partman SCHEMA partman; CREATE EXTENSION periods CASCADE"
q 0 "CREATE TABLE whole (id int PRIMARY KEY, n int); INSERT INTO whole SELECT i, i FROM generate_series(1, 3000) AS i"
q 0 "CREATE TABLE parted (id int PRIMARY KEY, n int) PARTITION BY RANGE (id)"
q 0 "SELECT partman.create_parent('public.parted', 'id', 'native', '500', p_start_partition := '0')" >/dev/null
q 0 "CREATE TABLE price (id int PRIMARY KEY, v int); SELECT periods.add_system_time_period('price'); SELECT periods.add_system_versioning('price')" >/dev/null
level

use() # node
{
	local i

	[ "$1" != 0 ] || retry 0 "CALL partman.partition_data_proc('public.parted', p_interval := '100', p_source_table := 'public.whole')"
	for i in {1..10}; do
		retry "$1" "INSERT INTO whole VALUES ($1 * 100 + $i + 10000, 1)"
		retry "$1" "INSERT INTO parted VALUES ($1 * 100 + $i + 20000, 1)"
		retry "$1" "INSERT INTO price VALUES ($1 * 100 + $i, 1)"
		retry "$1" "UPDATE price SET v = v + 1 WHERE id = $1 * 100 + $i"
	done
}
on_all use
cat "$work"/[0-9]
level
retry 1 "CALL partman.partition_data_proc('public.parted', p_source_table := 'public.whole')"
level
q 2 "SELECT 'in partitions: ' || count(*) || ', sum ' || sum(n) || ', left: ' || (SELECT count(*) FROM whole) FROM parted"
q 2 "SELECT 'prices: ' || count(*) || ', sum ' || sum(v) || ', history: ' || (SELECT count(*) FROM price_history) FROM price"
q 2 "TRUNCATE price"
level
q 1 "SELECT 'emptied: ' || count(*) || ', history: ' || (SELECT count(*) FROM price_history) FROM price"
q 0 "DROP EXTENSION periods CASCADE"
