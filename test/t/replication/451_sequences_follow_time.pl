# In transparent mode, nextval() exceeds the values of all transactions that have committed.
# In both modes, a sequence's first values have no gaps.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must);
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

my $c = MgCluster->new(mode => 'transparent', calm => 1, setup => <<'SQL');
CREATE TABLE event (id bigserial PRIMARY KEY);
CREATE TABLE latest (id int PRIMARY KEY, version bigint, before bigint, CHECK (version > before));
INSERT INTO latest VALUES (1, 0);
CREATE TABLE seed (id int GENERATED ALWAYS AS IDENTITY (START 1000 INCREMENT 10));
CREATE SEQUENCE bare;
CREATE SEQUENCE down INCREMENT -7;
CREATE SEQUENCE alone;
CREATE SEQUENCE loose;
CREATE SEQUENCE short MAXVALUE 300;
SQL
my @sessions = map { $c->session($_) } $c->all;

# Runs a query on each node in turn.  Returns the number of values below an earlier one.
sub inversions
{
	my ($sql, $rounds) = @_;
	my @values = map { split /\n/, must($sessions[ $_ % 3 ], $sql) } 1 .. $rounds;
	return scalar grep { $values[$_] <= $values[ $_ - 1 ] } 1 .. $#values;
}

sub draw { my ($name, $n) = @_; return "nextval('$name') FROM generate_series(1, $n)"; }

is(inversions('INSERT INTO event SELECT FROM generate_series(1, 5) RETURNING id', 90), 0, 'inserts');
is(inversions('SELECT ' . draw('bare', 5), 90), 0, 'transactions that write nothing');
is(inversions('SELECT -' . draw('down', 5), 90), 0, 'a descending sequence');
is(inversions('SELECT ' . draw('short', 10), 30), 0, 'a short sequence gives all its values');
cmp_ok(inversions('BEGIN; SET LOCAL mgrepl.monotonic_sequences = off; SELECT ' . draw('loose', 50) . '; COMMIT', 30),
	'>', 0, 'with the setting off, each node uses its own block');

must($sessions[0], 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT ' . draw('bare', 5));
my $other = must($sessions[1], 'SELECT max(nextval) FROM (SELECT ' . draw('bare', 50) . ') s');
cmp_ok(must($sessions[0], q{SELECT nextval('bare'); COMMIT}), '>', $other, 'an old snapshot gets a new value');

must($sessions[0], q{SELECT nextval('alone')});
is(must($sessions[1], 'SELECT min(nextval), max(nextval) FROM (SELECT ' . draw('alone', 5000) . ') s'),
	'2|5001', 'a node that draws alone gets consecutive values');

# ---- the first values ----

# Inserts these numbers of rows on each node in turn, and expects consecutive ids.
sub seeds_from
{
	my ($start, $increment, $counts, $name) = @_;
	my $turn = 0;
	my @ids = map { split /\n/, must($sessions[ $turn++ % 3 ],
		"INSERT INTO seed SELECT FROM generate_series(1, $_) RETURNING id") } @$counts;
	return is("@ids", join(' ', map { $start + $_ * $increment } 0 .. $#ids), $name);
}

my @few = (3, 3, 3, 1, 1, 1, 2);
seeds_from(1000, 10, [ @few, 40, 1, 200, 2, 42, 1 ], 'the first 300 values have no gaps');
for (
	[ 1000, 10, 'TRUNCATE seed RESTART IDENTITY' ],
	[ 50010, 10, q{SELECT setval('seed_id_seq', 50000)} ],
	[ 777, -3, 'ALTER TABLE seed ALTER id SET INCREMENT -3 RESTART 777 SET MINVALUE -1000000' ])
{
	my ($start, $increment, $sql) = @$_;
	must($sessions[1], 'INSERT INTO seed SELECT FROM generate_series(1, 400)');
	must($sessions[1], $sql);
	seeds_from($start, $increment, \@few, "... also after $sql");
}
must($_, 'SET mgrepl.mode = optimistic') for @sessions;
must($sessions[0], 'BEGIN; INSERT INTO seed DEFAULT VALUES; INSERT INTO seed DEFAULT VALUES; ROLLBACK');
seeds_from(777 - 16 * 3, -3, [ 0, @few ], '... and after a rollback, in optimistic mode');

must($sessions[0], 'TRUNCATE seed RESTART IDENTITY');
my $before_load = $c->status(1, 'committed_seqno');
must($sessions[0], 'INSERT INTO seed SELECT FROM generate_series(1, 250)');
is($c->status(1, 'committed_seqno') - $before_load, 4, 'a load allocates twice, and returns the rest');
$_->quit for @sessions;

# ---- under load ----

my $script = PostgreSQL::Test::Utils::tempdir() . '/script';
append_to_file($script, <<'SQL');
INSERT INTO event SELECT FROM generate_series(1, 20);
UPDATE latest SET before = version, version = nextval('event_id_seq') WHERE id = 1;
SQL
my $first = $c->status(1, 'committed_seqno');
my @runs = map { $c->pgbench_start($_, '-f', $script, '-c', 2, '-t', 50) } $c->all;
is(MgCluster::pgbench_finish($_)->{done}, 100, "node $_->{node}: a version rises under its row lock") for @runs;
cmp_ok($c->status(1, 'committed_seqno') - $first, '<', 1500, '6,300 values need few allocations');

# Node 2 applies the last allocations again, which have named it as a holder.
my $highest = $c->sql(2, q{SELECT nextval('event_id_seq')});
$c->kill_node(2);
$c->start_node(2);
$c->wait_synced($_) for $c->all;
cmp_ok($c->sql(2, q{SELECT nextval('event_id_seq')}), '>', $highest, 'values rise after a crash');

done_testing();
