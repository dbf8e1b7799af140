# Other nodes apply the rows of a large transaction while it runs (decision 0044).  They commit them
# only if the writeset begins with the same rows, and they hold nobody up until then.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

my $rows = 25_000;
my $series = "generate_series(1, $rows) g";
my $insert = "INSERT INTO big SELECT md5(g::text) || repeat('k', 100), g, 1 FROM $series";
my $update = 'UPDATE big SET n = n + 1';
my $tries = 5;

my $c = MgCluster->new(nodes => 3, calm => 1, setup => q{
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE big (k text PRIMARY KEY, n int, parent int);
INSERT INTO parent VALUES (1);
});
my @others = (2, 3);

sub streams_on
{
	my ($node) = @_;
	return $c->sql($node, q{SELECT count(*) FROM pg_stat_activity
		WHERE backend_type = 'mgrepl applier ahead' AND backend_xid IS NOT NULL});
}

sub stream_ends
{
	my (@nodes) = @_;
	MgCluster::wait_for("the stream on node $_ to end", sub { !streams_on($_) }) for @nodes;
	return;
}

# Returns a session of node 1 whose open transaction the others are applying.  A busy node may
# decline a stream, so it tries several times.
sub begin_streamed
{
	my ($sql) = @_;
	my $s = $c->session(1);
	for (1 .. $tries)
	{
		$c->settle;
		stream_ends(@others);
		$s->run("BEGIN; $sql")->{ok} or die "failed: $sql\n";
		my $all = sub { @others == grep { streams_on($_) } @others };
		return $s if eval { MgCluster::wait_for('the stream', $all, 2); 1 };
		$s->run('ROLLBACK');
	}
	die "not streamed: $sql\n";
}

sub streamed_so_far { return map { $c->status($_, 'applied_streamed') } @others; }

# Commits, and returns on how many nodes the stream was used.
sub commit
{
	my ($name, $s) = @_;
	my @before = streamed_so_far();
	my $result = $s->run('COMMIT');
	$s->quit;
	ok($result->{ok}, "$name: commits") or diag($result->{err});
	$c->settle;
	stream_ends(@others);
	return scalar grep { $_ > shift @before } streamed_so_far();
}

sub all_have
{
	my ($name, $expected) = @_;
	$c->settle;
	my $query = q{SELECT count(*), coalesce(sum(n), 0), sum(hashtext(big::text)) FROM big};
	my $origin = $c->sql(1, $query);
	like($origin, qr/^\Q$expected\E\|/x, "$name: the result");
	is($c->sql($_, $query), $origin, "$name: node $_ has the same rows") for @others;
	return;
}

sub is_streamed
{
	my ($name, $before, $sql, $expected) = @_;
	my $used = 0;
	for (1 .. $tries)
	{
		$c->sql(1, $before);
		last if ($used = commit($name, begin_streamed($sql))) == @others;
	}
	is($used, scalar @others, "$name: the other nodes commit their streams");
	return all_have($name, $expected);
}

my $sum = $rows * ($rows + 1) / 2;
my $empty = 'TRUNCATE big';
my $fill = "$empty; $insert";
my $file = PostgreSQL::Test::Utils::tempdir() . '/big.copy';

is_streamed('INSERT', $empty, $insert, "$rows|$sum");
$c->sql(1, "COPY big TO '$file'");
is_streamed('COPY', $empty, "COPY big FROM '$file'", "$rows|$sum");
is_streamed('UPDATE of keys', $fill, "UPDATE big SET k = k || 'x' WHERE n > 0", "$rows|$sum");
is_streamed('DELETE, then other changes', $fill,
	"DELETE FROM big; INSERT INTO big VALUES ('a', 7); INSERT INTO parent SELECT max(id) + 1 FROM parent",
	'1|7');
is_streamed('UPDATE', $fill, $update, "$rows|" . ($sum + $rows));

# ---- predictions that turn out wrong ----

my $s = begin_streamed($update);
$s->run("$update WHERE n = 3");
commit('a row is updated again', $s);
all_have('a row is updated again', "$rows|" . ($sum + 2 * $rows + 1));

$c->sql(1, $empty);
$s = begin_streamed($insert);
$s->run('ROLLBACK');
$s->quit;
stream_ends(@others);
all_have('ROLLBACK', '0|0');

$s = begin_streamed("SAVEPOINT a; $insert");
$s->run("ROLLBACK TO a; $insert WHERE g > 1");
is(commit('ROLLBACK TO', $s), 0, 'ROLLBACK TO: the stream is discarded');
all_have('ROLLBACK TO', ($rows - 1) . '|' . ($sum - 1));

# The deletion is captured last and applied first, because it frees a key.
$c->sql(1, "$empty; INSERT INTO big VALUES ('a', 7)");
$s = begin_streamed($insert);
$s->run("DELETE FROM big WHERE k = 'a'");
commit('INSERT, then DELETE', $s);
all_have('INSERT, then DELETE', "$rows|$sum");

# The function's statement ends first, so its row precedes the streamed ones in the writeset.
$c->sql(1, "$empty; " . q{CREATE FUNCTION one_more(g int, last int) RETURNS int LANGUAGE plpgsql AS
	$$ BEGIN IF g = last THEN INSERT INTO big VALUES ('a', 7); END IF; RETURN g; END $$});
$s = begin_streamed($insert =~ s/,[ ]g,/, one_more(g, $rows),/xr);
is(commit('another order', $s), 0, 'another order: the stream is discarded');
all_have('another order', ($rows + 1) . '|' . ($sum + 7));

# ---- a stream holds nobody up ----

# Transparent sessions would wait for the origin's locks and never meet its stream.
local $ENV{PGOPTIONS} = $MgCluster::optimistic;
$c->sql(1, $fill);
$s = begin_streamed($update);
my $local = $c->session(2);
ok($local->run('BEGIN; UPDATE big SET n = 0 WHERE n = 1')->{ok}, 'a session gets a streamed row');
stream_ends(2);
$local->run('ROLLBACK');
commit('after a waiter', $s);
all_have('after a waiter', "$rows|" . ($sum + $rows));

$c->sql(1, $fill);
$local->run("BEGIN; UPDATE big SET n = 0 WHERE n = 1");
my $log_size = -s $c->node(2)->logfile;
@others = (3);
MgCluster::wait_for('a stream to meet the locked row', sub {
	$s = begin_streamed($update);
	$s->run('SELECT pg_sleep(0.5); ROLLBACK');
	$s->quit;
	return slurp_file($c->node(2)->logfile, $log_size) =~ /discarding[ ]the[ ]streamed.*lock/x;
});
@others = (2, 3);
ok($local->run('COMMIT')->{ok}, 'a stream does not abort the session that has locked a row');
$local->quit;
all_have('a locked row', "$rows|" . ($sum - 1));

$c->sql(1, $fill);
$s = begin_streamed($update);
$c->sql(2, 'UPDATE big SET n = 0 WHERE n = 1');
$c->settle;
is($s->run('COMMIT')->{sqlstate}, '40001', 'a conflicting commit of another node wins');
$s->quit;
all_have('a conflict', "$rows|" . ($sum - 1));

$c->sql(1, $empty);
$s = begin_streamed($insert);
$c->sql(2, 'CREATE TABLE unrelated (id int PRIMARY KEY)');
is(commit('DDL', $s), 0, 'DDL: the stream is discarded');
all_have('DDL', "$rows|$sum");

$c->sql(1, "$empty; ALTER TABLE big ADD FOREIGN KEY (parent) REFERENCES parent");
$s = begin_streamed($insert);
$c->sql(2, 'DELETE FROM parent WHERE id = 1');
$c->settle;
is($s->run('COMMIT')->{sqlstate}, '40001', 'the deletion of a referenced row wins');
$s->quit;
all_have('a foreign key', '0|0');
$c->sql(1, 'INSERT INTO parent VALUES (1)');
delete $ENV{PGOPTIONS};

$s = $c->session(1);
$s->run("BEGIN; SET LOCAL mgrepl.streaming = off; $insert");
is(commit('mgrepl.streaming = off', $s), 0, 'mgrepl.streaming = off: there is no stream');
$c->log_clean('the logs have no other errors');

# ---- the origin fails ----

$c->sql(1, $empty);
$s = begin_streamed($insert);
$c->kill_node(1);
stream_ends(@others);
$c->start_node(1);
$c->wait_synced(1);
all_have('a crash of the origin', '0|0');

done_testing();
