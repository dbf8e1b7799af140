# Constraints that two nodes can break together: who gives way, and that no row
# breaks one on any node.

use strict;
use warnings;

use MgCluster;
use Test::More;

# The subject is certification, which the test reaches by pausing appliers.
my $c = MgCluster->new(mode => 'optimistic', main => 'postgres',
	nodes => 3, calm => 1);

sub define
{
	my (@statements) = @_;
	$c->sql(1, $_) for @statements;
	$c->settle;
	return;
}

sub one_gives_way { return $c->one_gives_way(@_); }

# ---- deferrable unique and exclusion constraints ----
for my $kind ('DEFERRABLE INITIALLY DEFERRED', 'DEFERRABLE INITIALLY IMMEDIATE', 'NOT DEFERRABLE')
{
	my $t = 'u_' . lc($kind =~ s/\W/_/gr);
	define(qq{CREATE TABLE $t (id int PRIMARY KEY, u int, UNIQUE (u) $kind)}, qq{INSERT INTO $t VALUES (10, 10)});
	my $broken = "SELECT count(*) FROM (SELECT FROM $t GROUP BY u HAVING count(*) > 1) x";
	one_gives_way("UNIQUE $kind, inserts", "INSERT INTO $t VALUES (1, 5)", "INSERT INTO $t VALUES (2, 5)", $broken);
	one_gives_way("UNIQUE $kind, update", "UPDATE $t SET u = 6 WHERE id = 10", "INSERT INTO $t VALUES (3, 6)", $broken);

	$t =~ s/^u/x/;
	define(qq{CREATE TABLE $t (id int PRIMARY KEY, r int4range, EXCLUDE USING gist (r WITH &&) $kind)});
	one_gives_way("EXCLUDE $kind", "INSERT INTO $t VALUES (1, '[1,10)')", "INSERT INTO $t VALUES (2, '[5,20)')",
		"SELECT count(*) FROM $t a, $t b WHERE a.id < b.id AND a.r && b.r");
}

# values exchanged in one statement, and by hand
define(q{CREATE TABLE swap (id int PRIMARY KEY, pos int UNIQUE DEFERRABLE)}, q{INSERT INTO swap SELECT g, g FROM generate_series(1, 50) g},
	q{CREATE TABLE plan (id int PRIMARY KEY, r int4range, EXCLUDE USING gist (r WITH &&) DEFERRABLE)}, q{INSERT INTO plan VALUES (1, '[0,10)'), (2, '[10,20)')});
$c->sql(2, q{UPDATE swap SET pos = 51 - pos; UPDATE swap SET pos = pos + 1; UPDATE plan SET r = int4range(10 - lower(r), 20 - lower(r))});
$c->same_content('values exchanged in one statement under deferrable constraints');

# One server would take equal rows when the triggers that look for them do not fire.
my $replica = 'SET session_replication_role = replica';
is($c->try(2, "$replica; INSERT INTO swap VALUES (100, 2)")->{sqlstate}, '23505', 'deferrable UNIQUE holds in a session that loads data');
is($c->try(2, "$replica; INSERT INTO plan VALUES (3, '[5,6)')")->{sqlstate}, '23P01', 'and so does EXCLUDE');
is($c->try(2, 'BEGIN; ALTER TABLE swap DISABLE TRIGGER ALL; INSERT INTO swap VALUES (100, 2); ALTER TABLE swap ENABLE TRIGGER ALL; COMMIT')->{sqlstate},
	'23505', 'and while triggers are disabled');
ok($c->try(2, "$replica; BEGIN; UPDATE swap SET pos = 2; UPDATE swap SET pos = id + 1; COMMIT")->{ok}, 'it counts what is there at COMMIT');
$c->same_content('the same on all nodes');

# ---- foreign keys ----
define(q{CREATE TABLE tree (id int PRIMARY KEY, parent int REFERENCES tree)}, q{INSERT INTO tree VALUES (1, NULL), (2, 1)});
$c->sql(1, q{UPDATE tree SET parent = id WHERE id = 1; INSERT INTO tree VALUES (3, 3); UPDATE tree SET id = 4, parent = 4 WHERE id = 3; BEGIN; INSERT INTO tree VALUES (5, 4), (6, 5); UPDATE tree SET parent = 6 WHERE id = 4; COMMIT});
$c->same_content('rows that refer to themselves and to each other');

define(
	q{CREATE TABLE p (id int PRIMARY KEY) PARTITION BY RANGE (id)},
	q{CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10)},
	q{CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (10) TO (100) PARTITION BY RANGE (id)},
	q{CREATE TABLE p2a PARTITION OF p2 FOR VALUES FROM (10) TO (50)},
	q{CREATE TABLE c (id int PRIMARY KEY, p int REFERENCES p) PARTITION BY RANGE (id)},
	q{CREATE TABLE c1 PARTITION OF c FOR VALUES FROM (0) TO (1000)},
	q{CREATE TABLE plain (id int PRIMARY KEY, p int REFERENCES p)},
	q{INSERT INTO p VALUES (1), (2), (11), (12)});
my $orphans = 'SELECT count(*) FROM (SELECT p FROM c UNION ALL SELECT p FROM plain) x WHERE p NOT IN (SELECT id FROM p)';
one_gives_way('foreign key, both sides partitioned', 'DELETE FROM p WHERE id = 1', 'INSERT INTO c VALUES (1, 1)', $orphans);
one_gives_way('foreign key, partitions of partitions', 'DELETE FROM p WHERE id = 11', 'INSERT INTO c VALUES (2, 11)', $orphans);
one_gives_way('foreign key to a partitioned table', 'DELETE FROM p WHERE id = 12', 'INSERT INTO plain VALUES (1, 12)', $orphans);
define(q{CREATE TABLE p3 PARTITION OF p FOR VALUES FROM (100) TO (200)}, q{INSERT INTO p VALUES (100)});
one_gives_way('foreign key to a partition made later', 'DELETE FROM p WHERE id = 100', 'INSERT INTO c VALUES (3, 100)', $orphans);

# Only the origin's session knows which row is meant.
for my $types ([ 'timestamptz', 'timestamp', '' ], [ 'date', 'timestamptz', 'SET enable_seqscan = off;' ], [ 'timetz', 'time', 'SET enable_indexscan = off;' ])
{
	my ($parent, $child, $plan) = @$types;
	my $zone = q{SET timezone = 'Europe/Berlin';};
	define("CREATE TABLE slot (at $parent PRIMARY KEY); CREATE TABLE booked (at $child REFERENCES slot ON DELETE CASCADE)",
		"$zone INSERT INTO slot VALUES ('" . ($child eq 'time' ? '' : '2020-01-01 ') . "00:00')");
	one_gives_way("foreign key from $child to $parent", "$zone DELETE FROM slot", "$zone $plan INSERT INTO booked TABLE slot",
		'SELECT count(*) FROM booked WHERE NOT EXISTS (TABLE slot)');
	define('DROP TABLE booked, slot');
}

# Neither has seen the other: only their keys can tell.
SKIP:
{
	skip 'no ICU', 10 if $c->sql(1, q{SELECT count(*) FROM pg_collation WHERE collname = 'und-x-icu'}) == 0;
	define(q{CREATE COLLATION blind (provider = icu, locale = 'und-u-ks-level2', deterministic = false)});
	define(q{CREATE TABLE short (k char(3) COLLATE blind PRIMARY KEY); CREATE TABLE long (k char(5) COLLATE blind REFERENCES short); INSERT INTO short VALUES ('de')});
	my $s = $c->session(2);
	my $pid = $s->pid;
	$s->run(q{BEGIN; INSERT INTO long VALUES ('de')});
	$c->pause_appliers(2);
	$c->sql(1, 'DELETE FROM short');
	$s->start('COMMIT');
	MgCluster::wait_for('its verdict', sub { $s->finished || $c->sql(2, "SELECT count(*) FROM mgrepl.activity WHERE pid = $pid AND seqno > 0") });
	$c->resume(2);
	is($s->finish->{sqlstate}, '40001', 'padding is no part of a key, under a nondeterministic collation either');
	$s->quit;
	define(q{CREATE TABLE word (k text COLLATE blind); CREATE UNIQUE INDEX ON word (k COLLATE "C"); CREATE TABLE used (k text COLLATE blind REFERENCES word (k)); INSERT INTO word VALUES ('de'), ('fr')});
	one_gives_way('a foreign key with another collation than its index', q{DELETE FROM word WHERE k = 'de'}, q{INSERT INTO used VALUES ('DE')},
		'SELECT count(*) FROM used WHERE k NOT IN (TABLE word)');
	$s = $c->session(2);
	$pid = $s->pid;
	$s->run(q{BEGIN; INSERT INTO used VALUES ('FR')});
	$c->pause_appliers(2);
	$c->sql(1, q{DELETE FROM word WHERE k = 'fr'});
	$s->start('COMMIT');
	MgCluster::wait_for('its verdict', sub { $s->finished || $c->sql(2, "SELECT count(*) FROM mgrepl.activity WHERE pid = $pid AND seqno > 0") });
	$c->resume(2);
	is($s->finish->{sqlstate}, '40001', 'and keys meet for values that only the column takes for equal');
	$s->quit;
	define(q{CREATE TYPE pair AS (a bpchar COLLATE blind, b int); CREATE TABLE paired (k pair PRIMARY KEY); CREATE TABLE of_pair (k pair REFERENCES paired); INSERT INTO paired VALUES ('(a,1)')});
	$s = $c->session(2);
	$pid = $s->pid;
	$s->run(q{BEGIN; INSERT INTO of_pair VALUES ('("a ",1)')});
	$c->pause_appliers(2);
	$c->sql(1, 'DELETE FROM paired');
	$s->start('COMMIT');
	MgCluster::wait_for('its verdict', sub { $s->finished || $c->sql(2, "SELECT count(*) FROM mgrepl.activity WHERE pid = $pid AND seqno > 0") });
	$c->resume(2);
	is($s->finish->{sqlstate}, '40001', 'also if the collation is that of a field');
	$s->quit;
}

{
	define('CREATE TYPE padded AS RANGE (subtype = text, subtype_opclass = bpchar_ops); CREATE TABLE ranged (k padded PRIMARY KEY)');
	my $s = $c->session(2);
	my $pid = $s->pid;
	$s->run(q{BEGIN; INSERT INTO ranged VALUES ('["a ",b]')});
	$c->pause_appliers(2);
	$c->sql(1, q{INSERT INTO ranged VALUES ('[a,b]')});
	$s->start('COMMIT');
	MgCluster::wait_for('its verdict', sub { $s->finished || $c->sql(2, "SELECT count(*) FROM mgrepl.activity WHERE pid = $pid AND seqno > 0") });
	$c->resume(2);
	is($s->finish->{sqlstate}, '40001', 'keys meet for ranges that only their own operator class takes for equal');
	$s->quit;
}

$c->log_clean('no errors but serialization failures and broken constraints in the logs', qr/ (?:25P01|23505|23P01) /);
done_testing();
