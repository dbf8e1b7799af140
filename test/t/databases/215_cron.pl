# In transparent mode, each run of a pg_cron job takes place once in the cluster.
#
# Each node has a clock that the test sets, so nothing waits for a real minute.
# Node 1 runs jobs through libpq, the others in background workers.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::Local qw(timegm);

MgLogs::expect(qr/can (?:vacuum|analyze) it|skipping it/);

my ($libdir) = run_command([ 'pg_config', '--pkglibdir' ]);
plan skip_all => 'pg_cron is not installed' unless -e "$libdir/pg_cron.so";

my $clocks = PostgreSQL::Test::Utils::tempdir_short();
my $midnight = timegm(0, 0, 0, 1, 0, (gmtime)[5] + 1902);

# libfaketime has no effect in processes that the postmaster starts from a signal handler.
append_to_file("$clocks/clock.c", <<'C');
#include <stdlib.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

int gettimeofday(struct timeval *tv, void *zone)
{
	char offset[32] = "";
	struct timespec now;

	if (readlink(getenv("MG_TEST_CLOCK"), offset, sizeof(offset) - 1) < 0)
		abort();
	clock_gettime(CLOCK_REALTIME, &now);
	tv->tv_sec = now.tv_sec + atol(offset);
	tv->tv_usec = now.tv_nsec / 1000;
	return 0;
}
C
system_or_bail('gcc', '-shared', '-fPIC', '-o', "$clocks/clock.so", "$clocks/clock.c");

# SIGHUP wakes a node's scheduler and makes it read the jobs again.
my %scheduler;

sub wake
{
	my @nodes = @_;
	return kill 'HUP', grep { defined } @scheduler{@nodes};
}

sub set_clock
{
	my ($hour, $minute, @nodes) = @_;
	my $offset = $midnight + 3600 * $hour + 60 * $minute + 1 - time;
	for my $i (@nodes)
	{
		symlink $offset, "$clocks/new" or die "symlink: $!\n";
		rename "$clocks/new", "$clocks/$i" or die "rename: $!\n";
	}
	wake(@nodes);
	return;
}

{
	my $start = \&MgCluster::start_node;
	no warnings 'redefine';    ## no critic (ProhibitNoWarnings)
	*MgCluster::start_node = sub {
		local @ENV{qw(LD_PRELOAD MG_TEST_CLOCK)} = ("$clocks/clock.so", "$clocks/$_[1]");
		return $start->(@_);
	};
}

set_clock(0, 5, 1 .. 3);
my $workers = "cron.use_background_workers = on\n";
my $c = MgCluster->new(mode => 'transparent',
	node_conf => { 2 => $workers, 3 => $workers }, conf => <<'CONF');
shared_preload_libraries = 'mgrepl, pg_cron'
max_worker_processes = 24
CONF

$c->sql(1, <<'SQL');
CREATE EXTENSION pg_cron;
CREATE TABLE runs (id serial PRIMARY KEY, job text, node text);
CREATE TABLE gate (closed bool);
CREATE FUNCTION run(job text) RETURNS void LANGUAGE plpgsql SECURITY DEFINER AS $$
BEGIN
	WHILE EXISTS (TABLE gate) LOOP
		PERFORM pg_sleep(0.1);
	END LOOP;
	INSERT INTO runs (job, node) VALUES (job, current_setting('mgrepl.node_name'));
END $$;
CREATE ROLE app LOGIN;
SQL

$scheduler{$_} = $c->sql($_, "SELECT pid FROM pg_stat_activity
	WHERE backend_type = 'pg_cron launcher'") || die "node $_ has no scheduler\n" for $c->all;
my $observer = $c->leader(1) == 2 ? 3 : 2;

# Replaces all jobs.  Each argument is a schedule and a command.
sub schedule
{
	my @jobs = @_;
	my $at = "'" . $c->node(1)->host . "', " . $c->node(1)->port;
	$c->sql(1, 'DELETE FROM cron.job; '
		  . 'INSERT INTO cron.job (schedule, command, nodename, nodeport, username) VALUES '
		  . join ', ', map { "('$_->[0]', \$\$$_->[1]\$\$, $at, 'app')" } @jobs);
	$c->settle;
	wake($c->all);
	return;
}

# Waits until pg_cron has recorded so many results.  Returns the runs and results, and deletes them.
sub results
{
	my ($count) = @_;
	my $ended = q{(status = 'succeeded' OR status = 'failed' AND end_time IS NOT NULL)};
	$c->wait_sql($observer, "SELECT count(*) FROM cron.job_run_details WHERE $ended", $count);
	return $c->sql($observer, <<"SQL");
WITH r AS (DELETE FROM runs RETURNING *), d AS (DELETE FROM cron.job_run_details WHERE $ended
	RETURNING CASE WHEN status = 'failed' THEN return_message
		WHEN return_message LIKE 'SKIPPED: another%' THEN 'skipped'
		WHEN return_message LIKE 'SKIPPED: the previous%' THEN 'busy' ELSE 'ran' END AS result)
SELECT concat((SELECT string_agg(job || ':' || node, ' ' ORDER BY job, node) FROM r), '; ',
	(SELECT string_agg(result, ' ' ORDER BY result) FROM d))
SQL
}

sub wait_at_gate
{
	my ($i) = @_;
	return $c->wait_sql($i, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1);
}

# ---- one run for each scheduled time ----

schedule([ '30 0 * * *', "SELECT run('a'); SELECT run('b')" ]);
set_clock(0, 30, 1 .. 3);
like(results(3), qr/^a:(n\d)\ b:\1;\ ran\ skipped\ skipped$/x, 'three schedulers at once: one run');

schedule([ '0 1 * * *', "SELECT run('a')" ], [ '0,10-20/5 1-2 1 jan *', "SELECT run('b')" ]);
set_clock(1, 0, 1);
is(results(2), 'a:n1 b:n1; ran ran', 'a libpq connection gets the run');
set_clock(1, 9, 2, 3);
is(results(4), '; skipped skipped skipped skipped', 'workers that start minutes late skip it');

schedule([ '@hourly', "SELECT run('a')" ]);
set_clock(2, 0, 2);
is(results(1), 'a:n2; ran', 'a worker gets the run');
set_clock(2, 0, 1, 3);
is(results(2), '; skipped skipped', 'a libpq connection skips it');

schedule(map { [ $_, "SELECT run('a')" ] } '30 2 * * *', '30 2 * * *', '10 0 * * *');
set_clock(2, 30, 1 .. 3);
like(results(6), qr/^a:n\d\ a:n\d;\ ran\ ran(\ skipped){4}$/x, 'two equal jobs give two runs');

{
	local $ENV{PGAPPNAME} = 'pg_cron';
	my (undef, undef, $err) = $c->node(1)->psql('postgres', "SELECT run('gone')");
	like($err, qr/no\ active\ job/x, 'a job that was unscheduled meanwhile does not run');
}

# ---- jobs for other databases, with and without the extension ----

$c->sql(1, q{CREATE DATABASE shop TEMPLATE template0 ENCODING 'LATIN1'});
for ([ 'shop', 40 ], [ 'main', 50 ])
{
	my ($database, $at) = @$_;
	$c->in($database)->sql(1, 'CREATE TABLE bills (v text); GRANT ALL ON bills TO app');
	schedule([ "$at 2 * * *", "INSERT INTO bills VALUES ('x')" ]);
	$c->sql(1, "UPDATE cron.job SET database = '$database', command = command || ' --' || chr(228)");
	$c->settle;
	set_clock(2, $at, 1 .. 3);
	is(results(3), '; ran skipped skipped', "a job for database $database runs once");
	is($c->in($database)->sql(1, 'SELECT count(*) FROM bills'), 1, '... and writes one row');
}

# ---- jobs for every node ----

schedule([ '0 3 * * *', 'VACUUM pg_am' ], [ '0 3 * * *', "ANALYZE pg_am; SELECT run('a')" ]);
set_clock(3, 0, 1);
is(results(2), 'a:n1; ran ran', 'maintenance jobs run');
set_clock(3, 0, 2, 3);
is(results(4), '; ran ran skipped skipped', 'on every node, unless they do more than that');

schedule([ '15 3 * * *', "SET mgrepl.mode = optimistic; SELECT run('a')" ]);
set_clock(3, 15, 1 .. 3);
$c->wait_sql($observer, 'SELECT count(*) FROM runs', 3);
is(results(3), 'a:n1 a:n2 a:n3; ran ran ran', 'in optimistic mode, every node runs a job');

# ---- runs do not overlap ----

schedule([ '0,30,35,40,45,50,55 4 * * *', "SELECT run('a')" ]);
$c->sql(1, 'INSERT INTO gate VALUES (true)');
set_clock(4, 0, 1);
wait_at_gate(1);
set_clock(4, 0, 2);
is(results(1), '; skipped', 'a run that is in progress is not repeated');
set_clock(4, 30, 2);
is(results(1), '; busy', 'nor does the next one start on another node');
$c->sql(1, 'DELETE FROM gate');
is(results(1), 'a:n1; ran', 'the run ends');

# Node 2 learns of the end a moment later.
my ($minute, $result) = (30);
do
{
	$minute += 5;
	set_clock(4, $minute, 2);
	$result = results(1);
} while ($result eq '; busy' && $minute < 55);
is($result, 'a:n2; ran', 'then another node can have the next one');

# ---- the leader dies during one run, and at the time of another ----

my $leader = $c->leader(1);
my @others = grep { $_ != $leader } $c->all;
schedule([ '0,30 6 * * *', "SELECT run('a')" ],
	[ '1 6 * * *', "INSERT INTO runs (job) VALUES ('b')" ]);
$c->sql(1, "ALTER TABLE runs ALTER node SET DEFAULT 'any'; GRANT ALL ON runs, runs_id_seq TO app;
	INSERT INTO gate VALUES (true)");
$c->settle;
set_clock(6, 0, $leader);
wait_at_gate($leader);
$c->kill_node($leader);
set_clock(6, 1, @others);
is(results(4), 'b:any; ran skipped skipped skipped',
	'the interrupted run is not repeated, and the job that is due runs once');
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members', 2) for @others;
$c->sql($observer, 'DELETE FROM gate');
set_clock(6, 30, @others);
like(results(2), qr/^a:n\d;\ ran\ skipped$/x, 'the interrupted job runs again at its next time');

done_testing();
