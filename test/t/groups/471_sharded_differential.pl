# Runs generated statements on a sharded table and on one server, with time zones, policies and
# triggers.  Both must give the same values and errors, and lock the same rows.  SEEDS and FIRST
# choose the statements.  The last part keeps prepared statements while everything around them changes.

use strict;
use warnings;

use MgCluster;
use MgGroups;
use MgSeed;
use Test::More;

my ($first, $seeds) = ($ENV{FIRST} || MgSeed::init(), $ENV{SEEDS} || 40);
my $rig   = MgGroups->new(groups => 2, calm => 1);
my $plain = MgCluster->lone_server(without_library => 1);

$_->sql(1, q{CREATE EXTENSION citext; CREATE TYPE state AS ENUM ('new', 'busy', 'done');
	CREATE DOMAIN amount AS int NOT NULL}) for $plain, $rig->clusters;
$_->sql(1, <<'SQL') for $plain, $rig->query;
BEGIN;
CREATE TABLE doc (tenant int, id int, state state, mail citext, note varchar(12), at timestamptz,
	v amount CONSTRAINT small CHECK (v < 100), PRIMARY KEY (tenant, id));
INSERT INTO doc SELECT i % 6, i, (enum_range(NULL::state))[i % 4], 'User' || i % 5, nullif(i % 7, 0),
	timestamptz '2024-02-25 00:00Z' + i * interval '7 hours', i % 11 FROM generate_series(1, 60) i;
CREATE FUNCTION setting(text) RETURNS text STABLE LANGUAGE plpgsql
	AS $$ BEGIN RETURN current_setting('app.' || $1); END $$;
CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql
	AS $$ BEGIN new.mail = old.at::text; RETURN CASE TG_OP WHEN 'DELETE' THEN old ELSE new END; END $$;
CREATE ROLE everyone BYPASSRLS; CREATE ROLE direct; CREATE ROLE guarded; CREATE ROLE nested;
GRANT ALL ON doc TO PUBLIC;
ALTER TABLE doc ENABLE ROW LEVEL SECURITY;
CREATE POLICY direct ON doc TO direct USING (tenant = current_setting('app.tenant')::int AND v <> 5);
CREATE POLICY guarded ON doc TO guarded
	USING (CASE setting('level') WHEN 'any' THEN v <> 5 ELSE v < setting('level')::int END);
CREATE POLICY nested ON doc TO nested USING (tenant <= (SELECT setting('tenant')::int));
CREATE POLICY also ON doc AS RESTRICTIVE TO nested USING (v % 5 <> 0);
COMMIT
SQL
$rig->query->sql(1, q{SELECT mgrepl.shard_table('doc', 'tenant', 4)});
my @sides = map { +{ actor => $_->session(1), observer => $_->session(1) } } $rig->query, $plain;

sub pick
{
	my (@choices) = @_;
	return $choices[ rand @choices ];
}

# Each # becomes a digit from 1 to 5.
my @conditions = split /\n/x, <<'SQL';
tenant = #
v > #
id % # = $1
at < now() - interval '# days'
at >= date '2024-03-0#'
at::date = '2024-03-0#'
extract(hour FROM at) < 1#
date_trunc('day', at) + interval '# days' < '2024-03-11'
at > setting('day')::timestamptz
state = 'busy'
state IN ('new', 'done')
state < setting('state')::state
state::text LIKE '%e%'
mail = 'USER#'
mail IN ('user#', 'uSer#')
mail LIKE 'us%#'
coalesce(note, '#') = '#'
note || current_user > '#'
note IS DISTINCT FROM setting('tenant')
nullif(v, #) IS NULL
(v, id) > (#, #0)
v < (SELECT length(setting('state')))
CASE WHEN setting('level') <> 'any' THEN v > setting('level')::int ELSE id > #0 END
SQL

# These stay on the query node, so only reads use them.
my @local_conditions = (q{mail IS DISTINCT FROM 'USER#'}, q{CASE mail WHEN 'USER#' THEN true END}, q{at::text ~ '0#'});

my @assignments = split /\n/x, <<'SQL';
v = v + $1
v = v * 1#
v = nullif(v, #)
state = 'done', note = NULL
at = date_trunc('day', at) + interval '1 month'
at = setting('day')::date, v = 10 / (v + 1)
note = repeat(note, v) || current_user
note = at::date, mail = mail || '#'
SQL

my @reads = split /\n/x, <<'SQL';
SELECT * FROM doc WHERE ?
SELECT count(*), max(state), min(at)::text FROM ONLY doc WHERE ?
SELECT at::date, sum(v) FROM doc WHERE ? GROUP BY 1
SELECT state, avg(v), count(DISTINCT note), count(*) FILTER (WHERE v > #) FROM doc WHERE ? GROUP BY 1
SELECT id FROM doc WHERE ? ORDER BY at::date DESC, id LIMIT # OFFSET $1
SELECT d.v, count(e.id) FROM (SELECT * FROM doc WHERE ?) d LEFT JOIN doc e USING (tenant, state) GROUP BY 1
SELECT id, sum(v) OVER (ORDER BY at RANGE '7 days' PRECEDING) FROM doc WHERE ?
SELECT jsonb_object_agg(id, at), jsonb_object_agg(id, v * interval '1 day') FROM doc WHERE ?
SQL

sub condition
{
	my (@choices) = @_;
	my ($x, $y) = map { pick(@choices) } 1, 2;
	return pick($x, "NOT ($x)", "$x AND $y", "($x OR $y)", "tenant = # AND $x", "tenant = \$1 AND $x");
}

sub statement
{
	my ($role) = @_;
	my $table = pick('doc', 'doc', 'ONLY doc');
	my $returning = pick('', 'RETURNING id, at', 'RETURNING doc', 'RETURNING 1');
	my $where = condition(@conditions);
	my $read_where = condition(@conditions, @local_conditions);

	# Every policy hides the rows on which this fails.
	$where .= ' AND 100 / (v - 5) < #0' if $role ne 'everyone' && rand() < 0.3;
	my $sql = pick(
		(pick(@reads) =~ s/[?]/$read_where/xr) x 2,
		"SELECT id FROM $table WHERE $where FOR " . pick('UPDATE', 'NO KEY UPDATE', 'SHARE SKIP LOCKED'),
		("UPDATE $table SET " . pick(@assignments) . " WHERE $where $returning") x 2,
		"DELETE FROM $table WHERE $where $returning");
	return $sql =~ s/[#]/1 + int rand 5/gexr;
}

sub must
{
	my ($session, $sql) = @_;
	my $r = $session->run("$sql;");
	$r->{ok} or BAIL_OUT("$sql: $r->{err}");
	return $r->{out};
}

# Returns the SQLSTATE, or else the result, the rows that are not locked, and the table's content.
sub observe
{
	my ($side, $settings, $sql, $value) = @_;

	must($side->{actor}, "BEGIN; $settings; PREPARE p (int) AS $sql");
	my $r = $side->{actor}->run("EXECUTE p($value);\n\\echo :ROW_COUNT\n");
	my $seen = !$r->{ok} ? { error => $r->{sqlstate} } : {
		result => join("\n", sort split /\n/x, $r->{out}),
		free   => must($side->{observer}, join ';',
			map { "SELECT array_agg(id ORDER BY id) FROM (SELECT id FROM doc FOR $_ SKIP LOCKED) d" }
			  'UPDATE', 'KEY SHARE'),
		content => must($side->{actor}, 'RESET ROLE; TABLE doc ORDER BY id') };
	note $r->{err} if !$r->{ok};
	must($side->{actor}, 'ROLLBACK; DEALLOCATE p');
	return $seen;
}

sub run_seed
{
	my ($seed) = @_;

	srand $seed;
	for (1 .. 3)
	{
		my $role = pick(qw(everyone everyone direct guarded nested));
		my %values = (
			TimeZone        => pick(qw(UTC America/New_York Asia/Kolkata Pacific/Auckland)),
			DateStyle       => pick('ISO, MDY', 'SQL, DMY'),
			IntervalStyle   => pick(qw(postgres iso_8601)),
			plan_cache_mode => pick(qw(auto force_generic_plan)),
			'app.tenant'    => pick(0 .. 5),
			'app.level'     => pick(qw(any 4)),
			'app.state'     => pick(qw(busy done)),
			'app.day'       => '03/04/2024',
			role            => $role);
		my $settings = join '; ', map { "SET LOCAL $_ = '$values{$_}'" } sort keys %values;
		my $sql = statement($role);
		my $value = pick(0 .. 5);
		my ($got, $expected) = map { observe($_, $settings, $sql, $value) } @sides;

		is_deeply($got, $expected, "seed $seed: $sql") or diag "$settings; \$1 = $value";
	}
	return;
}

# Every third seed has a trigger.
my @all = $first .. $first + $seeds - 1;
run_seed($_) for grep { $_ % 3 != 0 } @all;
must($_->{actor}, 'CREATE TRIGGER stamp BEFORE UPDATE OR DELETE ON doc FOR EACH ROW EXECUTE FUNCTION stamp()')
  for @sides;
run_seed($_) for grep { $_ % 3 == 0 } @all;

# ---- cached plans that choose their shard at each execution ----

$_->sql(1, <<'SQL') for $plain, $rig->query;
BEGIN;
CREATE TABLE kind (kind int PRIMARY KEY, label text);
CREATE TABLE head (k int PRIMARY KEY, gone int, v int, at timestamptz);
CREATE TABLE "Line's" (k int, n int, kind int, PRIMARY KEY (k, n));
CREATE TABLE word (w varchar(9) PRIMARY KEY, v int);
INSERT INTO kind VALUES (0, 'even'), (1, 'odd');
INSERT INTO head SELECT i, 0, i, '2024-03-01 02:00Z' FROM generate_series(1, 12) i;
INSERT INTO "Line's" SELECT i, n, n % 2 FROM generate_series(2, 13) i, generate_series(1, 3) n;
INSERT INTO word SELECT i, i FROM generate_series(1, 12) i;
GRANT ALL ON kind, head, "Line's", word TO PUBLIC;
CREATE POLICY odd ON head USING (k % 2 = 1);
COMMIT
SQL
$rig->query->sql(1, "BEGIN; SELECT mgrepl.$_; COMMIT") for q{reference_table('kind')}, q{shard_table('head', 'k', 4)},
  q{shard_table('"Line''s"', 'k', 4)}, q{shard_table('word', 'w', 3)};
$_->sql(1, q{CREATE VIEW big AS SELECT k, v FROM head WHERE v > 2; GRANT ALL ON big TO PUBLIC;
	CREATE FUNCTION total(key int) RETURNS bigint LANGUAGE sql AS 'SELECT sum(n) FROM "Line''s" WHERE k = key';
	CREATE FUNCTION bump(key int, OUT result int) LANGUAGE plpgsql
		AS 'BEGIN UPDATE head SET v = v + 1 WHERE k = key RETURNING v INTO result; END'}) for $plain, $rig->query;

# The parameter's type, and the statement
my @routed = map { [ split /:\s/x ] } split /\n/x, <<'SQL';
int: SELECT v, at::date, ' public.head mgrepl_shard' FROM head WHERE k = $1
bigint: SELECT count(*), max(v) FROM head WHERE $1 = k
bigint: SELECT v FROM head h (key) WHERE key = $1::int + 1 FOR UPDATE
varchar: SELECT v FROM word WHERE w = $1
int: SELECT kind, sum(v) FROM head JOIN "Line's" USING (k) WHERE k = $1 GROUP BY 1
int: SELECT a.n, b.n, v FROM "Line's" a JOIN "Line's" b USING (k, kind) LEFT JOIN head USING (k) WHERE a.k = $1
int: SELECT v FROM big WHERE k = $1
int: UPDATE head SET v = v + $1 WHERE k = $1 RETURNING k, v, at, $1
int: UPDATE big SET v = v + 1 WHERE k = $1 RETURNING v
int: UPDATE head SET v = v + n FROM "Line's" l WHERE l.k = head.k AND n = 2 AND l.k = $1
int: DELETE FROM "Line's" WHERE k = $1 AND n > 1 RETURNING n
SQL

# The key does not restrict all rows of these, or is in a function, or they need custom plans.
my @others = map { [ int => $_ ] } split /\n/x, <<'SQL';
SELECT label, sum(v) FROM head JOIN "Line's" USING (k) JOIN kind USING (kind) WHERE k = $1 GROUP BY 1
SELECT h.k, n FROM head h LEFT JOIN (SELECT * FROM "Line's" WHERE k = $1) l USING (k)
SELECT k FROM head WHERE k = $1 OR v = 3
SELECT h.k, l.k FROM head h JOIN "Line's" l ON l.n = h.v WHERE h.k = $1
SELECT total(i), bump(i) FROM generate_series($1, $1 + 3) i
SQL
my @cached = (@routed, @others);
my $actor  = $sides[0]{actor};

sub execute_cached
{
	my ($side, $number, $key) = @_;
	my $r = $side->{actor}->run("BEGIN; EXECUTE c$number($key);\n\\echo :ROW_COUNT\n");
	my $seen = !$r->{ok} ? "error $r->{sqlstate}" : join "\n", sort(split /\n/x, $r->{out}),
	  must($side->{actor}, q{RESET ROLE; SELECT sum(k * v), (SELECT sum(k * n) FROM "Line's") FROM head});
	must($side->{actor}, 'ROLLBACK');
	return $seen;
}

# Runs each statement with the keys, which by default are two random ones.
sub compare_cached
{
	my ($when, @keys) = @_;
	my @calls = map { my $number = $_; map { [ $number, $_ ] } @keys ? @keys : (1 + int rand 13, 1 + int rand 13) } 0 .. $#cached;
	my ($got, $expected) = map { my $side = $_; +{ map { ("$cached[ $_->[0] ][1] for $_->[1]" => execute_cached($side, @$_)) } @calls } } @sides;

	return is_deeply($got, $expected, "cached plans $when");
}

sub shard_of_key
{
	my ($key) = @_;
	return split /[|]/x, $rig->query->sql(1, "SELECT shard, group_name FROM mgrepl.shards
		WHERE table_name = 'head'::regclass AND shard = mgrepl.shard_of($key, 4)");
}

sub move_key
{
	my ($key) = @_;
	my ($shard, $group) = shard_of_key($key);
	return $rig->query->sql(1, "CALL mgrepl.move_shard('head', $shard, '" . ($group eq 'a' ? 'b' : 'a') . q{')});
}

sub on_both
{
	my ($who, $sql) = @_;
	must($_->{$who}, $sql) for @sides;
	return;
}

srand $first;
on_both(actor => "PREPARE c$_ ($cached[$_][0]) AS $cached[$_][1]") for 0 .. $#cached;
compare_cached('for the first executions', 1 .. 7, 'NULL');
for my $number (0 .. $#routed)
{
	like(must($actor, "SELECT generic_plans FROM pg_prepared_statements WHERE name = 'c$number';
		EXPLAIN (VERBOSE) EXECUTE c$number(1)"), qr/\A3\n.*Remote\ SQL:.*\ mgrepl_(?:shard|target)/sx,
		"is not planned again: $routed[$number][1]");
}

# Runs a statement often enough for PostgreSQL to consider a generic plan.  Returns the last result.
sub repeat
{
	my ($sql) = @_;
	my $r = $actor->run("$sql;\n" x 7);
	return $r->{ok} ? (split /\n/x, $r->{out})[-1] : $r->{err};
}

must($actor, <<'SQL');
PREPARE optional (int, text) AS SELECT k FROM head WHERE k = $1 AND ($2 = '' OR v = $2::int);
PREPARE divide (int, int) AS UPDATE head SET v = CASE WHEN $2 <> 0 THEN v + 1 / $2 ELSE v END WHERE k = $1 RETURNING k;
CREATE TYPE mood AS ENUM ('calm');
ALTER TABLE word ADD mood mood DEFAULT 'calm';
PREPARE typed (text) AS SELECT count(*) FROM word WHERE w = $1 AND mood = 'calm';
CREATE FUNCTION labels(key int) RETURNS text LANGUAGE plpgsql
	AS 'BEGIN RETURN max(label) FROM "Line''s" JOIN kind USING (kind) WHERE k = key; END';
CREATE FUNCTION note_labels() RETURNS trigger LANGUAGE plpgsql
	AS $$ BEGIN PERFORM set_config('app.seen', concat(current_setting('app.seen'), labels(2), ' '), true); RETURN NULL; END $$;
CREATE TRIGGER note_labels AFTER UPDATE ON kind FOR EACH ROW EXECUTE FUNCTION note_labels()
SQL
is(repeat(q{EXECUTE optional(1, '')}), 1, 'a parameter protects the other side of OR');
is(repeat('EXECUTE divide(1, 0)'),     1, 'a parameter protects a branch of CASE');

repeat('SELECT labels(2)');
is( must($actor, q{BEGIN; SET LOCAL app.seen = ''; UPDATE kind SET label = 'new'; SELECT current_setting('app.seen') || '.'; ROLLBACK}),
	'new new .', 'in a trigger, a function that has run before sees all changes of a reference table');

for my $case ([ 'a constant key', 'k = 2' ], [ 'all keys', 'true' ])
{
	must($actor, qq{CREATE OR REPLACE FUNCTION labels(key int) RETURNS text LANGUAGE plpgsql
		AS \$\$ BEGIN RETURN max(label) FROM "Line's" JOIN kind USING (kind) WHERE $case->[1]; END \$\$});
	repeat('SELECT labels(2)');
	is( must($actor, q{BEGIN; SET LOCAL app.seen = ''; UPDATE kind SET label = 'new'; SELECT current_setting('app.seen') || '.'; ROLLBACK}),
		'new new .', "... also with $case->[0]");
}

repeat(q{EXECUTE typed('1')});
must($sides[0]{observer}, 'ALTER TYPE mood RENAME TO temper');
is(repeat(q{EXECUTE typed('1')}), 1, 'a cached plan follows the renaming of a type');

# A shard that has moved lacks the dropped column, so the shards' column numbers then differ.
on_both(actor    => 'SET plan_cache_mode = force_generic_plan; SET ROLE direct');
on_both(observer => 'ALTER TABLE head DROP gone');
compare_cached('after a column was dropped');
my ($late_key) = grep { (shard_of_key($_))[0] != 0 } 1 .. 12;
move_key($late_key);
compare_cached('after a move', $late_key, 1 + int rand 13);
for my $change (
	[ actor    => q{SET TimeZone = 'America/New_York'} ],
	[ observer => 'REVOKE ALL ON head FROM PUBLIC' ],
	[ observer => 'GRANT ALL ON head TO PUBLIC; ALTER TABLE head ENABLE ROW LEVEL SECURITY' ],
	[ actor    => 'SET ROLE everyone' ],
	[ actor    => 'SET ROLE direct' ],
	[ observer => 'ALTER TABLE head DISABLE ROW LEVEL SECURITY' ],
	[ observer => q{CREATE FUNCTION twice() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new.v = 2 * new.v; RETURN new; END';
		CREATE TRIGGER twice BEFORE UPDATE ON head FOR EACH ROW EXECUTE FUNCTION twice()} ],
	[ observer => 'DROP TRIGGER twice ON head; ALTER TABLE word RENAME TO old_word; CREATE TABLE word AS
		SELECT w, -v AS v FROM old_word; GRANT ALL ON word TO PUBLIC' ])
{
	on_both(@$change);
	compare_cached('after ' . $change->[1] =~ s/\s+/ /gxr);
}
$rig->query->sql(1, "SELECT mgrepl.alter_group('$_', '" . $rig->conninfo($_) . " connect_timeout=9')") for $rig->names;
compare_cached('after their connections were replaced');

# The plan itself names only the first shard.
must($actor, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
move_key($late_key);
like($actor->run("EXECUTE c0($late_key);")->{err}, qr/could\ not\ serialize\ access\ to\ table/x,
	'a cached plan refuses a snapshot that is older than the move of its shard');
must($actor, 'ROLLBACK');

$_->quit for map { values %$_ } @sides;
done_testing();
