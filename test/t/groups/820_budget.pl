# Idle connections to groups close, and sessions wait for a connection slot or for room to prepare.

use strict;
use warnings;

use MgGroups;
use Test::More;

my $rig = MgGroups->new(calm => 1, query => { conf => 'mgrepl.group_idle_timeout = 100ms' },
	group => { conf => "max_connections = 30\nsuperuser_reserved_connections = 17" });
my ($q, $ga, $gb) = $rig->clusters;
$q->sql(1, q{
	CREATE TABLE t (id int PRIMARY KEY, n int);
	INSERT INTO t SELECT i, 0 FROM generate_series(1, 20) i;
	SELECT mgrepl.shard_table('t', 'id', shards => 2)});
my ($client, $gate) = map { $q->session(1) } 1, 2;
my $add = 'UPDATE t SET n = n + 1';

sub backend_in
{
	my ($group) = @_;
	return "SELECT r[1] FROM mgrepl.group_query('$group', 'SELECT pg_backend_pid()', false) r";
}

sub links_of
{
	my ($session) = @_;
	return 'SELECT count(*) FROM pg_stat_activity '
	  . "WHERE application_name ~ '^ng_[0-9a-f]+ " . $session->pid . " '";
}

# Returns when a connection that is younger than all present ones has timed out.
sub outlast_timeout
{
	$gate->run(backend_in('a'));
	$ga->wait_sql(1, links_of($gate), 0);
	return;
}

# ---- idle connections ----

my @offsets = map { -s $_->node(1)->logfile } $ga, $gb;
$client->run($add);
ok($_->wait_sql(1, links_of($client), 0), 'an idle session closes its connection') for $ga, $gb;
is($client->run($add)->{err}, '', '... and connects again');

$client->run("BEGIN; $add; SELECT 1 / 0; SELECT 1");
outlast_timeout();
$client->run('ROLLBACK');
ok($ga->wait_sql(1, links_of($client), 0), 'so does one whose transaction has failed');

my $reader = $q->session(1);
my $others = "SELECT count(*) FROM pg_stat_activity WHERE pid = ";
my $pid    = $reader->run(q{SELECT r[1] FROM
	mgrepl.group_query_apart('a', 'SELECT pg_backend_pid()', false) r})->{out};
ok($ga->wait_sql(1, $others . $pid, 0), 'a connection outside transactions closes too');
$reader->quit;

$client->run($add);
MgCluster::wait_for('the unused connection to close',
	sub { $client->run(backend_in('b')); $ga->sql(1, links_of($client)) == 0 });
pass('a busy session closes its connection to a group that it no longer uses');

$pid = $client->run('BEGIN; ' . backend_in('a'))->{out};
outlast_timeout();
is($client->run(backend_in('a') . '; COMMIT')->{out}, $pid, 'a transaction keeps its connection');

my $holder = $q->session(1);
$holder->run('BEGIN; LOCK mgrepl_tokens.committed IN SHARE MODE');
$client->start($add);
$ga->wait_sql(1, 'SELECT count(*) FROM pg_prepared_xacts', 1);
outlast_timeout();
is($ga->sql(1, links_of($client)), 1, '... also between the two phases');
$holder->run('COMMIT');
is($client->finish->{err}, '', '... and commits');

my $in_a = backend_in('a');
is( $client->run(qq{DO \$\$ DECLARE first text := ($in_a); BEGIN
		COMMIT; PERFORM pg_sleep(0.2); COMMIT; ASSERT first = ($in_a); END \$\$})->{err},
	'', 'a procedure keeps its connection between its transactions');

is($client->run('SET mgrepl.group_idle_timeout = 1;' . "$add; SELECT pg_sleep(0.002);" x 20)->{err},
	'', 'the shortest timeout causes no error');
is($q->sql(1, 'SELECT min(n), max(n) FROM t'), '24|24', '... and each commit counts once');
unlike(slurp(0) . slurp(1), qr/FATAL|could not receive|unexpected EOF/, 'the groups log no closure');

sub slurp
{
	my ($i) = @_;
	return PostgreSQL::Test::Utils::slurp_file(($ga, $gb)[$i]->node(1)->logfile, $offsets[$i]);
}

# ---- a full group ----

my (@open, $refused);
while (!$refused)
{
	my $session = $q->session(1);
	$session->run('SET mgrepl.group_idle_timeout = 0; BEGIN;' . 'SET mgrepl.group_timeout = '
		  . MgCluster::limit_s(0.5) * 1000);
	my $result = $session->run(backend_in('a'));
	$result->{ok} ? push @open, $session : ($refused = $result);
}
like($refused->{err}, qr/53300: node group "a" has no free connection slot/,
	'the wait for a slot has a bound');
my $refusals = () = slurp(0) =~ /not for the sessions of query nodes/g;
is($refusals, 1, 'the group logs only the first refusal');
is($q->try(1, q{SELECT mgrepl.group_query_apart('a', 'SELECT 1', false)})->{err},
	'', 'sessions leave slots for the work of mgrepl');

# The timeout is shorter than the ordinary wait for a slot.
my $in_b = $gb->sql(1, 'SELECT min(id) FROM t');
is( $client->run("SET statement_timeout = '12s'; BEGIN ISOLATION LEVEL REPEATABLE READ;
		SELECT n FROM t WHERE id = $in_b")->{out},
	24, 'REPEATABLE READ waits only briefly for a full group');
is($client->run('TABLE t')->{sqlstate}, '53300', '... and fails if it uses that group');
$client->run('ROLLBACK; RESET statement_timeout');

my $waits = 'SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $client->pid;
$pid = $client->run(
	'BEGIN; SET mgrepl.group_idle_timeout = 0;' . backend_in('b') . '; COMMIT; BEGIN')->{out};
$client->start(backend_in('a'));
ok($gb->wait_sql(1, $others . $pid, 0), 'a waiting session closes its own idle connections');
$q->wait_sql(1, $waits, 'Extension');
$q->sql(1, 'SELECT pg_cancel_backend(' . $client->pid . ')');
is($client->finish->{sqlstate}, '57014', 'the wait can be canceled');
$client->run('ROLLBACK');

$client->start(backend_in('a'));
$q->wait_sql(1, $waits, 'Extension');
$_->run('COMMIT') for @open;
is($client->finish->{err}, '', 'idle sessions give their slots to one that waits');
$_->quit for @open;

# ---- no room for a prepared transaction ----

$ga->sql(1, join ';', map { "BEGIN; PREPARE TRANSACTION 'forgotten $_'" } 1 .. 64);
my $preparing = q{SELECT count(*) FROM pg_stat_activity
	WHERE state = 'active' AND query LIKE 'PREPARE TRANSACTION%'};
$client->start($add);
$ga->wait_sql(1, $preparing, 1);
$gb->wait_sql(1, 'SELECT count(*) FROM pg_prepared_xacts', 1);
$q->sql(1, 'SELECT pg_cancel_backend(' . $client->pid . ')');
is($client->finish->{sqlstate}, '57014', 'a commit waits for room, and can be canceled');
$gb->wait_sql(1, 'SELECT count(*) FROM pg_prepared_xacts', 0);

$client->start($add);
$ga->wait_sql(1, $preparing, 1);
$ga->refuses(1, q{BEGIN; PREPARE TRANSACTION 'more'}, '53200', qr/maximum number of prepared/,
	"a client's own PREPARE TRANSACTION does not wait");
$ga->sql(1, q{ROLLBACK PREPARED 'forgotten 1'});
is($client->finish->{err}, '', 'the commit continues when there is room');
$ga->sql(1, join ";\n", map { "ROLLBACK PREPARED 'forgotten $_'" } 2 .. 64);
is($q->sql(1, 'SELECT min(n), max(n) FROM t'), '25|25', 'only that one has committed');

done_testing();
