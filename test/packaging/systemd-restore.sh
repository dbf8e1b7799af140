# shellcheck shell=bash disable=SC2154,SC2016
#
# The last part of the check "systemd": archives on two nodes, and restores of the whole cluster.
#
# Every check of the rows compares each node with $work/expected, which is computed before the
# restore and without the backup.

archivers=(1 2)
archive_command='test ! -f /srv/archive/%f.gz && gzip -1 <%p >/srv/archive/%f.gz'
backups=0
rows="SELECT node, n FROM load UNION ALL SELECT md5(string_agg(id::text, ',' ORDER BY id)), 0 FROM t"

name_of() { sql "$1" 'SHOW mgrepl.node_name'; }
seqno_of() { admin_sql "$1" "SELECT split_part($2, ':', 2)"; }

# ---- archives ----

set_up_archive()
{
	restarts_in_place "$1" "sudo install -d -o postgres -g postgres -m 700 /srv/{archive,backups}
		sudo -u postgres psql -c 'ALTER SYSTEM SET archive_mode = on' \
			-c \"ALTER SYSTEM SET archive_command = '$archive_command'\"
		sudo mgreplctl restart"
}

create_tablespace()
{
	on "$1" 'sudo install -d -o postgres -g postgres -m 700 /var/lib/postgresql/fast' &&
		sql "$1" "CREATE TABLESPACE fast LOCATION '/var/lib/postgresql/fast'"
}

take_backups()
{
	local n

	backups=$((backups + 1))
	for n in "${archivers[@]}"; do
		on "$n" "sudo mgreplctl backup --target=/srv/backups/$backups -- --checkpoint=fast" || return
	done
}

# ---- the load ----

# Inserts the rows (NAME, 1), (NAME, 2) and so on, each in its own transaction, until one fails.
insert_rows()			# N NAME
{
	seq 1000000 | sed "s/.*/INSERT INTO load VALUES ('$2', &); SELECT pg_sleep(0.01);/" |
		"$("$PG_CONFIG" --bindir)/psql" -Xq -v ON_ERROR_STOP=1 \
			"host=10.0.0.$1 dbname=shop user=app password=secret sslmode=disable gssencmode=disable"
}

all_have_inserted()			# ROWS
{
	prints ${#machines[@]} sql "${machines[0]}" \
		"SELECT count(*) FROM (SELECT FROM load GROUP BY node HAVING count(*) > $1) nodes"
}

# The clients end when their nodes are closed or stopped.
start_load()
{
	local n

	sql "${machines[0]}" 'TRUNCATE load' || return
	load_began=$(seqno_of "${machines[0]}" 'mgrepl.gtid()')
	clients=()
	for n in "${machines[@]}"; do
		insert_rows "$n" "$(name_of "$n")" &>"$work/client$n" &
		clients+=($!)
	done
	eventually all_have_inserted 100
}

load_has_ended() { ! kill -0 "${clients[@]}"; }

# Each client commits in order, so the number of its node's writesets up to the mark names its rows.
mark_under_load()			# N NAME
{
	local seqno

	start_load && seqno=$(seqno_of "$1" "mgrepl.mark('$2')") &&
		on "$1" "sudo mgreplctl log --table='public.load in shop' --from=$((load_began + 1)) \
			--to=$seqno ${data[$1]}" >"$work/log" || return
	{
		sed -nE 's/^[0-9]+ .*  (\w+), [0-9]+ bytes.*/\1/p' "$work/log" | awk '{print $1 "|" ++n[$1]}'
		sql "$1" "$rows" | grep '|0$'
	} | sort >"$work/expected"
	[ "$(wc -l <"$work/expected")" -gt 300 ] &&
		eventually all_have_inserted "$(sql "$1" 'SELECT max(n) FROM load')"
}

# Sets $pause to a time between two commits.  The later one deletes rows.
pause_writes()
{
	local n

	for n in "${machines[@]}"; do
		sql "$n" "INSERT INTO load VALUES ('before backup $backups was restored', $n)" || return
	done
	for n in "${machines[@]}"; do
		sql "$n" "$rows" | sort >"$work/expected"
	done
	pause=$(sql "${machines[0]}" 'SELECT clock_timestamp() FROM pg_sleep(1)') &&
		sql "${machines[-1]}" 'SELECT pg_sleep(1)' &&
		sql "${machines[-1]}" 'DELETE FROM load; DELETE FROM t'
}

# ---- restores ----

# Runs the printed command for a node on its machine.
run_printed_join()			# N NAME
{
	local join token

	join=$(grep -A 1 "^To add node \"$2\"" "$work/restore" | grep 'sudo mgreplctl join .* --replace') &&
		token=$(grep -A 3 "^To add node \"$2\"" "$work/restore" | grep -o 'mgrepl[0-9]:[^ ]*') &&
		on "$1" "echo '$token' | $join"
}

has_expected_rows()
{
	local n

	for n in "${machines[@]}"; do
		serves "$n" && sql "$n" "$rows" | sort | diff "$work/expected" - &&
			prints t sql "$n" "SELECT pg_relation_filepath('load') ~ '^pg_tblspc'" || return
	done
	prints ${#machines[@]} admin_sql "${machines[0]}" 'SELECT count(*) FROM mgrepl.members'
}

have_settings()
{
	local n

	for n in "${machines[@]}"; do
		has_settings "$n" || return
	done
}

remove_old_data()
{
	local n

	for n in "$@"; do
		on "$n" "sudo sh -c 'rm -r ${data[$n]}/pgsql_tmp.mgrepl_kept.*'" || return
	done
}

# restores N TARGET: the three commands.  ${names[@]} has the node name of each machine.
restores()
{
	local n

	check "... which one command restores on machine $1" says --replace "$1" \
		"sudo mgreplctl restore --in-place --backup=/srv/backups/$backups --archive=/srv/archive $2"
	cp "$work/said" "$work/restore"
	for n in "${machines[@]}"; do
		[ "$n" = "$1" ] ||
			check "... and the printed one on machine $n" run_printed_join "$n" "${names[n]}"
	done
	check '... with exactly the right rows, and each node in its unit' has_expected_rows
	check '... and with the settings of the first server' have_settings
}

restore_to_pause()			# N
{
	check 'the archiving nodes take new backups' take_backups
	check 'the writes pause, and then all rows are deleted' pause_writes
	restores "$1" "--time='$pause'"
}

# The machine loses power, and its address no longer responds.
lose_machine() { kill -KILL "$(init_of "$1")" && eventually ip link delete "port$1"; }

add_machine() { boot "$1" && eventually has_booted "$1" && install_packages "$1"; }

restore_cluster()
{
	local n names=()

	machines=(1 2 3)
	for n in "${machines[@]}"; do
		names[n]=$(name_of "$n")
		check "machine $n gets a tablespace" create_tablespace "$n"
	done
	check 'a table for the load' sql 1 'CREATE TABLE load (node text, n int, PRIMARY KEY (node, n))
		TABLESPACE fast; GRANT ALL ON load TO app'
	for n in "${archivers[@]}"; do
		check "machine $n archives its WAL" set_up_archive "$n"
	done
	check '... and both take a backup' take_backups

	check 'a mark is set under load' mark_under_load 1 first
	restores 1 --mark=first
	check '... while no client has gone on writing' eventually load_has_ended
	check 'each node has kept its old data' remove_old_data "${machines[@]}"
	restore_to_pause 1
	check 'the old data is removed again' remove_old_data "${machines[@]}"
	check '... and after new backups' take_backups
	check '... doctor finds nothing' eventually on 1 'sudo mgreplctl doctor'

	check 'a new machine is ready' add_machine 5
	check 'another mark is set under load' mark_under_load 2 second
	check '... and machine 1 is lost' lose_machine 1
	machines=(2 3 5) archivers=(2) names[5]=${names[1]}
	restores 2 --mark=second
	restore_to_pause 2

	check 'all machines reboot' reboot_all
	check '... and serve the restored rows' has_expected_rows
	check '... and accept writes' start_load
}
