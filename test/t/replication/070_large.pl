# Large transactions: no node stands still for one, nobody is thought dead, and
# what happens in the middle of one leaves nothing behind.
#
#   MGREPL_LONG=1        the full sizes, as in brackets
#   MG_LARGE_ROWS        so many rows in each of them: 40000 (1000000)
#   MG_LARGE_VALUE       one value of so many bytes: 40000000 (1000000000)
#   MG_LARGE_GB          one of so many GB, which a node that was down gets from the log: none; takes 12 times as much disk, and minutes
#   MG_MEMORY_COMMITS    after so many commits the provider's memory is looked at: 2000 (100000)

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;
use Time::HiRes qw(time);

# 10 MB, in many pieces and rounds.
my $rows = $ENV{MG_LARGE_ROWS} || ($ENV{MGREPL_LONG} ? 1_000_000 : 40_000);
my $width = $rows > 500_000 ? 50 : 200;
my $insert = "INSERT INTO big SELECT g, repeat('x', $width) FROM generate_series(1, $rows) g";

# On a busy machine, a value of 1 GB takes more than ten minutes.
$MgCluster::deadline_s *= 3 if $ENV{MGREPL_LONG};

my $c = MgCluster->new(nodes => 3, fixed_leader => 1, setup => q{
CREATE TABLE big (id int PRIMARY KEY, v text);
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE child (id int PRIMARY KEY REFERENCES parent ON DELETE CASCADE);
CREATE TABLE grandchild (id int PRIMARY KEY REFERENCES child ON DELETE CASCADE);
CREATE TABLE one_value (id int PRIMARY KEY, v bytea);
ALTER TABLE one_value ALTER v SET STORAGE EXTERNAL;
CREATE TABLE neighbours (a text, b int, n int, PRIMARY KEY (a, b)) WITH (fillfactor = 30);
CREATE TABLE small (id int PRIMARY KEY, n int NOT NULL DEFAULT 0);
INSERT INTO small SELECT g FROM generate_series(1, 3) g;
});

my $leader = $c->leader(1);
my ($follower, $other) = grep { $_ != $leader } $c->all;

# Starts the large transaction; returns its session when the provider has begun to take it in.
sub begin_large
{
	my ($node) = @_;
	my $before = $c->status($node, 'replicated_bytes');
	my $s = $c->session($node);
	$s->{backend} = $s->pid;
	$s->start($insert);
	MgCluster::wait_for('the large transaction to be on its way',
		sub { $s->finished || $c->status($node, 'replicated_bytes') - $before > 4_000_000 });
	return $s;
}

# Starts the large transaction on the follower, and holds it in the middle: the leader applies it ahead, and
# the other node cannot start an applier for it.  That lasts until it is resumed, or ten seconds.
sub begin_held
{
	my $s = $c->session($follower);
	$s->{backend} = $s->pid;
	$s->run("BEGIN; $insert")->{ok} or die 'the large statement has failed';
	$c->pause_postmaster($other);
	$s->start('COMMIT');
	MgCluster::wait_for('the leader to apply it', sub { $s->finished || applies_ahead($leader) });
	return $s;
}

sub applies_ahead
{
	return $c->sql($_[0], q{SELECT count(*) FROM pg_locks WHERE relation = 'big'::regclass AND mode = 'RowExclusiveLock'}) > 0;
}

sub view_id { return join ' ', map { $c->status($_, 'view_id') } $c->all; }

# $query gives $answer on every node afterwards.
sub beside_small_ones
{
	my ($name, $node, $sql, $query, $answer) = @_;
	$c->settle;
	my $view = view_id();
	my @others = grep { $_ != $node } $c->all;
	my %ahead = map { $_ => $c->status($_, 'applied_ahead') } @others;
	my $s = $c->session($node);
	my ($done, $worst, @failed) = (0, 0);
	$s->start($sql);
	until ($s->finished)
	{
		for my $i ($c->all)
		{
			my $began = time;
			my $r = $c->try($i, "UPDATE small SET n = n + 1 WHERE id = $i");
			$worst = time - $began if time - $began > $worst;
			$done++;
			push @failed, $r->{err} unless $r->{ok};
		}
	}
	my $r = $s->finish;
	ok($r->{ok}, "$name: it commits") or diag($r->{err});
	is("@failed", '', "$name: so do the $done small ones beside it");
	note(sprintf '%s: the longest of them took %.2f s', $name, $worst);
	$s->quit;
	$c->settle;
	is($c->status($_, 'applied_ahead') - $ahead{$_}, 1, "$name: node $_ had applied it when it was ordered") for @others;
	note("$name: the providers' longest rounds so far, in microseconds of processor time: " . join ' ', map { $c->status($_, 'provider_longest_round_cpu_us') } $c->all);
	is(view_id(), $view, "$name: no node left the view");
	is($c->status($_, 'node_state'), 'SYNCED', "$name: node $_ is SYNCED") for $c->all;
	is($c->sql($_, $query), $answer, "$name: node $_ has all of it") for $c->all;
	return;
}

# ---- beside small ones, on a follower and on the leader ----
{
	my $count = 'SELECT count(*) FROM big';
	my $file = PostgreSQL::Test::Utils::tempdir() . '/big.copy';

	for ([ 'INSERT on a follower', $follower ], [ 'INSERT on the leader', $leader ])
	{
		beside_small_ones(@$_, $insert, $count, $rows);
		$c->same_content("$_->[0]: all nodes hold the same");
		$c->sql($leader, "COPY big TO '$file'; TRUNCATE big");
	}
	beside_small_ones('COPY', $follower, "COPY big FROM '$file'", $count, $rows);
	beside_small_ones('UPDATE', $other, q{UPDATE big SET v = v || id}, "$count WHERE v = repeat('x', $width) || id", $rows);
	$c->sql($leader, join ';', map { "INSERT INTO $_ SELECT generate_series(0, $rows)" } 'parent', 'child', 'grandchild');
	beside_small_ones('DELETE with cascades', $follower, 'DELETE FROM parent WHERE id > 0',
		'SELECT count(*) FROM (TABLE parent UNION ALL TABLE child UNION ALL TABLE grandchild) t', 3);
	$c->same_content('COPY, UPDATE and DELETE: all nodes hold the same');
	$c->sql($leader, 'TRUNCATE big');

	# At the full size, the DELETE leaves 35 MB of free blocks within the leader's heap.
	MgCluster::wait_for('the leader to release free memory',
		sub { $c->status($leader, 'provider_memory_bytes') < 48 * 1024 * 1024 });
}

# ---- an applier looks behind the last row first: what lies there can be another row, or a version that is gone ----
{
	$c->sql($leader, q{INSERT INTO neighbours SELECT g / 10, g % 10, 0 FROM generate_series(1, 500) g;
UPDATE neighbours SET n = n + 1 WHERE b <> 4;
UPDATE neighbours SET n = n + 10 WHERE a::int % 3 <> 0;
DELETE FROM neighbours WHERE b = 7;
INSERT INTO neighbours SELECT g, 7, 0 FROM generate_series(0, 49) g});
	$c->settle;
	$c->sql($leader, q{SET enable_seqscan = off; UPDATE neighbours SET n = n + 100 WHERE a > '' AND b <> 5;
DELETE FROM neighbours WHERE b < 8 AND a::int % 2 = 0});
	$c->settle;
	$c->same_content('rows that are neighbours, with gaps: all nodes hold the same');
}

# ---- one value; as text it would be longer than PostgreSQL allows, so the nodes are compared by its md5 ----
{
	my $bytes = $ENV{MG_LARGE_VALUE} || ($ENV{MGREPL_LONG} ? 1_000_000_000 : 40_000_000);
	my $value = "convert_to(repeat('0123456789abcdefghijklmno', $bytes / 25), 'SQL_ASCII')";

	beside_small_ones("a value of $bytes bytes", $follower, "INSERT INTO one_value SELECT 1, $value FROM generate_series(1, 1)",
		'SELECT length(v), md5(v) FROM one_value', $c->sql($leader, "SELECT $bytes, md5($value)"));
	$c->sql($leader, 'TRUNCATE one_value');
	$c->settle;
}

# ---- a session keeps the keys of its rows in memory, and of the rows no more than mgrepl.capture_mem says ----
{
	my $s = $c->session($follower);
	my $r = $s->run("SET mgrepl.capture_mem = '256kB'; BEGIN; $insert;
SELECT sum(total_bytes) FROM pg_backend_memory_contexts WHERE name = 'mgrepl writeset'; ROLLBACK");
	$s->quit;
	like($r->{out}, qr/^\d+$/, 'the memory of an open writeset is known') or diag($r->{err});
	cmp_ok($r->{out}, '<', 1024 * 1024 + 16 * $rows, "... and does not grow with the rows' size");
}

# ---- a statement that takes long, whatever it has to say ----
{
	my @others = grep { $_ != $follower } $c->all;
	$c->sql($follower, q{CREATE FUNCTION slow(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.2); RETURN $1; END'});
	$c->settle;
	my %ahead = map { $_ => $c->status($_, 'applied_ahead') } @others;
	$c->sql($follower, 'CREATE INDEX slowly ON small (slow(id))');
	$c->settle;
	is($c->status($_, 'applied_ahead') - $ahead{$_}, 1, "a long statement: node $_ had run it when it was ordered") for @others;
	$c->sql($follower, 'DROP INDEX slowly; DROP FUNCTION slow');
}

# ---- two at once, from two nodes, that change the same rows: one of them, and nobody waits for ever ----
{
	$c->sql($leader, $insert);
	$c->settle;
	my @s = map { $c->session($_) } $follower, $other;
	$s[$_]->start("UPDATE big SET v = v || $_") for 0, 1;
	my @r = map { $_->finish } @s;
	$_->quit for @s;
	my @told = map { $_->{ok} ? 'committed' : $_->{sqlstate} } @r;
	$c->settle;
	my $may_lose = !$c->is_transparent;
	is(scalar(grep { $_ eq 'committed' || ($may_lose && $_ eq '40001') } @told), 2, "two at once: their clients heard @told");
	my $changed = grep { $_ eq 'committed' } @told;
	is($c->sql($leader, 'SELECT min(length(v)) || \' \' || max(length(v)) FROM big'), join(' ', ($width + $changed) x 2), 'two at once: each as a whole, or not at all');
	$c->same_content('two at once: all nodes hold the same');

	# It holds its locks while it is shown to the others, and they apply it: neither may keep a small one from committing.
	my $s = $c->session($follower);
	$s->start('UPDATE big SET v = v || 2');
	my $small = 0;
	until ($s->finished)
	{
		$small += $c->try($other, 'UPDATE big SET v = v || 3 WHERE id = 1')->{ok} ? 1 : 0;
	}
	my $r = $s->finish;
	$s->quit;
	ok($r->{ok} || ($may_lose && $r->{sqlstate} eq '40001'), 'beside small ones on its rows: it commits, or has lost') or diag($r->{err});
	$c->settle;
	is($c->sql($leader, 'SELECT length(v) FROM big WHERE id = 1'), $width + $changed + $small + ($r->{ok} ? 1 : 0),
		"beside small ones on its rows: no change is lost ($small)");
	$c->same_content('beside small ones on its rows: all nodes hold the same');
	$c->sql($leader, 'TRUNCATE big');
	$c->settle;
}

# ---- a client that gives up in the middle is told the truth ----
{
	my $s = begin_large($follower);
	$c->sql($follower, "SELECT pg_cancel_backend($s->{backend})");
	my $r = $s->finish;
	$s->quit;
	$c->settle;
	my $there = $c->sql($other, 'SELECT count(*) FROM big');
	my $told = $r->{ok} ? 'committed' : $r->{sqlstate};
	ok($told eq 'committed' ? $there == $rows : $told eq '08007' || $there == 0, "given up: the client heard $told, and $there rows are there");
	$c->same_content('given up: all nodes hold the same');
	$c->sql($leader, 'TRUNCATE big');
	$c->settle;
}

# ---- ... also when others have applied it: they let go of it ----
{
	my $s = begin_held();
	$c->sql($follower, "SELECT pg_cancel_backend($s->{backend})");
	my $r = $s->finish;
	$c->resume($other);
	$s->quit;
	MgCluster::wait_for("node $_ to let go of it", sub { !applies_ahead($_) }) for $leader, $other;
	$c->settle;
	my $there = $c->sql($other, 'SELECT count(*) FROM big');
	my $told = $r->{ok} ? 'committed' : $r->{sqlstate};
	ok($told eq 'committed' ? $there == $rows : $told eq '08007' || $there == 0, "given up while applied: the client heard $told, and $there rows are there");
	$c->same_content('given up while applied: all nodes hold the same');
	$c->sql($leader, 'TRUNCATE big');
	$c->settle;
}

# ---- many give up, at any point of their way: each answer is for its own transaction ----
{
	my $provider = $c->provider_pid($follower);
	my @s = map { $c->session($follower) } 1 .. 6;
	my @wrong;
	for my $round (1 .. 10)
	{
		$s[$_]->start('SET mgrepl.commit_timeout = ' . (20 + 17 * $_ + 11 * $round) .
			"; INSERT INTO big SELECT g, repeat('x', 700) FROM generate_series($_ * 10000, $_ * 10000 + 5000) g") for 0 .. $#s;
		for (@s)
		{
			my $r = $_->finish;
			push @wrong, $r->{sqlstate} unless $r->{ok} || $r->{sqlstate} =~ /^(?:08007|23505|40001|57P03)$/;
		}
	}
	$_->quit for @s;
	is("@wrong", '', 'many give up: their clients hear so');
	is($c->provider_pid($follower), $provider, 'many give up: the provider goes on');
	$c->settle;
	$c->same_content('many give up: all nodes hold the same');
	$c->sql($leader, 'TRUNCATE big');
	$c->settle;
}

# ---- the origin killed in the middle leaves nothing behind, or all of it ----
for my $held (1, $ENV{MGREPL_LONG} ? 0 : ())
{
	$c->sql($leader, 'TRUNCATE big');
	$c->settle;
	my $s = $held ? begin_held() : begin_large($follower);
	$c->kill_node($follower);
	$c->resume($other) if $held;
	$c->wait_size(2, $leader, $other);
	$c->settle($leader, $other);
	MgCluster::wait_for("node $_ to let go of it", sub { !applies_ahead($_) }) for $leader, $other;
	my $there = $c->sql($other, 'SELECT count(*) FROM big');
	ok($there == 0 || $there == $rows, "killed: $there rows on the others");
	ok($c->try($leader, 'UPDATE small SET n = n + 1 WHERE id = 1')->{ok}, 'killed: the others go on');
	$c->start_node($follower);
	$c->wait_synced($follower);
	$c->settle;
	is($c->sql($follower, 'SELECT count(*) FROM big'), $there, 'killed: and as many on the node when it is back');
	$c->same_content('killed: all nodes hold the same');
}

# ---- one that is larger than 32 bits can say ----
if (my $gb = $ENV{MG_LARGE_GB})
{
	my $n = int($gb * 160_000);
	$c->sql($leader, 'TRUNCATE big');
	$c->settle;
	$c->alter_system($_, 'mgrepl.gcache_size' => '100GB') for $leader, $follower;
	$c->node($other)->stop;
	$c->sql($leader, 'ALTER TABLE big ALTER v SET STORAGE EXTERNAL');
	$c->sql($leader, "INSERT INTO big SELECT g, repeat(md5(g::text), 210) FROM generate_series(1, $n) g");
	$c->settle($leader, $follower);
	$c->kill_node($leader);    # its log is read again
	$c->start_node($leader);
	$c->start_node($other);
	$c->wait_synced($_) for $leader, $other;
	$c->settle;
	$c->same_content("$gb GB: all nodes hold the same");
	is($c->sql($other, 'SELECT count(*) FROM big'), $n, "$gb GB: every row is there");
	$c->sql($leader, 'TRUNCATE big');
}

# ---- a joiner in the middle: its copy is of a node that has applied the transaction and not committed it ----
{
	$c->sql($leader, 'TRUNCATE big');
	$c->settle;
	my $s = begin_held();
	my $joiner = $c->add_node(from => $leader);
	note('the transaction was ' . ($s->finished ? 'through' : 'on its way') . ' when the node had joined');
	$c->resume($other);
	my $r = $s->finish;
	$s->quit;
	ok($r->{ok}, 'a joiner in the middle: the transaction commits') or diag($r->{err});
	$c->settle;
	is($c->sql($joiner, 'SELECT count(*) FROM big'), $rows, 'a joiner in the middle: it has every row');
	$c->same_content('a joiner in the middle: all nodes hold the same');
	$c->sql($leader, 'TRUNCATE big');
}

# ---- what the provider keeps has a bound ----
{
	my $commits = $ENV{MG_MEMORY_COMMITS} || ($ENV{MGREPL_LONG} ? 100_000 : 2000);
	my $script = PostgreSQL::Test::Utils::tempdir() . '/small.sql';
	append_to_file($script, "UPDATE small SET n = n + 1 WHERE id = :client_id + 1;\n");
	my $run = $c->pgbench_start($follower, '-f', $script, '-t', int($commits / 3), '-c', 3, '--max-tries', 100000);
	MgCluster::pgbench_finish($run);
	$c->settle;
	cmp_ok($c->status($_, 'provider_memory_bytes'), '<', 64 * 1024 * 1024, "node $_: memory of the provider after $commits commits") for $c->all;
}

done_testing();
