# The other members try a risky writeset before it is ordered.  If one cannot apply it, the client
# gets an error, nothing changes, and no node leaves.

use strict;
use warnings;

use MgCluster;
use MgFaulty;
use Test::More;

MgLogs::expect(qr/the cluster lacks transactions/);

my $c = MgCluster->new(nodes => 3, calm => 1, setup => $MgFaulty::setup . <<'SQL');
CREATE EXTENSION seg;
CREATE ROLE app;
CREATE TYPE mood AS ENUM ('ok');
CREATE DOMAIN moods AS mood[];
CREATE TYPE pair AS (a int, b int);
CREATE FUNCTION twice(a int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 2 * a; END';
CREATE TABLE usual (id int PRIMARY KEY, p int REFERENCES plain, m moods, j jsonb, r tstzrange);
CREATE INDEX ON usual USING gin (j);
CREATE INDEX ON usual (twice(id));
CREATE TABLE with_class (c regclass);
CREATE TABLE with_pair (p pair);
CREATE TABLE with_seg (t seg PRIMARY KEY);
CREATE TYPE span AS RANGE (subtype = int);
CREATE FUNCTION distance(a int, b int) RETURNS float8 IMMUTABLE LANGUAGE plpgsql
	AS $$BEGIN RETURN a - b + public.misbehave('hang', 'n2'); END$$;
CREATE TYPE slow_span AS RANGE (subtype = int, subtype_diff = distance);
CREATE TABLE with_span (s span);
CREATE TABLE with_gist (s slow_span);
CREATE INDEX ON with_gist USING gist (s);
INSERT INTO plain VALUES (1);
INSERT INTO risky VALUES (1);
SQL

# What every node has of a refused transaction, and whether all are still members.
sub nothing_happened
{
	my ($name, $count) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$c->settle;
	is(join(' ', map { $c->sql($_, $count) . ':' . $c->status($_, 'node_state') } $c->all),
		'0:SYNCED 0:SYNCED 0:SYNCED', "$name: nothing has changed, and no node has left");
	return;
}

sub no_trial_runs
{
	my ($i) = @_;
	return $c->wait_sql($i, q{SELECT count(*) FROM pg_stat_activity
		WHERE backend_type = 'mgrepl applier ahead' AND xact_start IS NOT NULL}, 0);
}

# ---- which writesets are confirmed ----
for ([ 0, 'UPDATE plain SET n = 1' ],
	[ 0, q{INSERT INTO usual VALUES (1, 1, '{ok}', '{"a": 1}', 'empty')} ],
	[ 0, q{NOTIFY channel} ],
	[ 1, 'CREATE TABLE made (a int)' ],
	[ 1, 'TRUNCATE made' ],
	[ 1, q{BEGIN; UPDATE plain SET n = 2; PREPARE TRANSACTION 'p'; COMMIT PREPARED 'p'} ],
	[ 1, q{INSERT INTO with_class VALUES ('plain')} ],
	[ 1, 'INSERT INTO with_pair VALUES (ROW(1, 2))' ],
	[ 1, 'INSERT INTO with_span VALUES (span(1, 2))' ],
	[ 1, q{INSERT INTO with_seg VALUES ('1')} ],
	[ 0, q{SET mgrepl.trusted_extensions = hstore, seg; INSERT INTO with_seg VALUES ('2')} ],
	[ 1, 'INSERT INTO risky VALUES (2)' ],
	[ 1, 'BEGIN; SELECT FROM risky FOR UPDATE; UPDATE plain SET n = 3; COMMIT' ],
	[ 0, 'BEGIN; SAVEPOINT s; DROP TABLE made; ROLLBACK TO s; UPDATE plain SET n = 4; COMMIT' ],
	[ 1, 'SET mgrepl.confirm = always; UPDATE plain SET n = 5' ],
	[ 0, 'SET mgrepl.confirm = never; DROP TABLE made' ])
{
	my ($confirmed, $sql) = @$_;
	my $before = $c->status(1, 'local_confirmed');
	$c->sql(1, $sql);
	is($c->status(1, 'local_confirmed') - $before, $confirmed,
		($confirmed ? 'confirmed' : 'plain') . ": $sql");
}
$c->refuses(1, "SET ROLE app; SET $_", '42501', qr/permission denied/, "only a superuser can SET $_",
	no_hint => 1)
  for 'mgrepl.confirm = never', 'mgrepl.trusted_extensions = seg';
cmp_ok($c->status($_, 'applied_ahead'), '>', 0, "node $_ commits what it has tried") for 2, 3;

# ---- one NO refuses ----
my $refused = $c->status(1, 'local_refused');
$c->refuses(1, MgFaulty::row(10, 'fail', 3), '22012',
	qr/^node "n3" cannot apply the transaction: division by zero/, 'a row that fails on one node');
$c->refuses(1, MgFaulty::row(10, 'fail', 2, 3), '22012', qr/^node "n[23]"/, 'or on both others');
$c->refuses(1, 'BEGIN; ' . MgFaulty::row(10, 'fail', 2) . q{; PREPARE TRANSACTION 'q'},
	'22012', qr/^node "n2"/, 'or in a prepared transaction');
nothing_happened('rows', 'SELECT count(*) + (SELECT count(*) FROM pg_prepared_xacts) FROM risky
	WHERE id = 10');
$c->refuses(1, 'BEGIN; INSERT INTO plain VALUES (10); ' . MgFaulty::statement(10, 'fail', 2)
	  . '; COMMIT', '22012', qr/^node "n2"/, 'a statement that fails on one node');
nothing_happened('a statement', 'SELECT count(*) FROM plain WHERE id = 10');
is($c->status(1, 'local_refused') - $refused, 4, 'local_refused counts them');
ok($c->try(2, 'CREATE INDEX i10 ON one_row (a)')->{ok}, 'its reservation has ended');

# ---- a function that never ends ----
# The limit for DDL is the sum of both settings.
my $short = join '', map { "SET mgrepl.$_ = " . MgCluster::limit_s(500) . '; ' } qw(confirm_timeout ddl_wait_timeout);
for ([ 'a function that never ends', MgFaulty::statement(11, 'hang', 2) ],
	[ 'one that catches the cancel request', MgFaulty::row(11, 'deaf', 2) ],
	[ 'one that an index calls with a buffer locked',
		'INSERT INTO with_gist SELECT slow_span(g, g + 1) FROM generate_series(1, 300) g' ])
{
	my ($name, $sql) = @$_;
	$c->refuses(1, $short . $sql, '57014', qr/^node "n2" did not finish/, $name);
	ok(no_trial_runs(2), "$name: its process is ended");
}
nothing_happened('time limit', q{SELECT count(to_regclass('i11')) +
	(SELECT count(*) FROM risky WHERE id = 11) + (SELECT count(*) FROM with_gist)});

# ---- meanwhile other commits go on ----
my $s = $c->session(1);
my $pid = $s->pid;
$s->run(q{SET mgrepl.confirm_timeout = '1h'});

sub start_hanging
{
	my ($sql) = @_;
	$s->start($sql);
	return $c->wait_sql(2, q{SELECT count(*) FROM pg_stat_activity
		WHERE backend_type = 'mgrepl applier ahead' AND wait_event = 'PgSleep'}, 1);
}

start_hanging(MgFaulty::statement(12, 'hang', 2));
ok($c->try($_, "UPDATE plain SET n = $_; INSERT INTO risky VALUES (12$_)")->{ok} && $c->settle,
	"node $_ commits plain and confirmed rows during a trial") for $c->all;
$c->sql(1, "SELECT pg_cancel_backend($pid)");
is($s->finish->{sqlstate}, $c->is_transparent ? '57014' : '08007', 'its client can cancel the wait');
ok(no_trial_runs(2), 'and the trial ends');

# An ordered writeset needs a lock of the session that has no certification key.
# A transparent DROP would wait for the reader.
$c->sql(1, 'CREATE TABLE was_read (a int)');
start_hanging('BEGIN; SELECT FROM was_read; ' . MgFaulty::row(13, 'hang', 2) . '; COMMIT');
$c->sql(3, 'SET mgrepl.mode = optimistic; SET mgrepl.confirm = never; DROP TABLE was_read');
is($s->finish->{sqlstate}, '40001', 'a trial yields to an ordered writeset');
no_trial_runs(2);

# ---- two trials wait for each other ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# both update one row
	my @sessions = map { $c->session($_) } 1, 2;
	$_->run(q{SET mgrepl.confirm_timeout = '1h'}) for @sessions;
	my %outcomes;
	for my $round (1 .. 10)
	{
		$c->settle;
		$_->run("BEGIN; UPDATE risky SET what = 'round $round' WHERE id = 1") for @sessions;
		$_->start('COMMIT') for @sessions;
		$outcomes{ join ' ', sort map { $_->finish->{sqlstate} // 'ok' } @sessions }++;
	}
	is(join(', ', keys %outcomes), '40001 ok', 'of two conflicting trials, one commits');
	$_->quit for @sessions;
}

# ---- members that are not waited for ----
$c->main->sql(1, 'CREATE TABLE ahead ()');
$c->settle;
$c->main->pause_appliers(3);
$c->main->sql(1, 'INSERT INTO ahead DEFAULT VALUES');
ok($c->try(1, 'CREATE TABLE without_three (a int)')->{ok}, 'a stalled member does not stop DDL');
$c->settle(1, 2);
$c->main->pause_appliers(2);
$c->main->sql(1, 'INSERT INTO ahead DEFAULT VALUES');
$c->refuses(1, $short . 'INSERT INTO risky VALUES (14)', '40001', qr/confirm/,
	'but silence is not YES: a majority must vote');
$c->resume($_) for 2, 3;
nothing_happened('too few votes', 'SELECT count(*) FROM risky WHERE id = 14');

$s->quit;
$c->same_content('all nodes have the same data');
done_testing();
