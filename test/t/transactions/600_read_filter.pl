# A statement under a read lease waits only for writes to what it reads.  Its node's appliers are
# paused during another node's commit, and it must answer as it does after they have caught up.
#
# ROUNDS sets the number of generated writes (MgReads).

use strict;
use warnings;

use MgCluster;
use MgLibpq;
use MgReads;
use MgSeed;
use Test::More;

MgSeed::init();

my $c = MgCluster->new(mode => 'transparent', main => 'postgres', calm => 1,
	conf => "max_prepared_transactions = 2\nautovacuum = off\njit = off\n");
my $has_icu = $c->sql(1, q{SELECT count(*) FROM pg_collation WHERE collname = 'und-x-icu'
	AND getdatabaseencoding() = 'UTF8'});

$c->sql(1, 'BEGIN;' . MgReads::schema($has_icu) . q{
CREATE TABLE t (id int PRIMARY KEY, v int);
CREATE TABLE stock (w smallint, name varchar(9), i bigint, v int CHECK (v >= 0), PRIMARY KEY (w, name, i));
CREATE TABLE parent (id int PRIMARY KEY, v int);
CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent);
CREATE TABLE late (id int UNIQUE DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE copied (id int PRIMARY KEY, v int);
CREATE TABLE secret AS SELECT generate_series(1, 999) id;
CREATE FUNCTION v() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN v FROM t WHERE id = 1; END';
CREATE FUNCTION copy() RETURNS trigger STABLE LANGUAGE plpgsql
	AS 'BEGIN NEW.v = (SELECT v FROM t WHERE id = 1); RETURN NEW; END';
CREATE TRIGGER copy BEFORE INSERT ON copied FOR EACH ROW EXECUTE FUNCTION copy();
CREATE FUNCTION has(int) RETURNS bool STABLE LANGUAGE sql AS 'SELECT count(*) = 1 FROM public.t WHERE id = $1';
CREATE FUNCTION stable_v() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN v FROM t WHERE id = 1; END';
CREATE FUNCTION by_turns(int, int) RETURNS int STABLE LANGUAGE plpgsql
	AS 'BEGIN RETURN btint4cmp($1, $2) * (v % 2 * 2 - 1) FROM t WHERE id = 1; END';
CREATE FUNCTION precedes(int, int) RETURNS bool STABLE RETURN by_turns($1, $2) < 0;
CREATE OPERATOR <<< (leftarg = int, rightarg = int, function = precedes);
CREATE OPERATOR === (leftarg = int, rightarg = int, function = int4eq);
CREATE OPERATOR CLASS by_turns FOR TYPE int USING btree
	AS OPERATOR 1 <<<, OPERATOR 3 ===, FUNCTION 1 by_turns(int, int);
CREATE TABLE pruned (id int) PARTITION BY RANGE (id);
CREATE TABLE pruned_low PARTITION OF pruned FOR VALUES FROM (MINVALUE) TO (0);
CREATE TABLE pruned_high PARTITION OF pruned FOR VALUES FROM (0) TO (MAXVALUE);
INSERT INTO pruned SELECT generate_series(1, 9999);
CREATE DOMAIN known int CHECK (has(VALUE));
CREATE TABLE checked (id int PRIMARY KEY CHECK (has(id)));
CREATE VIEW ruled AS SELECT 1 AS id;
CREATE RULE r AS ON INSERT TO ruled DO INSTEAD
	(DELETE FROM one WHERE n = 2; UPDATE t SET v = v WHERE id = NEW.id RETURNING v);
CREATE ROLE app;
GRANT SELECT ON t, secret TO app;
ALTER TABLE secret ENABLE ROW LEVEL SECURITY;
CREATE POLICY p ON secret USING (id IN (SELECT id FROM t));
CREATE TABLE post (id int PRIMARY KEY, author int, topic text, v int);
CREATE INDEX ON post (author);
CREATE INDEX ON post (topic) WHERE v < 0;
ALTER TABLE post ALTER topic SET STORAGE EXTERNAL;
INSERT INTO post VALUES (1, 1, 'a', 0), (2, 2, 'b', 0), (4, NULL, NULL, 0), (6, 6, repeat('long', 2000), 0);
CREATE TABLE journal (id int CHECK (id > 0), at timestamptz DEFAULT now(), twice int GENERATED ALWAYS AS (2 * id) STORED);
CREATE INDEX ON journal (id);
CREATE INDEX ON journal ((id + 1));
GRANT INSERT ON journal TO app;
CREATE TABLE bare_copied (id int, v int);
CREATE TRIGGER copy BEFORE INSERT ON bare_copied FOR EACH ROW EXECUTE FUNCTION copy();
CREATE TABLE bare_child (parent int REFERENCES parent);
CREATE TABLE bare_default (id int, known bool DEFAULT has(21));
CREATE TABLE bare_checked (id int CHECK (has(id)));
CREATE TABLE bare_serial (id serial);
CREATE TABLE bare_excluded (id int, EXCLUDE (id WITH =));
CREATE TABLE bare_unique (id int UNIQUE);
CREATE TABLE bare_ruled (id int);
CREATE RULE r AS ON INSERT TO bare_ruled DO ALSO INSERT INTO bare_unique VALUES (NEW.id);
CREATE TABLE bare_parted (id int) PARTITION BY LIST (id);
CREATE TABLE bare_part PARTITION OF bare_parted (UNIQUE (id)) DEFAULT;
GRANT INSERT ON secret TO app;
INSERT INTO t SELECT g, 1 FROM generate_series(1, 9) g;
INSERT INTO stock VALUES (1, 'a', 1, 0), (1, 'a', 2, 0), (1, 'b', 1, 0), (2, 'a', 1, 0);
INSERT INTO parent VALUES (1);
INSERT INTO late VALUES (1);
COMMIT});
$c->settle;

# ---- sessions ----

# Returns the SQLSTATE, or the tag and the sorted rows, of the last statement that was sent.
sub answer
{
	my ($session) = @_;
	my $answer;

	while (my $result = PQgetResult($session->{to}))
	{
		my @rows;
		for my $row (0 .. PQntuples($result) - 1)
		{
			push @rows, join '|', map { PQgetvalue($result, $row, $_) } 0 .. PQnfields($result) - 1;
		}
		$answer = PQresultErrorField($result, ord 'C') // join ' ', PQcmdStatus($result), sort @rows;
		PQclear($result);
	}
	return $answer;
}

sub run
{
	my ($session, $sql) = @_;

	PQsendQuery($session->{to}, $sql);
	my $answer = answer($session);
	BAIL_OUT("$sql: " . PQerrorMessage($session->{to})) if $answer =~ /^\d/;
	return $answer;
}

sub start
{
	my ($session, $statement) = @_;
	my ($sql, @values) = ref $statement ? @$statement : $statement;

	return PQsendQuery($session->{to}, $sql =~ s/\$(\d+)/'$values[ $1 - 1 ]'/gr) if !$session->{binds};
	return PQsendQueryParams($session->{to}, $sql, scalar @values, undef, [ @values, undef ], undef, undef, 0);
}

sub session
{
	my ($node, $binds, @settings) = @_;
	my $session = { to => PQconnectdb($c->node($node)->connstr('postgres')), binds => $binds };

	run($session, "SET $_") for q{timezone = 'Asia/Tokyo'}, 'statement_timeout = ' . 1000 * MgCluster::limit_s(), @settings;
	return $session;
}

# The writer takes no cluster-wide locks, whose grants would make the readers wait in any case.
my $writer = session(1, 0, 'mgrepl.mode = optimistic', 'mgrepl.confirm = never', q{mgrepl.preapply_min_duration = '1min'});
my $watcher = session(3, 0, 'mgrepl.mode = optimistic');
my $holder = session(3, 0);
my @plans = ([ 'enable_seqscan = off', 'enable_bitmapscan = off' ], [ 'enable_seqscan = off', 'enable_indexscan = off' ],
	[ 'enable_indexscan = off', 'enable_bitmapscan = off' ]);
my @readers = map { (session(3, 0, @$_), session(3, 1, @$_, 'plan_cache_mode = force_generic_plan')) } @plans;
my ($literal, $generic, $sequential) = @readers[ 0, 1, 4 ];

sub watch
{
	my ($sql) = @_;
	my (undef, undef, @rows) = split ' ', run($watcher, $sql);
	return @rows;
}

# ---- a node that lags ----

my @paused;
END { kill 'CONT', @paused; }

# Returns true if node 3 is current and holds a lease.
sub has_lease
{
	my $waits = 'SELECT sync_waits FROM mgrepl.stat_waits';
	return run($holder, $waits) eq run($holder, $waits);
}

# Does what $c->pause_appliers does, without its new connections.
sub pause_appliers
{
	MgCluster::wait_for('a lease and idle appliers', sub {
		has_lease() and @paused = watch(q{SELECT unnest(array_agg(pid)) FROM pg_stat_activity
			WHERE backend_type = 'mgrepl applier'
			HAVING every(coalesce(wait_event_type, '') IN ('Activity', 'Extension'))}) });
	return kill 'STOP', @paused;
}

sub is_busy
{
	my ($session) = @_;
	return PQconsumeInput($session->{to}) && PQisBusy($session->{to});
}

# Commits the write, and then runs each { session, statement } before node 3 has applied it.  Sets
# their "answer" and "waited".  Returns the writer's answer.
sub lagging
{
	my ($write, @cases) = @_;

	pause_appliers();
	start($writer, $write);
	my $written = answer($writer);
	start($_->{session}, $_->{statement}) for @cases;
	MgCluster::wait_for('the statements to wait or end', sub {
		my %waits = map { $_ => 1 } watch(q{SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Extension'});
		$_->{waited} = is_busy($_->{session}) for @cases;
		return !grep { $_->{waited} && !$waits{ PQbackendPID($_->{session}{to}) } } @cases });
	kill 'CONT', splice @paused;
	$_->{answer} = answer($_->{session}) for @cases;
	return $written;
}

# Returns the answer of a statement that waits for everything, and rolls it back.
sub current_answer
{
	my ($session, $statement, $before) = @_;

	run($session, 'BEGIN; SET LOCAL mgrepl.sync_wait = on;' . ($before // ''));
	start($session, $statement);
	my $answer = answer($session);
	run($session, 'ROLLBACK');
	return $answer;
}

sub text_of { my ($statement) = @_; return ref $statement ? join ' / ', @$statement : $statement; }

# ---- statements that need not wait ----

my $bump = 'UPDATE t SET v = v + 1 WHERE id = 1';
my $stock = 'stock WHERE w = $1 AND name = $2';

sub filtered { return (watch(q{SELECT value FROM mgrepl.status WHERE name = 'shortcut_read_filter'}))[0]; }

# On a busy machine, the lease can expire before the statement begins.
sub is_filtered
{
	my ($session, $statement) = @_;

	for (1 .. 20)
	{
		my $before = filtered();
		run($session, 'BEGIN');
		lagging("$bump; UPDATE stock SET v = v + 1 WHERE (w, name, i) = (1, 'a', 1); UPDATE parent SET v = 1;"
			  . 'DELETE FROM journal; INSERT INTO journal VALUES (1); UPDATE post SET v = v + 1 WHERE id IN (1, 4)',
			{ session => $session, statement => $statement });
		run($session, 'ROLLBACK');
		return 1 if filtered() > $before;
	}
	return 0;
}

for my $statement (
	['TABLE one'], [ 'SELECT v FROM t WHERE id = $1', 2 ],
	[ 'SELECT DISTINCT v FROM t WHERE id BETWEEN $1 AND $2 ORDER BY v', 2, 5 ],
	[ 'SELECT v FROM t WHERE id BETWEEN $1 + 1 AND 9 - $2::bigint', 1, 2 ],
	[ 'SELECT sum(v) FROM t WHERE id = ANY ($1)', '{2,3}' ],
	[ "SELECT coalesce(min(i), 0) FROM $stock", 1, 'b' ],
	[ "SELECT v FROM $stock AND i = \$3::int FOR UPDATE", 1, 'a', 2 ],
	[ 'SELECT count(DISTINCT i) FROM t JOIN stock ON w = id WHERE id = $1', 2 ],
	[ 'UPDATE stock SET v = v + 1 WHERE w = $1', 2 ], [ 'UPDATE parent SET v = 2 WHERE id = $1', 2 ],
	[ "DELETE FROM $stock", 1, 'b' ], [ 'INSERT INTO stock VALUES (1, $1, 1, 0)', 'c' ],
	[ 'INSERT INTO stock VALUES ($1::int, $2, 1, 0)', 3, 'a' ],
	[ 'SELECT v FROM post WHERE author = $1', 2 ], [ 'SELECT v FROM post WHERE topic = $1', 'b' ],
	[ 'SELECT count(*) FROM journal WHERE id = $1', 2 ],
	[ 'INSERT INTO journal VALUES ($1)', 1 ], [ 'INSERT INTO journal VALUES ($1), (2) RETURNING twice', 1 ])
{
	is(scalar(grep { is_filtered($_, $statement) } $literal, $generic, $sequential), 3, "no wait: $statement->[0]");
}

# ---- reads that no scan shows, and writes that are not only rows ----

sub is_current
{
	my ($session, $write, $statement, $before) = @_;
	my $case = { session => $session, statement => $statement };

	run($session, 'BEGIN;' . ($before // ''));
	BAIL_OUT("could not run $write") if lagging($write, $case) =~ /^\d/;
	run($session, 'ROLLBACK');
	return is(($case->{waited} ? '' : 'no wait: ') . $case->{answer}, current_answer($session, $statement, $before),
		text_of($statement) . ' after ' . substr $write, 0, 60);
}

is_current($literal, $bump, $_)
  for 'SELECT v(), v FROM t WHERE id = 1', 'INSERT INTO copied VALUES (1) RETURNING v',
  'INSERT INTO ruled VALUES (1) RETURNING id', q{SELECT table_to_xml('t', true, true, '')},
  'DECLARE c CURSOR FOR TABLE t; FETCH ALL c', 'TABLE one; TABLE t';
is_current($literal, $bump, $_)
  for 'SELECT max(n) FROM (SELECT rank() OVER (ORDER BY id) n FROM pruned) r WHERE n <= stable_v()',
  'SELECT id FROM pruned WHERE id = stable_v()', 'SELECT id FROM post ORDER BY id USING <<< LIMIT 1',
  'SELECT array_agg(id ORDER BY id USING <<<) FROM post';
is_current($literal, $bump, 'TABLE one; TABLE t', "SET TRANSACTION ISOLATION LEVEL $_") for 'REPEATABLE READ', 'SERIALIZABLE';
is_current($generic, $bump, [ "SELECT v FROM t WHERE id = $_", 2 ]) for '$1 - 1', '3 - $1', '$1 + -1', '$1 / 2';
is_current($generic, 'INSERT INTO t VALUES (10, 1)', [ 'SELECT $1::known', 10 ]);
is_current($literal, 'INSERT INTO t VALUES (11, 1)', 'INSERT INTO checked VALUES (11)');
is_current($literal, 'INSERT INTO t VALUES (12, 0)', 'SELECT count(*) FROM secret', 'SET LOCAL ROLE app');
is_current($sequential, 'DELETE FROM t WHERE v = 0', q{SELECT v FROM t WHERE 1 / v = 1 AND id IN (2, 3, 4, 5, 6, 7)});
is_current($literal, 'INSERT INTO parent VALUES (2)', 'INSERT INTO child VALUES (2, 2)');
is_current($literal, 'INSERT INTO child VALUES (1, 1)', 'SELECT FROM parent WHERE id = 1 FOR UPDATE');
is_current($literal, 'DELETE FROM child', 'DELETE FROM parent WHERE id = 1');
is_current($literal, "SELECT FROM t WHERE id = 2 FOR SHARE; $bump", 'DELETE FROM t WHERE id = 2');
is_current($literal, "BEGIN; $bump; SAVEPOINT s; DELETE FROM one; ROLLBACK TO s; COMMIT", 'TABLE t');
is_current($literal, "$bump; TRUNCATE stock", 'TABLE stock');
is_current($literal, "$bump; CREATE TABLE added ()", 'TABLE added');
is_current($literal, "$bump; SELECT lo_from_bytea(4711, 'x')", 'SELECT lo_get(4711)');
is_current($literal, 'INSERT INTO keyless SELECT 1, 1, generate_series(1, 10000)', 'SELECT count(*) FROM keyless');

# A read by another indexed column waits for the old and for the new value.
is_current($literal, 'UPDATE post SET author = 7 WHERE id = 1', 'SELECT id FROM post WHERE author = 1');
is_current($literal, 'UPDATE post SET author = 8 WHERE id = 1', 'SELECT id FROM post WHERE author = 8');
is_current($literal, 'UPDATE post SET author = NULL WHERE id = 1', 'SELECT id FROM post WHERE author = 8');
is_current($literal, 'UPDATE post SET author = 9 WHERE id = 4', 'SELECT id FROM post WHERE author = 9');
is_current($literal, 'UPDATE post SET author = 9 WHERE id = 1', 'SELECT id FROM post WHERE author IS NULL');
is_current($literal, q{UPDATE post SET topic = 'c' WHERE id = 2}, q{SELECT id FROM post WHERE topic = 'b'});
is_current($literal, 'UPDATE post SET v = 5 WHERE id = 6', q{SELECT v FROM post WHERE topic = repeat('long', 2000)});
is_current($literal, 'DELETE FROM post WHERE id = 2', 'SELECT id FROM post WHERE author = 2');

# The applier of a row lock would abort a locker that did not wait, whichever column finds the row.
is_current($literal, "SELECT FROM post WHERE id = 6 FOR $_; $bump", 'SELECT FROM post WHERE author = 6 FOR UPDATE')
  for 'SHARE', 'KEY SHARE';

# An insertion into a table without a primary key can still read.
is_current($literal, $bump, $_)
  for 'INSERT INTO bare_copied VALUES (1) RETURNING v', 'INSERT INTO journal SELECT v FROM t RETURNING id',
  'INSERT INTO journal VALUES (1) RETURNING (SELECT v FROM t WHERE id = 1)';
is_current($literal, 'INSERT INTO journal VALUES (7)', 'INSERT INTO journal SELECT max(id) FROM journal RETURNING id');
is_current($literal, 'INSERT INTO parent VALUES (3)', 'INSERT INTO bare_child VALUES (3)');
is_current($literal, 'INSERT INTO t VALUES (21, 1)', 'INSERT INTO bare_default VALUES (1) RETURNING known');
is_current($literal, 'INSERT INTO t VALUES (22, 1)', 'INSERT INTO bare_checked VALUES (22)');
is_current($literal, 'INSERT INTO t VALUES (23, 1)', 'INSERT INTO secret VALUES (23)', 'SET LOCAL ROLE app');
is_current($literal, 'INSERT INTO bare_serial DEFAULT VALUES', 'INSERT INTO bare_serial DEFAULT VALUES RETURNING id > 1');
is_current($literal, "INSERT INTO $_ VALUES (1)", "INSERT INTO $_ VALUES (1)") for qw(bare_excluded bare_unique bare_parted);
is_current($literal, 'INSERT INTO bare_unique VALUES (2)', 'INSERT INTO bare_ruled VALUES (2)');
is_current($literal, 'CREATE UNIQUE INDEX ON journal (twice)', 'INSERT INTO journal VALUES (7)');
is_current($literal, 'REVOKE INSERT ON journal FROM app', 'INSERT INTO journal VALUES (8)', 'SET LOCAL ROLE app');

# More regions follow the write than the ring holds.
my $many = 'BEGIN; INSERT INTO big SELECT 9, 2 * generate_series(1, 32); DELETE FROM big; COMMIT;';
is_current($literal, "BEGIN; $bump; COMMIT;" . $many x 35, 'TABLE t');

run($writer, "BEGIN; $bump; PREPARE TRANSACTION 'p'");
is_current($literal, q{COMMIT PREPARED 'p'}, 'TABLE t');

# A function of an open cursor keeps the cursor's snapshot.
my $fetch = { session => $literal, statement => 'TABLE one; FETCH c' };
run($literal, 'BEGIN; DECLARE c CURSOR FOR SELECT has(n + 12) FROM one');
lagging('INSERT INTO t VALUES (13, 1)', $fetch);
run($literal, 'ROLLBACK');
is($fetch->{answer}, 'FETCH 1 f', 'the snapshot of a cursor is not renewed');

my $commit = { session => $literal, statement => 'COMMIT' };
run($literal, 'BEGIN; INSERT INTO late VALUES (1)');
lagging('DELETE FROM late', $commit);
isnt($commit->{answer}, '23505', 'a deferred check does not find a deleted duplicate');

run($writer, 'TRUNCATE keyless; INSERT INTO keyless VALUES (1, 1, 1)');
$commit->{statement} = 'BEGIN; INSERT INTO keyless VALUES (1, 1, 1); COMMIT';
lagging('DELETE FROM keyless', $commit);
is($commit->{answer}, 'COMMIT', 'a row without a key does not conflict with its earlier deletion');

# ---- generated statements ----

my (@stale, @invalid);
my $filtered_before = filtered();

for (1 .. $ENV{ROUNDS} || 150)
{
	my ($table, $write, @statements) = MgReads::generate(scalar @readers);

	push @readers, shift @readers;
	my @cases = map { +{ session => $readers[$_], statement => $statements[$_] } } 0 .. $#readers;

	run($writer, MgReads::refill($table));
	run($readers[0], 'BEGIN');
	lagging($write, @cases);
	run($readers[0], 'ROLLBACK');
	for my $case (@cases)
	{
		my $expected = current_answer($case->{session}, $case->{statement});
		my $title = text_of($case->{statement}) . ' after ' . text_of($write);

		push @invalid, "$title: $expected\n" if $expected =~ /^(?!23505)\d/;
		push @stale, "$title: $case->{answer} instead of $expected\n" if $case->{answer} ne $expected;
	}
}
is(join('', @invalid), '', 'the generated statements are valid');
is(join('', @stale), '', 'they have the answers of a current node');
cmp_ok(filtered() - $filtered_before, '>', 0, (filtered() - $filtered_before) . ' of them did not wait');

PQfinish($_->{to}) for $writer, $watcher, $holder, @readers;
done_testing();
