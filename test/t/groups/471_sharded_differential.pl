# Runs generated statements on a sharded table and on one server, with time zones, policies and
# triggers.  Both must give the same values and errors, and lock the same rows.  SEEDS and FIRST
# choose the statements.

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
	return pick($x, "NOT ($x)", "$x AND $y", "($x OR $y)", "tenant = # AND $x");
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
	my ($side, $settings, $sql) = @_;

	must($side->{actor}, "BEGIN; $settings; PREPARE p (int) AS $sql");
	my $r = $side->{actor}->run("EXECUTE p(1);\n\\echo :ROW_COUNT\n");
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
		my ($got, $expected) = map { observe($_, $settings, $sql) } @sides;

		is_deeply($got, $expected, "seed $seed: $sql") or diag $settings;
	}
	return;
}

# Every third seed has a trigger.
my @all = $first .. $first + $seeds - 1;
run_seed($_) for grep { $_ % 3 != 0 } @all;
must($_->{actor}, 'CREATE TRIGGER stamp BEFORE UPDATE OR DELETE ON doc FOR EACH ROW EXECUTE FUNCTION stamp()')
  for @sides;
run_seed($_) for grep { $_ % 3 == 0 } @all;

$_->quit for map { values %$_ } @sides;
done_testing();
