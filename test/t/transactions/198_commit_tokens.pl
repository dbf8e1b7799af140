# mgrepl.commit_status() returns the outcome of a transaction on any node, and the answer is final.

use strict;
use warnings;

use MgAppliers;
use MgCluster;
use MgCrc qw(crc32c);
use MgSeed;
use Test::More;

MgLogs::expect(
	qr/the cluster lacks transactions/,
	qr/mgrepl: snapshot:/,
	qr/there is no transaction in progress/);

my $seed = MgSeed::init();

my $c = MgCluster->new(nodes => 3,
	conf => $MgCluster::transfer_conf . "mgrepl.gcache_dir = 'pgsql_tmp.mgrepl'\n", setup => q{
CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0);
CREATE TABLE u (id int PRIMARY KEY);
CREATE ROLE app IN ROLE pg_write_all_data;
GRANT ALL ON t TO app;
GRANT CREATE ON DATABASE postgres TO app;
});
my $last_id = 0;
my %id_of;          # the row that the transaction of each token has inserted
my %outcome_of;

sub ask { my ($token) = @_; return "SELECT mgrepl.commit_status('$token')"; }

sub status
{
	my ($node, $token) = @_;
	return $c->sql($node, 'SET ROLE app; ' . ask($token));
}

# Begins a transaction that inserts a row.  Returns its token.
sub begin
{
	my ($s, $options) = @_;
	my $id = ++$last_id;
	my $r = $s->run('BEGIN ' . ($options // '')
		  . "; INSERT INTO t VALUES ($id); SELECT mgrepl.commit_token()");
	die $r->{err} unless $r->{ok};
	$id_of{ $r->{out} } = $id;
	return $r->{out};
}

# Asks until the outcome is decided, and compares it with the data that the caller sees next.
sub decided
{
	my ($node, $token, $name, $expected) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my ($status, $rows) = split /\n/, MgCluster::wait_for("the outcome of $name", sub {
		my $r = $c->try($node, ask($token) . ";\nSELECT count(*) FROM t WHERE id = $id_of{$token}");
		die $r->{err} if !$r->{ok} && $r->{sqlstate} !~ /^(?:57P03|08007)$/;
		return $r->{ok} && $r->{out} !~ /^in progress/ && $r->{out} });
	$outcome_of{$token} //= $expected // $status;
	is("$status $rows", $outcome_of{$token} eq 'committed' ? 'committed 1' : 'aborted 0',
		"$name: $outcome_of{$token} on node $node");
	return;
}

sub wait_in_cluster
{
	my ($node, $s) = @_;
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;    # does not wait for paused providers
	$c->wait_sql($node, q{SELECT wait_event_type FROM pg_stat_activity WHERE pid = } . $s->pid,
		'Extension');
	return;
}

sub all_synced
{
	$c->wait_synced($_) for $c->all;
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0 AND synced', $c->size)
	  for $c->all;
	return;
}

# ---- setup and privileges ----
my $take = 'SELECT mgrepl.commit_token()';
my $enable = 'SELECT mgrepl.enable_commit_tokens()';
$c->refuses(1, $take, '55000', qr/not enabled/, 'tokens must be enabled');
$c->refuses(1, "SET ROLE app; $enable", '42501', qr/denied/, 'by an administrator', no_hint => 1);
$c->sql(1, 'SET ROLE app; CREATE SCHEMA mgrepl_tokens; CREATE TABLE mgrepl_tokens.committed '
	  . '(seqno bigint, id uuid, horizon bigint, retention bigint, PRIMARY KEY (seqno, id))');
$c->refuses(1, $_, '55000|42501', qr/not owned by a superuser/, "the table of a user: $_")
  for $take, $enable;
$c->sql(1, "DROP SCHEMA mgrepl_tokens CASCADE; $enable");
$c->settle;
$c->refuses(2, 'SET ROLE app; DELETE FROM mgrepl_tokens.committed', '42501', qr/denied/,
	'a role that may write all tables cannot change outcomes');
$c->refuses(1, "BEGIN READ ONLY; $take", '25006', qr/read-only/, 'READ ONLY', no_hint => 1);
$c->refuses(1, "SET mgrepl.replicate = off; $take", '55000', qr/could not replicate/,
	'a token is not recorded on one node only');

# ---- ordinary outcomes ----
my $s = $c->session(1);
$s->run('SET ROLE app');
my $first = begin($s);
is($s->run($take)->{out}, $first, 'a transaction has one token');
is($s->run(ask($first))->{out}, 'in progress', 'which it may ask about');
ok($s->run('COMMIT')->{ok}, 'and still commit');
decided($_, $first, 'COMMIT', 'committed') for $c->all;

my $token = begin($s);
$s->run('ROLLBACK');
decided(2, $token, 'ROLLBACK', 'aborted');

$token = $s->run("BEGIN; SAVEPOINT s; $take; ROLLBACK TO s; COMMIT")->{out};
is(status(2, $token), 'committed', 'a token outlives its savepoint, and needs no other write');

$token = $s->run("BEGIN; $take; CREATE SCHEMA s; CREATE TABLE s.t AS SELECT 1; COMMIT")->{out};
is($c->sql(3, ask($token) . ";\nTABLE s.t"), "committed\n1", 'a transaction with DDL');

my $rows = $c->sql(1, 'SELECT count(*) FROM mgrepl_tokens.committed');
$s->run('UPDATE t SET n = 1');
is($c->sql(1, 'SELECT count(*) FROM mgrepl_tokens.committed'), $rows, 'no token, no row');

# ---- bad tokens ----
my $damaged = $first;
substr($damaged, 60, 1, substr($first, 60, 1) eq '0' ? '1' : '0');
$c->refuses(2, ask($_), '22P02', qr/malformed/, 'a malformed token')
  for '', $damaged, "$first ", $first =~ s/.$/g/r;
{
	my $bytes = 'x' x 16 . substr(pack('H*', substr $first, 5), 16, 24);
	$c->refuses(2, ask('mgc1:' . unpack('H*', $bytes . pack('V', crc32c($bytes)))),
		'22023', qr/another cluster/, 'a token of another cluster');
}

# ---- "aborted" is final ----
for my $node (1, 2)
{
	$token = begin($s);
	is($c->sql($node, 'BEGIN READ ONLY; ' . ask($token) . '; ROLLBACK'), 'aborted',
		"an open transaction is aborted by a call on node $node, even if that rolls back");
	$c->settle;
	like($s->run('COMMIT')->{err}, qr/40001.*no longer valid/, 'so its COMMIT fails');
	decided(3, $token, 'fenced', 'aborted');
}
$token = begin($s);
MgAppliers::pause($c, 1);
is(status(2, $token), 'aborted', 'a fence that the origin has not applied');
like($s->run('COMMIT')->{err}, qr/40001.*Certification/s, 'makes certification fail');
$c->resume(1);

# ---- a replayed transaction ----
$token = begin($s);
{
	# In transparent mode, each query would wait for the paused majority.
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	my $pid = $s->pid;
	$c->pause($_, 1) for 2, 3;
	$s->start('COMMIT');
	wait_in_cluster(1, $s);
	is(status(1, $token), 'in progress', 'a writeset that waits for a majority');
	$c->sql(1, "SELECT pg_cancel_backend($pid)");
	like($s->finish->{err}, qr/08007.*HINT.*mgrepl\.commit_status/s, '08007 refers to the token');
	is(status(1, $token), 'in progress', 'also after its session has abandoned it');
}
$c->resume($_) for 2, 3;
decided($_, $token, 'replayed', 'committed') for $c->all;
all_synced();

# ---- an automatic retry ----
$c->sql(1, q{CREATE FUNCTION show_token() RETURNS int LANGUAGE plpgsql
	AS $$BEGIN RAISE NOTICE '%', mgrepl.commit_token(); RETURN 1; END$$});
$s->run('SET mgrepl.mode = optimistic');    # a row lock would prevent the conflict
$c->settle;
MgAppliers::pause($c, 1);
$c->sql(2, 'UPDATE t SET n = 10 WHERE id = 1');
my $retries = $c->status(1, 'local_retries');
$s->start('UPDATE t SET n = n + show_token() WHERE id = 1');
MgCluster::wait_for('the retry', sub { $c->status(1, 'local_retries') > $retries });
$c->resume(1);
my @shown = $s->finish->{err} =~ /(mgc1:\w+)/g;
cmp_ok(scalar @shown, '>', 1, 'a statement is retried');
is(status(3, $shown[0]), 'committed', 'and the token of its first attempt reports the commit');
is($c->sql(3, 'SELECT n FROM t WHERE id = 1'), 11, 'which happened once');
$s->run('RESET mgrepl.mode');

# ---- prepared transactions ----
for ([ 'COMMIT', 'committed' ], [ 'ROLLBACK', 'aborted' ])
{
	my ($command, $outcome) = @$_;
	$token = begin($s);
	$s->run(q{PREPARE TRANSACTION 'p'});
	is(status($_, $token), 'in progress', "prepared: in progress on node $_") for 1, 2;
	$c->sql(3, "$command PREPARED 'p'");
	decided(2, $token, "$command PREPARED", $outcome);
}

# ---- isolation levels ----
my $other = $c->session(2);
$other->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM t');
$token = begin($s);
$s->run('COMMIT');
is($other->run(ask($token) . '; COMMIT')->{out}, 'in progress', 'a snapshot from before the commit');
begin($s, 'ISOLATION LEVEL SERIALIZABLE');
$other->run("BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO u VALUES (1); $take");
ok($_->run('COMMIT')->{ok}, 'tokens do not make SERIALIZABLE transactions conflict') for $s, $other;
$_->quit for $s, $other;

# ---- faults of the origin, at random moments of its commits ----
my %inject = (
	kill => [ sub { $c->kill_node(shift) }, sub { $c->start_node(shift) } ],
	stop => [ sub { $c->node(shift)->stop('fast') }, sub { $c->start_node(shift) } ],
	pause => [ sub { $c->pause(shift) }, sub { $c->resume(shift) } ]);
srand $seed;
for my $fault ((sort keys %inject) x ($ENV{MGREPL_LONG} ? 20 : 1))
{
	my $origin = 1 + int rand 3;
	my @others = grep { $_ != $origin } $c->all;
	my @sessions = map { $c->session($origin) } 1 .. 5;
	my @tokens = map { begin($_) } @sessions;
	my $sent = 1 + int rand 3;

	# Some writesets are on their way, one has not left the node, and the others are still open.
	$_->start('COMMIT') for @sessions[ 0 .. $sent - 1 ];
	$c->pause($origin, 1);
	$sessions[$sent]->start('COMMIT');
	wait_in_cluster($origin, $sessions[$sent]);
	$c->resume($origin) if $fault eq 'stop';
	$inject{$fault}[0]->($origin);
	decided($others[ rand 2 ], $_, "$fault of node $origin") for @tokens;
	$inject{$fault}[1]->($origin);
	all_synced();
	if ($fault eq 'pause')
	{
		$_->finish for @sessions[ 0 .. $sent ];
		ok(!$_->run('COMMIT')->{ok}, 'a paused origin cannot commit later')
		  for @sessions[ $sent + 1 .. $#sessions ];
		$_->quit for @sessions;
	}
	else { $_->{psql}{run}->kill_kill for @sessions }
	decided($origin, $_, "after the $fault") for @tokens;
}

# ---- a node that joins later ----
my $late = $c->add_lone;
$c->refuses($late, $take, '55000', qr/member of a cluster/, 'a server outside a cluster');
$c->join_by_snapshot($late);
all_synced();
decided($late, $first, 'after a state transfer');
decided($late, (grep { $outcome_of{$_} eq 'aborted' } sort keys %outcome_of)[0],
	'after a state transfer');

# ---- a writeset that is skipped after its origin has committed it ----
$c->sql($_, 'SET mgrepl.replicate = off; DELETE FROM u') for 1 .. 3;
$s = $c->session($late);
$token = begin($s);
MgAppliers::pause($c, $_) for 1 .. 3;
my $xid = $s->run('UPDATE u SET id = 2; SELECT pg_current_xact_id(); COMMIT')->{out};
$s->start(ask($token));
MgCluster::wait_for('the question', sub {
	$s->finished || $c->sql($late, 'SELECT wait_event_type FROM pg_stat_activity WHERE pid = '
		  . $s->pid) eq 'Extension' });
$c->resume($_) for 1 .. 3;
isnt($s->finish->{out}, 'committed', 'the origin does not confirm what the others cannot apply');
decided(1, $token, 'skipped', 'aborted');
$c->wait_sql($late, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'INCONSISTENT');
is($s->run("SELECT pg_xact_status('$xid') IS NULL")->{out}, 't', 'nor does pg_xact_status()');
$s->quit;
$c->node($late)->stop;

# ---- retention ----
$c->sql(1, 'SELECT mgrepl.enable_commit_tokens(5)');
my @recent = split /\n/, $c->sql(1, "$take;\n" x 20);
$c->wait_sql(1, 'SELECT count(*) <= 1 + 6 FROM mgrepl_tokens.committed', 't');
$c->refuses(2, ask($first), '22023', qr/expired/, 'an old token is an error, not "aborted"');
is(status(2, $recent[-1]), 'committed', 'a recent one is kept');

my $dump = $c->sql(1, 'COPY mgrepl_tokens.committed TO STDOUT');
$token = $c->sql(1, $take);
$c->node(1)->safe_psql('postgres',
	"TRUNCATE mgrepl_tokens.committed;\nCOPY mgrepl_tokens.committed FROM STDIN;\n$dump\n\\.\n");
$c->refuses(2, ask($token), '55000', qr/not enabled/, 'restoring an older dump disables tokens');
$c->sql(1, $enable);
$c->refuses(2, ask($token), '22023', qr/expired/, 'and the earlier ones stay unknown');

# ---- outside the primary component ----
$token = $c->sql(1, $take);
$c->kill_node(2, 3);
$c->wait_sql(1, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'NON_PRIMARY');
$c->refuses(1, ask($token), '57P03', qr/primary component/, 'a node without a majority');
$c->node(1)->stop('immediate');

done_testing();
