# The other nodes repeat a plain VACUUM and REINDEX CONCURRENTLY in the background.  A command that
# stays on its node says so.

use strict;
use warnings;

use FindBin;
use JSON::PP qw(decode_json);
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/can vacuum it|skipping it/, qr/terminating background worker "mgrepl maintainer"/);

# gated() obeys files in the data directory of its node.
my $c = MgCluster->new(nodes => 3, calm => 1, mode => 'transparent', conf => "autovacuum = off\n",
	setup => <<'SQL');
CREATE ROLE app;
CREATE TABLE job (id int PRIMARY KEY, note text);
INSERT INTO job SELECT generate_series(1, 20000);
CREATE TABLE other (id int PRIMARY KEY);
CREATE TABLE tree (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE "Le af" PARTITION OF tree DEFAULT;
CREATE TABLE owned (id int PRIMARY KEY);
ALTER TABLE owned OWNER TO app;
CREATE FUNCTION gated(id int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	WHILE (pg_stat_file('index_waits', true)).size >= 0 LOOP
		PERFORM pg_sleep(0.02);
	END LOOP;
	IF (pg_stat_file('index_fails', true)).size >= 0 THEN
		RAISE 'this index cannot be built';
	END IF;
	RETURN id;
END $$;
CREATE TABLE slow AS SELECT 1 AS id;
CREATE INDEX slow_gated ON slow (gated(id));
CREATE FUNCTION day(t timestamptz) RETURNS date IMMUTABLE LANGUAGE plpgsql
	AS 'BEGIN RETURN t::date; END';
CREATE TABLE event (at timestamptz);
SQL

my $maintainer = q{FROM pg_stat_activity WHERE backend_type = 'mgrepl maintainer'};
my $invalid    = 'SELECT count(*) FROM pg_index WHERE NOT indisvalid';

sub everywhere { my ($sql) = @_; return join ' ', map { $c->sql($_, $sql) } $c->all; }
sub file_of { my ($i, $name) = @_; return $c->sql($i, "SELECT pg_relation_filenode('$name')"); }
sub gate { my ($i, $name) = @_; return $c->node($i)->data_dir . "/$name"; }

sub vacuums
{
	my ($table) = @_;
	return everywhere("SELECT pg_stat_get_vacuum_count('$table'::regclass)");
}

# Runs SQL that must succeed without a notice, and waits for the repeats.
sub run_and_wait
{
	my ($i, $sql) = @_;

	is($c->try($i, $sql)->{err}, '', "no notice: $sql");
	return $c->wait_maintained;
}

# Returns the nodes on which a relation has got a new file during the call.
sub rebuilt_on
{
	my ($name, $work) = @_;
	my %before = map { $_ => file_of($_, $name) } $c->all;

	$work->();
	return join ' ', grep { file_of($_, $name) != $before{$_} } $c->all;
}

# No node has rebuilt a new index lately, so none skips the next request.
sub renew_slow_index
{
	$c->sql(1, 'DROP INDEX slow_gated; CREATE INDEX slow_gated ON slow (gated(id))');
	return $c->settle;
}

# Returns when node 2 is repeating a REINDEX that cannot end, and node 3 has finished it.
sub begin_slow_repeat
{
	renew_slow_index();
	append_to_file(gate(2, 'index_waits'), '');
	$c->sql(1, 'REINDEX INDEX CONCURRENTLY slow_gated');
	$c->wait_maintained(3);
	return $c->wait_sql(2, "SELECT wait_event $maintainer", 'PgSleep');
}

# ---- what is repeated ----
my ($sizes) = slurp_file("$FindBin::Bin/../../../docs/admin/troubleshooting.md") =~
  /^\#\#\ Did\ the\ weekly\ REINDEX .*? ^```sql\n (.*?) ^```/msx;
$sizes =~ s/orders_pkey/job_pkey/;
$c->sql(1, 'ANALYZE job; DELETE FROM job WHERE id > 100');
$c->wait_maintained;
is(scalar(grep { $_ > 400_000 } values %{ decode_json($c->sql(2, $sizes)) }),
	3, 'the command of the troubleshooting page shows a bloated index on all nodes');
run_and_wait(1, 'REINDEX TABLE CONCURRENTLY job');
is(everywhere(q{SELECT pg_relation_size('job_pkey')}), '16384 16384 16384', 'the index shrinks');
is($c->sql(2, $sizes), '{"n1": 16384, "n2": 16384, "n3": 16384}', '... and that command shows it');
run_and_wait(2, 'VACUUM (TRUNCATE off) job');
is(vacuums('job'), '1 1 1', 'VACUUM is repeated');
is(everywhere(q{SELECT pg_relation_size('job') > 500000}), 't t t', '... with its options');
run_and_wait(2, 'VACUUM job');
is(everywhere(q{SELECT pg_relation_size('job')}), '8192 8192 8192', 'the table shrinks');

run_and_wait(3, 'VACUUM tree');
is(vacuums('"Le af"'), '1 1 1', 'VACUUM reaches partitions');
is(rebuilt_on('"Le af_pkey"', sub { run_and_wait(3, 'REINDEX INDEX CONCURRENTLY tree_pkey') }),
	'1 2 3', 'so does REINDEX');

run_and_wait(1, 'SET client_min_messages = error; SET ROLE app; VACUUM');
is(vacuums('owned') . ', ' . vacuums('other'), '1 1 1, 0 0 0', 'a role reaches only its tables');

$c->sql(1, q{SET TimeZone = 'Asia/Tokyo'; INSERT INTO event VALUES ('2020-01-02 01:00')});
$c->sql(1, q{SET TimeZone = 'Asia/Tokyo'; CREATE INDEX event_day ON event (day(at))});
is( rebuilt_on('event_day',
		sub { run_and_wait(1, q{SET TimeZone = 'Asia/Tokyo'; REINDEX TABLE CONCURRENTLY event}) }),
	'1 2 3', 'an index with a function is rebuilt');
is( everywhere(q{SET enable_seqscan = off; SELECT count(*) FROM event WHERE day(at) = '2020-01-02'}),
	'1 1 1', "... with the session's settings");
$c->sql(1, 'DROP TABLE event');

# An old snapshot holds the command up, and meanwhile "other" comes to mean public.other.
$c->sql(1, 'CREATE SCHEMA mine; GRANT USAGE ON SCHEMA mine TO app;
	CREATE TABLE mine.other (id int PRIMARY KEY); ALTER TABLE mine.other OWNER TO app');
my ($reader, $app) = map { $c->session(1) } 1, 2;
$reader->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$app->run('SET ROLE app; SET search_path = mine, public');
$app->start('REINDEX TABLE CONCURRENTLY other');
$c->wait_sql(1, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'virtualxid'}, 1);
$c->sql(1, 'REVOKE USAGE ON SCHEMA mine FROM app');
is(rebuilt_on('other_pkey', sub { $reader->run('ROLLBACK'); $app->finish; $c->wait_maintained }),
	'', "a name that changes its meaning does not reach another role's table");
$_->quit for $reader, $app;
$c->sql(1, 'DROP TABLE mine.other; DROP SCHEMA mine');

# ---- what stays local ----
for (
	[ 'VACUUM FULL other',                                        qr/blocks writes/ ],
	[ 'REINDEX TABLE other',                                      qr/blocks writes/ ],
	[ 'SET mgrepl.maintenance = local; VACUUM ANALYZE other',     qr/"mgrepl.maintenance"/ ],
	[ 'SET mgrepl.mode = optimistic; VACUUM other',               qr/optimistic/ ],
	[ 'REINDEX (TABLESPACE pg_default) TABLE CONCURRENTLY other', qr/tablespaces/ ],
	[ 'SET app.key = 1; REINDEX TABLE CONCURRENTLY slow',         qr/custom settings/ ],
	[   'SELECT mgrepl.desync(true); REINDEX TABLE CONCURRENTLY other; SELECT mgrepl.desync(false)',
		qr/desynced/ ])
{
	my ($sql, $reason) = @$_;
	my $before = $c->status(1, 'local_commits');

	like($c->try(1, $sql)->{err},
		qr/^NOTICE: .*ran on this node only\nDETAIL: .*$reason.*\nHINT: .*mgreplctl maintain/, $sql);
	is($c->status(1, 'local_commits'), $before, '... and nothing is sent');
}
like($c->try(1, 'CLUSTER other USING other_pkey')->{err}, qr/CLUSTER ran on this node only/,
	'CLUSTER');
run_and_wait(1, 'CREATE TEMP TABLE x (id int PRIMARY KEY); VACUUM FULL x; REINDEX TABLE x');
run_and_wait(1, 'SET mgrepl.replicate = off; VACUUM FULL other');
is(vacuums('other'), '2 0 0', 'no other node has vacuumed that table');

# ---- requests merge ----
$c->sql(3, 'SELECT mgrepl.desync(true)');
$c->sql($_, 'VACUUM other') for 1, 2, 1;
$c->settle;
is($c->status(3, 'maintenance_queue'), 1, 'a desynced node queues three requests as one');
$c->sql(3, 'SELECT mgrepl.desync(false)');
$c->wait_maintained;
like(vacuums('other'), qr/ 1$/, '... and runs it afterwards');

if ($c->major < 16)
{
	my $log = -s $c->node(3)->logfile;

	$c->sql(3, 'SELECT mgrepl.desync(true)');
	$c->sql(1, 'CREATE TABLE becomes (a int); VACUUM becomes;
		CREATE RULE "_RETURN" AS ON SELECT TO becomes DO INSTEAD SELECT 1 AS a');
	$c->settle;
	$c->sql(3, 'SELECT mgrepl.desync(false)');
	$c->wait_maintained;
	unlike(slurp_file($c->node(3)->logfile, $log),
		qr/WARNING/, 'a table that has become a view meanwhile is skipped silently');
}

is(rebuilt_on('job_pkey', sub { run_and_wait(2, 'REINDEX TABLE CONCURRENTLY job') }),
	'2', 'a job that runs on a second node is not repeated again');
$c->sql(1, 'INSERT INTO job SELECT generate_series(101, 5000); DELETE FROM job WHERE id > 100');
is(rebuilt_on('job_pkey', sub { run_and_wait(3, 'REINDEX TABLE CONCURRENTLY job') }),
	'1 2 3', '... unless the index has grown');

# The job starts on all nodes at the same time, and ends on node 1 first.
my @jobs = map { $c->session($_) } $c->all;
append_to_file(gate($_, 'index_waits'), '') for $c->all;
$_->start('REINDEX INDEX CONCURRENTLY slow_gated') for @jobs;
$c->wait_sql($_, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1)
  for $c->all;
my $copies = everywhere(q{SELECT 'slow_gated_ccnew'::regclass::oid});
for my $i ($c->all)
{
	unlink gate($i, 'index_waits');
	ok($jobs[ $i - 1 ]->finish->{ok}, "the job of node $i succeeds");
}
$c->wait_maintained;
is(everywhere(q{SELECT 'slow_gated'::regclass::oid}), $copies, 'each node has rebuilt it once');

# ---- a repeat gives way ----
begin_slow_repeat();
$c->sql(2, 'UPDATE other SET id = id; INSERT INTO job VALUES (-1)');
is($c->sql(2, 'SELECT count(*) FROM slow'), 1, 'clients work during a repeat');
ok($c->try(2, 'BEGIN; LOCK slow; COMMIT')->{ok}, 'a local lock interrupts it');
$c->wait_sql(2, "SELECT wait_event $maintainer", 'PgSleep');
$c->sql(3, 'ALTER TABLE slow ADD note text');
is($c->sql(2, 'SELECT count(note) FROM slow'), 0, "so does another node's DDL");
is(rebuilt_on('slow_gated', sub { unlink gate(2, 'index_waits'); $c->wait_maintained }),
	'2', 'it succeeds afterwards');
is(everywhere($invalid), '0 0 0', '... and leaves no invalid index');

begin_slow_repeat();
$c->sql(2, "SELECT pg_terminate_backend(pid, 60000) $maintainer");
unlink gate(2, 'index_waits');
$c->wait_maintained;
is(everywhere($invalid), '0 0 0', 'nor does a terminated worker');

# ---- a repeat fails ----
renew_slow_index();
append_to_file(gate(2, 'index_fails'), '');
is($c->try(1, 'REINDEX INDEX CONCURRENTLY slow_gated')->{err}, '', 'the origin succeeds');
$c->wait_sql(1, 'SELECT node, condition FROM mgrepl.conditions', 'n2|maintenance_failed');
like($c->sql(2, 'SELECT detail FROM mgrepl.conditions'),
	qr/public.slow_gated in database "postgres": this index cannot be built/,
	'a failed repeat raises a condition');
ok($c->wait_sql(2, $invalid, 0), '... and leaves no invalid index');
unlink gate(2, 'index_fails');
ok($c->wait_sql(1, 'SELECT count(*) FROM mgrepl.conditions', 0), 'a later attempt clears it');

$_->quit for @jobs;

# ---- more tasks than a worker takes from one scan of the queue ----
my @many = map { "many_$_" } 1 .. 300;
$c->sql(1, join ';', 'BEGIN', (map { "CREATE TABLE $_ (id int)" } @many), 'COMMIT');
$c->sql(1, 'ANALYZE ' . join ', ', @many);
$c->wait_maintained;
is(everywhere(q{SELECT count(*) FROM pg_stat_user_tables WHERE relname ~ '^many_' AND analyze_count > 0}),
	'300 300 300', 'the ANALYZE of each of many tables is repeated');
$c->sql(1, 'DROP TABLE ' . join ', ', @many);

done_testing();
