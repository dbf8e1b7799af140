# Open sessions go on while their node cannot start processes.  A write to a database without
# sessions stalls only that node, which names the cause and recovers by itself.

use strict;
use warnings;

use MgCluster;
use MgHttp;
use MgLocks qw(must outcome);
use MgProcesses;
use MgSeccomp qw(restricted);
use PostgreSQL::Test::Utils;
use Test::More;

my $table = 'CREATE TABLE t (id serial PRIMARY KEY);';
my $c = MgHttp::cluster(
	nodes => 2,
	calm  => 1,
	setup => join("\n", $table, map { "CREATE DATABASE $_;\n\\c $_\n$table" } qw(idle1 idle2 used)),
	conf  => <<'CONF');
mgrepl.fc_limit = 16
mgrepl.stall_timeout = 3s
authentication_timeout = 600
allow_in_place_tablespaces = on
CONF
my $node = $c->node(2);
my $insert = 'INSERT INTO t DEFAULT VALUES';
my $listed = q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'out_of_processes'};

sub workers_of
{
	my ($database, $result) = @_;
	return "SELECT $result FROM pg_stat_activity WHERE datname = '$database'
		AND backend_type IN ('mgrepl applier', 'mgrepl sequencer')";
}

# Opens a session on node 2, and waits until its database has both kinds of workers.
sub open_session
{
	my ($database) = @_;
	my $session = $c->in($database)->session(2);

	$c->main->wait_sql(2, workers_of($database, 'count(DISTINCT backend_type)'), 2);
	return $session;
}

# ---- idle workers stay only in a database with sessions ----
my $session = open_session('postgres');
my $pids = workers_of('postgres', 'array_agg(pid ORDER BY pid)');
my $first_pids = $c->sql(2, $pids);

$c->in('idle1')->sql(1, $insert);
$c->settle;
$c->wait_sql(2, workers_of('idle1', 'count(*)'), 0);
is($c->sql(2, $pids), $first_pids, 'the workers of a database with a session outlast the others');

# ---- the two shortages ----
my ($postmaster) = $c->processes(2);
my %causes = (
	'failing forks'   => [ 'idle1', sub { MgProcesses::fail_forks($postmaster) } ],
	'flood of logins' => [ 'idle2', sub { MgProcesses::flood($node) } ]);

# From PostgreSQL 18 on, background workers have child slots of their own, which logins cannot take.
if ($c->major >= 18)
{
	my ($idle, $cause) = @{ delete $causes{'flood of logins'} };
	my $undo = $cause->();

	MgCluster::wait_for('a login to fail', sub { $node->psql('postgres', 'SELECT') != 0 });
	$c->in($idle)->sql(1, $insert);
	is(outcome($session->run("$insert; SELECT true")), 't', 'flood of logins: the node applies');
	$undo->();
	MgCluster::wait_for('a login to succeed', sub { $node->psql('postgres', 'SELECT') == 0 });
}

for my $name (sort keys %causes)
{
	my ($idle, $cause) = @{ $causes{$name} };
	my $undo = $cause->();

	MgCluster::wait_for('/health to fail', sub { MgHttp::get(2, '/health')->{status} == 503 });
	$c->wait_sql(1, "$listed AND remedy ~ 'TasksMax'", 1);
	$c->sql(1, "DELETE FROM t;\n" . "$insert;\n" x 50);
	is(outcome($session->run("$insert; SELECT count(*) FROM t")),
		51, "$name: an open session reads and writes");
	like($session->run('SELECT * FROM mgrepl.self_test()')->{err},
		qr/could not start a background worker\n.*TasksMax/,
		"$name: a statement that needs a worker names the remedy");

	$c->in($idle)->sql(1, $insert);
	$c->sql(1, "$insert;\n" x 100);
	is($c->sql(1, 'SELECT count(*) FROM t'), 151, "$name: the other node is not held up");
	$c->wait_sql(1, q{SELECT count(*) FROM mgrepl.conditions
		WHERE condition = 'apply_stalled' AND detail ~ 'could not start an applier'}, 1);
	is(outcome($session->run($insert)), '57P03', "$name: the stalled node refuses writes");

	$undo->();
	$c->wait_sql(1, $listed, 0);
	MgCluster::wait_for('/health to pass', sub { MgHttp::get(2, '/health')->{success} });
	$c->settle;
	$c->wait_synced(2);
	is(outcome($session->run("$insert; SELECT count(*) FROM t")), 152, "$name: the node recovers");
}

# ---- a session whose database has no sequencer is told the cause ----
{
	my $observer = $c->session(2);

	must($observer, 'SELECT');
	must($session, q{CREATE SEQUENCE unused; SET mgrepl.ddl_wait_timeout = '200ms'});
	$c->settle;

	my $undo = MgProcesses::fail_forks($postmaster);

	must($observer, workers_of('postgres', 'pg_terminate_backend(pid, 60000)')
		  . q{ AND backend_type = 'mgrepl sequencer'});
	$c->wait_sql(1, $listed, 1);
	like($session->run(q{SELECT nextval('unused')})->{err},
		qr/could not start the process that allocates sequence values.*\n.*TasksMax/,
		'a missing sequencer is not reported as a conflict');
	$undo->();
	$c->wait_sql(1, $listed, 0);
	MgCluster::wait_for('/health to pass', sub { MgHttp::get(2, '/health')->{success} });
	$observer->quit;
}
$session->quit;

# ---- the workers of former sessions are in nobody's way ----
$c->sql(2, q{CREATE TABLESPACE other LOCATION ''});
for my $case (
	[ 1, 'used',  'CREATE DATABASE copy TEMPLATE used' ],
	[ 2, 'idle1', 'ALTER DATABASE idle1 SET TABLESPACE other' ],
	[ 2, 'idle2', 'ALTER DATABASE idle2 RENAME TO renamed' ],
	[ 1, 'copy',  'DROP DATABASE copy' ])
{
	my ($i, $database, $statement) = @$case;

	open_session($database)->quit;
	is(outcome($c->try($i, $statement)), '', $statement);
	$c->settle;
}

my $rename = 'SET mgrepl.replicate = off; ALTER DATABASE %s RENAME TO %s';
open_session('renamed')->quit;
is(outcome($c->try(2, sprintf $rename, qw(renamed local))), '', 'a rename on one node only');
$c->try(2, sprintf $rename, qw(local renamed));

# ---- an applier without work does not wait for a lock, which the resolver would not see ----
if ($ENV{MGREPL_LONG})
{
	my $holder = open_session('used');
	my $appliers = workers_of('used', 'count(pg_terminate_backend(pid))') . q{
		AND backend_type = 'mgrepl applier'};

	must($holder, 'SET mgrepl.replicate = off; BEGIN; LOCK pg_class');
	$c->main->sql(2, $appliers);
	ok($c->wait_log(2, qr/canceling statement due to lock timeout/), 'an idle applier gives up');
	$holder->quit;
}

# ---- mgrepl.notify_command is started again after a failed fork ----
my $script = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir()) . '/notify';
my $undo = MgProcesses::fail_forks(
	$c->sql(2, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'mgrepl notifier'}));

append_to_file($script, "#!/bin/sh\ntouch $script.done\n");
chmod 0755, $script;
$c->alter_system(2, 'mgrepl.notify_command' => $script);
$c->wait_log(2, qr/could not fork a process for mgrepl.notify_command/);
$undo->();
ok(MgCluster::wait_for('the command', sub { -e "$script.done" }), 'no notification is lost');
$c->alter_system(2, 'mgrepl.notify_command' => undef);

# ---- a provider that cannot start threads waits ----
SKIP:
{
	skip 'needs seccomp and clone3', 1
	  if !MgSeccomp::is_available() || !MgSeccomp::has_call('clone3');

	# The C library uses clone3() for threads and for pg_ctl's popen(), but not for fork().
	my $wrapper = PostgreSQL::Test::Utils::tempdir() . '/postgres';

	append_to_file($wrapper,
		"#!/bin/sh\nexec @{[ restricted('clone3=EAGAIN') ]} postgres \"\$@\"\n");
	chmod 0755, $wrapper;
	$node->stop;
	system_or_bail(qw(pg_ctl start -p), $wrapper, '-D', $node->data_dir, '-l', $node->logfile);
	$node->_update_pid(1);    ## no critic (ProtectPrivateSubs)
	ok($c->main->wait_sql(2, "$listed AND detail ~ 'could not start a thread'", 1),
		'a lack of threads is reported');
	$node->stop;
	$node->start;
	$c->wait_synced(2);
}

# ---- idle workers make room if more databases have sessions than the limits allow ----
if ($ENV{MGREPL_LONG})
{
	my @databases = map { "many$_" } 1 .. 36;
	my $kept = q{SELECT count(DISTINCT datname) FILTER (WHERE backend_type = 'mgrepl applier'),
		count(*) FILTER (WHERE backend_type = 'mgrepl sequencer')
		FROM pg_stat_activity WHERE datname <> 'main'};

	$c->sql(1, "CREATE DATABASE $_ TEMPLATE used STRATEGY file_copy") for @databases;
	$c->settle;

	my @sessions = map { $c->in($_)->session(2) } @databases;

	must($_, 'SELECT') for @sessions;
	ok($c->main->wait_sql(2, $kept, '32|16'), 'workers are kept up to the limits');
	$c->sql(1, join "\n", map { "\\c $_\n$insert;" } @databases);
	$c->settle;
	is_deeply([ map { outcome($_->run("$insert; SELECT count(*) FROM t")) } @sessions ],
		[ (2) x @databases ], 'each database gets an applier and a sequencer when it has work');
	$_->quit for @sessions;
}

done_testing();
