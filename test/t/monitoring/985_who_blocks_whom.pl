# mgrepl.lock_waits and mgreplctl locks show who blocks whom, and hide what PostgreSQL hides.  The
# commands of the troubleshooting page are run as they are printed there.

use strict;
use warnings;

use FindBin;
use JSON::PP qw(decode_json);
use MgCluster;
use MgLocks qw(must outcome);
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/could not list (?:lock waits|sessions) on node "n2"/);

my $c = MgCluster->new(nodes => 3, calm => 1, mode => 'transparent',
	conf => "autovacuum = off\nmax_prepared_transactions = 2\n",
	setup => q{CREATE ROLE alice; CREATE ROLE bob LOGIN;
		CREATE ROLE reader IN ROLE pg_read_all_stats;
		CREATE TABLE stock (id int PRIMARY KEY, n int); INSERT INTO stock VALUES (1, 0), (2, 0);
		GRANT ALL ON stock TO alice});
my $page = slurp_file("$FindBin::Bin/../../../docs/admin/troubleshooting.md");
my ($root, $middle, $leaf, $queued) = map { $c->session($_) } 1, 2, 2, 3;
my ($root_pid, $middle_pid, $leaf_pid, $queued_pid) =
  map { $_->pid } $root, $middle, $leaf, $queued;
my $admin = $c->main->session(3);
my $app = $c->session(3);

# Returns the first block of code after a heading of the page.
sub answer_to
{
	my ($question) = @_;
	return ($page =~ /^\#+ \Q$question\E\n.*?^```\w+\n(.*?)\n```/ms)[0] // BAIL_OUT("no $question");
}

sub locks
{
	my @options = @_;
	my ($tool, @arguments) = split ' ', answer_to('Who blocks them?') =~ s/^sudo //r;

	BAIL_OUT("the page runs $tool") if $tool ne 'mgreplctl';
	return MgCluster::tool('', @arguments, @options, '-h', $c->node(3)->host, '-p',
		$c->node(3)->port);
}

sub update { my ($id) = @_; return "UPDATE stock SET n = n + 1 WHERE id = $id"; }

sub start_blocked
{
	my ($session, $sql) = @_;
	$session->start($sql);
	return $c->wait_sql(3,
		'SELECT count(*) > 0 FROM mgrepl.lock_waits WHERE pid = ' . $session->pid);
}

sub as
{
	my ($session, $role, $sql) = @_;
	return outcome($session->run("SET ROLE $role; $sql; RESET ROLE"));
}

is(must($admin, answer_to('Is anything blocked?')), '', 'nothing is blocked at first');
like(join('', @{ locks() }{qw(exit out err)}), qr/^0.*no session waits for a lock$/,
	'mgreplctl locks says so');

# ---- a chain over three nodes ----

must($_, 'SET ROLE alice; SET application_name = shop') for $root, $middle, $leaf, $queued;
must($root, 'BEGIN; ' . update(1) . " /* \e[2J */");
must($middle, 'BEGIN; ' . update(2));
start_blocked($middle, update(1));
start_blocked($leaf, update(2));
start_blocked($queued, update(1));

my $waits = 'SELECT node, pid, database, locktype, relation, blocker_node, blocker_pid,
	blocker_state, blocker_is_root FROM mgrepl.lock_waits ORDER BY waiting_since';
is(must($admin, $waits) . "\n", <<"ROWS", 'the main database shows the waits of another');
n2|$middle_pid|postgres|tuple|public.stock|n1|$root_pid|idle in transaction|t
n2|$leaf_pid|postgres|transactionid|public.stock|n2|$middle_pid|active|f
n3|$queued_pid|postgres|tuple|public.stock|n1|$root_pid|idle in transaction|t
ROWS
like(must($admin, answer_to('Is anything blocked?')), qr/\An2[|]2[|]00:\S+\nn3[|]1[|]00:\S+\z/,
	'the first command of the page counts the waiters');

my $tree = locks();
my $waited = '(database postgres, user USER, shop) has waited TIME for';
is($tree->{exit} . $tree->{err}, '0', 'mgreplctl locks succeeds');
is( $tree->{out} =~ s/\d\d:\d\d:\d\d/TIME/gr =~ s/user \w+/user USER/gr =~ s/ ;$//mgr, <<"TREE",
n1 pid $root_pid (user USER, shop) is idle in transaction; its transaction began TIME ago
  UPDATE stock SET n = n + 1 WHERE id = 1 /* [2J */
 `- n2 pid $middle_pid $waited ExclusiveLock on a row of public.stock
      UPDATE stock SET n = n + 1 WHERE id = 1
     `- n2 pid $leaf_pid $waited ShareLock on a row of public.stock
          UPDATE stock SET n = n + 1 WHERE id = 2
 `- n3 pid $queued_pid $waited ExclusiveLock on a row of public.stock
      UPDATE stock SET n = n + 1 WHERE id = 1
To end it: SELECT mgrepl.terminate_backend('n1', $root_pid);

TREE
	'... and prints a tree, without the control characters of a statement');
is(join(' ', map { $_->{pid} } @{ decode_json(locks('--json')->{out}) }),
	"$middle_pid $leaf_pid $queued_pid", '--json has the rows, with the longest wait first');

# ---- privileges ----

# PostgreSQL shows these columns to any role, in pg_locks, pg_stat_activity and pg_blocking_pids().
my @public = qw(node pid database usename application_name locktype mode waiting_since waited
  blocker_node blocker_pid blocker_usename blocker_application_name blocker_is_root);
my $others = "SELECT DISTINCT jsonb_strip_nulls(to_jsonb(w) - '{" . join(',', @public)
  . "}'::text[]) FROM mgrepl.lock_waits w";
my $hidden = '"query": "<insufficient privilege>"';
my $hidden_too = '"blocker_query": "<insufficient privilege>"';

is(as($admin, 'bob', $others), "{$hidden, $hidden_too}",
	'another role sees no statement, state or transaction, and no table of another database');
is(as($app, 'bob', $others), qq({$hidden, "relation": "public.stock", $hidden_too}),
	'... but the tables of its own database, as in pg_class');
is(as($admin, 'bob', 'SELECT count(*), count(relation) FROM mgrepl.lock_wait_list()'), '3|0',
	'... also through the function of the view');
is(as($admin, 'reader', $waits), must($admin, $waits), 'pg_read_all_stats sees all of it');
is(as($app, $MgCluster::superuser, q{SELECT count(*) FROM mgrepl.lock_waits
	WHERE query ~ '^UPDATE' AND blocker_query ~ '^UPDATE'}), 3, 'a role sees its own statements');
is( as($app, 'bob', "SELECT jsonb_strip_nulls(to_jsonb(l)) - '{pid,waitstart,database,relation,
		virtualtransaction}'::text[] FROM pg_locks l WHERE NOT granted"),
	'{"mode": "ExclusiveLock", "granted": false, "fastpath": false, "locktype": "tuple"}',
	'pg_locks has nothing that identifies the row');
unlike(locks(qw(-U bob))->{out}, qr/UPDATE|stock|idle/, 'mgreplctl locks hides the same');
for my $object ('pg_locks', 'FUNCTION pg_lock_status', 'FUNCTION pg_blocking_pids')
{
	must($app, "BEGIN; SET LOCAL mgrepl.replicate = off; REVOKE ALL ON $object FROM PUBLIC");
	is(outcome($app->run('SET LOCAL ROLE bob; TABLE mgrepl.lock_waits')), '42501',
		"revoking $object also closes the view");
	must($app, 'ROLLBACK');
}

# ---- the printed command ends the root ----

is(must($admin, ($tree->{out} =~ /^To end it: (.*)/m)[0]), 't', 'the printed command works');
MgCluster::wait_for('a waiter to get the row', sub { $middle->finished });
$middle->finish;
must($middle, 'COMMIT');
is(join('', map { $_->finish->{err} } $leaf, $queued), '', '... and all waiters finish');

# ---- other blockers ----

must($_, 'RESET ROLE') for $middle, $leaf, $queued;
must($middle, 'BEGIN; ' . update(1) . "; PREPARE TRANSACTION 'p'");
start_blocked($queued, update(1));
like(locks()->{out},
	qr/^n3 pid 0 \(a prepared transaction\)\n `- n3 pid $queued_pid .*COMMIT PREPARED/s,
	'a prepared transaction is a root');
must($middle, "ROLLBACK PREPARED 'p'");
$queued->finish;

must($middle, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$queued->start('CREATE INDEX CONCURRENTLY ON stock (n)');
$c->wait_sql(3, "SELECT count(*) FROM mgrepl.lock_waits WHERE blocker_pid = $middle_pid", 1);
like(locks()->{out},
	qr/^n2 pid $middle_pid .*^ `- n2 pid \d+ \(.*mgrepl errand.* on virtualxid lock$/ms,
	'an old snapshot on another node blocks the process that builds an index there');
must($middle, 'COMMIT');
is($queued->finish->{err}, '', '... until it ends');

# ---- a deadlock ----

must($_, q{SET deadlock_timeout = '1h'; BEGIN}) for $middle, $queued;
must($middle, update(1));
must($queued, update(2));
start_blocked($middle, update(2));
start_blocked($queued, update(1));
like(locks()->{out}, qr/^ `- n\d pid .*^n\d pid \d+ waits for n\d pid \d+[.]  This deadlock/ms,
	'a deadlock that is not detected yet has no root');
must($admin, "SELECT pg_cancel_backend($queued_pid)");
$queued->finish;
must($queued, 'ROLLBACK');
$middle->finish;

must($queued, 'SET deadlock_timeout = 50; BEGIN; SELECT pg_advisory_xact_lock(1)');
start_blocked($middle, 'SELECT pg_advisory_xact_lock(1)');
is(outcome($queued->run(update(1))), '40P01', 'a deadlock ends');
my $log = $c->node(3)->logfile;
my ($found) = run_command([ 'sh', '-c',
		answer_to('What deadlocked?') =~ s/^sudo //r =~ s{/var/log/\S+}{$log}r ]);
like($found,
	qr/Process $queued_pid on node "n3": UPDATE.*$middle_pid on node "n2": SELECT.*"stock"/s,
	'the third command of the page finds both sessions, their statements and the table');
must($queued, 'ROLLBACK');
$middle->finish;

# ---- a node that does not answer ----

start_blocked($queued, update(1));
$c->pause_workers(2, 'mgrepl sessions', 1);
$tree = locks();
$c->resume(2);
like($tree->{out}, qr/^ `- n3 pid $queued_pid .*terminate_backend\('n2', $middle_pid\)/ms,
	'a blocker on a node that does not answer is still named');
like("$tree->{exit} $tree->{err}", qr/^1 .*could not list lock waits on node "n2"/,
	'... but the command fails, because waits may be missing');
must($middle, 'ROLLBACK');
$queued->finish;

done_testing();
