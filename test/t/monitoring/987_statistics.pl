# Statistics cover all nodes, are read with the caller's privileges, and are never incomplete.

use strict;
use warnings;

use FindBin;
use MgCluster;
use MgLocks qw(must outcome);
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(nodes => 3, calm => 1, fixed_leader => 1,
	conf => "shared_preload_libraries = 'mgrepl, pg_stat_statements'\nautovacuum = off\n");
$c->sql(1, q{CREATE ROLE alice LOGIN; CREATE ROLE bob LOGIN;
	CREATE ROLE reader LOGIN IN ROLE pg_read_all_stats;
	CREATE SCHEMA tools; GRANT USAGE ON SCHEMA tools TO PUBLIC;
	CREATE EXTENSION pg_stat_statements SCHEMA tools;
	CREATE SCHEMA bob AUTHORIZATION bob;
	CREATE TABLE orders (id int PRIMARY KEY, day int, note text);
	CREATE INDEX orders_by_day ON orders (day); CREATE INDEX orders_by_note ON orders (note);
	INSERT INTO orders SELECT g, g FROM generate_series(1, 500) g; GRANT ALL ON orders TO alice});
$c->settle;

sub login
{
	my ($role, $i) = @_;
	my $session = $c->session($i);
	must($session, "SET SESSION AUTHORIZATION $role");
	return $session;
}

my ($admin, $holder) = map { $c->session($_) } 1, 2;
my ($bob, $reader) = map { login($_, 1) } qw(bob reader);
my $counts = q{SELECT string_agg(node || ' ' || n, ', ' ORDER BY node) FROM (SELECT node,
	count(*) n FROM mgrepl.on_all_nodes(NULL::pg_stat_user_indexes%s)
	WHERE (stat).relname = 'orders' GROUP BY 1) c};
my $all = sprintf $counts, '';

# ---- indexes, tables and statements ----

for my $i (2, 3)
{
	$c->sql($i, 'SET SESSION AUTHORIZATION alice; SET enable_seqscan = off;'
		  . "SELECT /* from n$i */ id AS secret_column FROM orders WHERE day = 7;" x (10 * $i));
}
my ($command) = slurp_file("$FindBin::Bin/../../../docs/admin/troubleshooting.md") =~
  /^\#\#\ May\ I\ drop\ this\ index\?\n.*?^```sql\n(.*?)^```/msx;
$c->wait_sql(1, q{SELECT idx_scan FROM mgrepl.stat_indexes WHERE indexrelname = 'orders_by_day'}, 50);
like(must($bob, $command), qr/^50\|\{"n1":\ 0,\ "n2":\ 20,\ "n3":\ 30\}\|\d{4}-/x,
	'the command of the troubleshooting page shows the scans of other nodes');
is(must($bob, q{SELECT idx_scan FROM mgrepl.stat_indexes WHERE indexrelname = 'orders_by_note'}),
	0, 'an unused index has none');
$c->sql(2, 'SET mgrepl.replicate = off; REINDEX INDEX orders_by_note');
is( must($bob, q{SELECT node_bytes -> 'n2' FROM mgrepl.stat_indexes
		WHERE indexrelname = 'orders_by_note'}),
	$c->sql(2, q{SELECT pg_relation_size('orders_by_note')}), 'each node reports its size');
ok( $c->wait_sql(1, q{SELECT idx_scan - (SELECT idx_scan FROM mgrepl.stat_indexes
		WHERE indexrelname = 'orders_pkey'), n_tup_ins, last_vacuum
		FROM mgrepl.stat_tables WHERE relname = 'orders'}, '50|500|'),
	'reads of a table are added up, and writes are not');

my $statement = q{SELECT usename, datname, calls, rows, nodes FROM mgrepl.stat_statements
	WHERE query LIKE 'SELECT /* from%secret' || '_column%'};
is(must($reader, $statement), 'alice|postgres|50|50|{n2,n3}',
	'a statement is added up, although its text differs between nodes');
$c->sql($_, "SELECT max(day) AS alias_$_ FROM orders") for 2, 3;
is( must($reader, q{SELECT count(DISTINCT query), max(calls) FROM mgrepl.stat_statements
		WHERE query LIKE 'SELECT max(day) AS alias%'}),
	'2|1', 'an equal identifier does not merge different statements');
$c->refuses(1, "\\connect main\nTABLE mgrepl.stat_statements", '42P01', qr/not installed/,
	'without pg_stat_statements, the view says so');

my $row = q{SELECT %s FROM %s WHERE (%s).indexrelname = 'orders_by_day'};
is( must($bob, sprintf "$row AND node = 'n2'", 'stat',
		'mgrepl.on_all_nodes(NULL::pg_stat_user_indexes)', 'stat'),
	$c->sql(2, sprintf $row, 's', 'pg_stat_user_indexes s', 's'),
	'the function returns the row of the other node');
is($c->main->sql(1, $all), '', '... in the current database');

my $reset = $c->sql(3, q{SELECT FROM pg_stat_reset(), tools.pg_stat_statements_reset();
	SELECT stats_reset FROM pg_stat_database WHERE datname = 'postgres'});
must($admin, q{SET DateStyle = 'SQL, DMY'; SET TimeZone = 'Asia/Kolkata'});
is( must($admin, qq{SELECT counted_since = '$reset', (node_counted_since ->> 'n1')::timestamptz <
		'$reset' FROM mgrepl.stat_indexes WHERE indexrelname = 'orders_by_day'}),
	't|t', 'each node says since when it has counted, in any session');
is( must($admin, qq{SELECT bool_and(counted_since > '$reset'::timestamptz - interval '1 s' AND
		node_counted_since ?& '{n1,n2,n3}') FROM mgrepl.stat_statements}),
	't', '... also for statements');

$c->sql(2, join '', map { "SELECT 1 AS long, " . '1, ' x $_ . '/*' . 'x' x 400_000 . '*/ 1;' } 1 .. 20);
is( must($admin, q{SELECT count(*) FROM mgrepl.on_all_nodes(NULL::tools.pg_stat_statements)
		WHERE length((stat).query) > 400000}), 20, 'a reply can have several megabytes');
$c->sql(2, 'SELECT tools.pg_stat_statements_reset()');

# ---- long commands and old snapshots ----

my $alice = login('alice', 2);
must($alice, 'SELECT 1 AS secret_column');
must($holder, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1 AS secret_column');
$c->sql(2, 'SELECT pg_current_xact_id()');
is( must($reader, q{SELECT holder, pid, state FROM mgrepl.stat_snapshots
		WHERE node = 'n2' AND xid_age > 0 AND datname = 'postgres' AND query ~ 'secret'}),
	'session|' . $holder->pid . '|idle in transaction', 'an old snapshot on another node is shown');

my $copier = $c->session(2);
$copier->start('COPY (SELECT pg_sleep(600) AS secret_column) TO STDOUT');
my $progress = 'SELECT node, command, query ~ \'secret\' FROM mgrepl.stat_progress';
$c->wait_sql(1, $progress, 'n2|COPY TO|t');
is(must($reader, $progress), 'n2|COPY TO|t', 'so is the progress of a command');

# ---- an ordinary role learns only what PostgreSQL shows it ----

my $bob_there = login('bob', 2);
my $others = join ', ', map { $_->pid } $alice, $holder, $copier;
my %filter = (
	pg_stat_activity => "(stat).pid IN ($others)",
	pg_stat_progress_copy => 'true',
	'tools.pg_stat_statements' => '(stat).userid = ' . $c->sql(2, q{SELECT 'alice'::regrole::oid}),
	'mgrepl.node_progress' => 'true');
for my $view (sort keys %filter)
{
	my $rows = "SELECT string_agg(stat::text, ' ' ORDER BY stat::text) FROM %s WHERE $filter{$view}";
	is(must($bob, sprintf $rows, "mgrepl.on_all_nodes(NULL::$view, '{n2}')"),
		must($bob_there, sprintf $rows, "(SELECT v AS stat FROM $view v) s") || 'some rows',
		"$view has what the role sees on that node");
}
for my $view (qw(stat_statements stat_progress stat_snapshots),
	map { "on_all_nodes(NULL::$_)" } qw(pg_stat_activity tools.pg_stat_statements))
{
	my $secrets = "SELECT count(*) > 0 FROM mgrepl.$view v WHERE v::text ~ 'secret_[c]olumn'";
	is(must($bob, $secrets) . must($reader, $secrets), 'ft',
		"$view shows the statements of other roles only to pg_read_all_stats");
}
my $connections = "SELECT count(*) FROM mgrepl.on_all_nodes(NULL::pg_stat_ssl)
	WHERE (stat).pid IN ($others)";
is(must($bob, $connections) . must($reader, $connections), '03', 'their connections are hidden');
is(must($bob, 'SELECT command, done FROM mgrepl.stat_progress'), '|', 'so is their progress');
is(must($bob, q{SELECT DISTINCT queryid, query FROM mgrepl.stat_statements WHERE usename = 'alice'}),
	'|<insufficient privilege>', '... and so are the identifiers of their statements');
$c->sql(2, 'SELECT pg_cancel_backend(' . $copier->pid . ')');
$copier->finish;
must($holder, 'ROLLBACK; SET mgrepl.replicate = off');

# Each of these changes only the other node.
for my $case (
	[ 'GRANT pg_read_all_stats TO bob', 'REVOKE pg_read_all_stats FROM bob' ],
	[ 'ALTER ROLE bob SUPERUSER', 'ALTER ROLE bob NOSUPERUSER' ],
	[ 'REVOKE SELECT ON pg_stat_activity FROM PUBLIC', 'GRANT SELECT ON pg_stat_activity TO PUBLIC' ])
{
	must($holder, $case->[0]);
	is(outcome($bob->run("TABLE mgrepl.$_")), '42501', "$_ is refused after $case->[0] there")
	  for qw(stat_snapshots stat_progress);
	must($holder, $case->[1]);
}

must($bob, 'CREATE VIEW bob.pg_stat_activity AS SELECT 1; CREATE VIEW bob.node_progress AS SELECT 1;
	CREATE VIEW bob.pg_stat_statements AS SELECT 1');
is(outcome($bob->run("SELECT mgrepl.on_all_nodes(NULL::$_)")), '42809', "$_ cannot be requested")
  for qw(pg_authid pg_stats orders integer), map { "bob.$_" } qw(pg_stat_activity node_progress
  pg_stat_statements);

# ---- reading has no effect, and is never incomplete ----

my $seqno = $c->settle;
my @logs = map { $c->node($_)->logfile } $c->all;
my @sizes = map { -s } @logs;
my @many = ($admin, $bob, $reader, $holder, $bob_there, $alice);
$_->start($all) for @many;
is(join('; ', map { outcome($_->finish) } @many), join('; ', ('n1 3, n2 3, n3 3') x @many),
	'more callers than workers are served in turn');
is($c->settle, $seqno, 'nothing was written to the writeset log');
is(join('', map { slurp_file($logs[$_], $sizes[$_]) =~ /.*(?:ERROR|statistics).*/g } 0 .. 2), '',
	'... or to the server logs');

must($holder, 'BEGIN; LOCK pg_stat_bgwriter');
$bob->start(q{SELECT count(*) FROM mgrepl.on_all_nodes(NULL::pg_stat_bgwriter, '{n2}')});
$c->wait_sql(1, q{SELECT count(*) FROM mgrepl.sessions
	WHERE node = 'n2' AND backend_type = 'mgrepl statistics' AND wait_event_type = 'Lock'}, 1);
pass('a node lists its sessions while it reads a slow view');

$c->pause(3, 'provider only');
like($reader->run('TABLE mgrepl.stat_indexes')->{err}, qr/57P03.*statistics on node "n3"/,
	'a node that does not answer is an error');
$c->resume(3);
must($holder, 'ROLLBACK');
is(outcome($bob->finish), 1, 'the slow view has had more time than that');

$_->quit for $holder, $bob_there, $alice, $copier;
$c->node(3)->stop;
$c->wait_size(2, 1, 2);
$c->refuses(1, 'TABLE mgrepl.stat_tables', '57P03', qr/"n3": the node is absent/,
	'an absent node is an error too');
is(must($bob, sprintf $counts, q{, '{n2,n1,n2}'}), 'n1 3, n2 3', 'the others can be named');
is(outcome($bob->run(sprintf $counts, q{, '{n1,n3}'})), '42704', '... but the absent one cannot');
$c->node(2)->stop;
like($bob->run($all)->{err}, qr/57P03/, 'a node that is alone does not answer for the cluster');
$c->node($_)->start for 2, 3;
$c->wait_synced($_) for $c->all;
$c->wait_linked;
is(must($bob, $all), 'n1 3, n2 3, n3 3', 'the nodes count again when they have returned');

# ---- installation ----

$c->sql(1, 'CREATE DATABASE strict_quotes');
is( $c->in('strict_quotes')->sql(1, q{SET backslash_quote = off; CREATE EXTENSION mgrepl;
		SELECT to_regclass('mgrepl.stat_statements')}),
	'mgrepl.stat_statements', 'the views can be installed without backslash_quote');

done_testing();
