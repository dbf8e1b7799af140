# Node groups run an owner's code only as the owner, and in the groups as their unprivileged role.
# This continues test 703 with the functions that convert and move tables.

use strict;
use warnings;

use List::Util qw(uniq);
use MgGroups;
use MgRecorder;
use Test::More;

# The test's own queries must not use the search_path that the team sets for its database.
local $ENV{PGOPTIONS} = '-c search_path=public';

my $rig = MgGroups->new(groups => 2, query_nodes => 2, add => 0, calm => 1,
	conf => "log_error_verbosity = terse\n",
	query => { conf => "listen_addresses = '127.0.0.1'\n",
		setup => 'CREATE ROLE team LOGIN; ALTER DATABASE postgres OWNER TO team' });
my $q = $rig->query;

sub as_team
{
	my ($sql) = @_;
	return $q->sql(1, "\\connect - team\n$sql");
}

sub as_superuser
{
	my ($sql) = @_;
	return $q->sql(1, "SET search_path = team, public, pg_catalog; $sql");
}

sub only_owner
{
	my ($title) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	$q->settle;
	my @found = (
		(map { MgRecorder::violations($q->node($_)->logfile) } $q->all),
		map { MgRecorder::violations($_->node(1)->logfile, $MgGroups::role) } $rig->groups);
	return is(join(', ', uniq sort @found), '', "$title: only the owner's privileges");
}

# "account" has constants that call a domain's check when they are parsed.  "entry" has none.
my $objects = MgRecorder::expand(<<'SQL');
CREATE DOMAIN team.amount AS int CHECK (<domain: VALUE> >= 0);
CREATE DOMAIN team.element AS int CHECK (<constant: VALUE> >= 0);
CREATE TABLE team.country (id int PRIMARY KEY CHECK (<check of a reference table: id> > 0));
CREATE INDEX ON team.country (id) WHERE <index of a reference table: id> > 0;
CREATE TABLE team.account (id int PRIMARY KEY, v int DEFAULT <default: 1>,
	CHECK (v <= cardinality('{1}'::team.element[]) * 100));
CREATE POLICY rows ON team.account USING (<policy: v> >= cardinality('{1}'::team.element[]));
CREATE TRIGGER a BEFORE INSERT ON team.account FOR EACH ROW
	WHEN (cardinality('{1}'::team.element[]) = 1) EXECUTE FUNCTION team.fire('trigger');
CREATE TABLE team.entry (account int REFERENCES team.account, country int REFERENCES team.country,
	v team.amount CHECK (<check: v> >= 0),
	twice int GENERATED ALWAYS AS (<generated column: v>) STORED);
CREATE INDEX ON team.entry (<index expression: account>) WHERE <index predicate: v> > 0;
CREATE VIEW team.shown AS SELECT <view: v> AS v, '{1}'::team.element[] FROM team.entry;
CREATE FUNCTION team.text_of(team.amount[]) RETURNS text RETURN team.f('cast', 1);
CREATE CAST (team.amount[] AS text) WITH FUNCTION team.text_of AS IMPLICIT;
INSERT INTO team.country VALUES (1), (2);
INSERT INTO team.account SELECT generate_series(1, 8);
INSERT INTO team.entry SELECT id, 1, id FROM team.account;
ALTER TABLE team.account ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
SELECT v, ARRAY[v::team.amount]::text FROM team.shown, (SELECT FROM team.account) a;
SQL
as_team($MgRecorder::functions . $objects . $MgRecorder::shadows);
my %fired = map { $_ => 1 } MgRecorder::take($q->node(1)->logfile);
is(join(', ', grep { !$fired{"$_ as team"} } MgRecorder::places($objects)), '', 'each place fires');

# ---- schemas that the team has created before mgrepl could ----

as_team(<<'SQL');
CREATE SCHEMA mgrepl_groups
	CREATE TABLE map_lock ()
	CREATE VIEW moves AS SELECT WHERE team.f('false list of moves', 1) = 0;
CREATE SCHEMA mgrepl_tokens;
CREATE FUNCTION mgrepl_tokens.refuse() RETURNS trigger LANGUAGE plpgsql
	AS $$ BEGIN PERFORM team.f('false trigger', 0); RETURN NULL; END $$;
SQL
$q->refuses(1, q{SELECT mgrepl.reference_table('team.country')}, '55000', qr/has no node groups/,
	'a schema of that name is not taken for the shard map');
only_owner('that');
as_team('DROP SCHEMA mgrepl_groups CASCADE');
$q->refuses(1, "SELECT mgrepl.add_group('a', '" . $rig->conninfo('a') . "')", '42501',
	qr/mgrepl_tokens is not owned by a superuser/, 'nor is one taken for the commit tokens');
as_team('DROP SCHEMA mgrepl_tokens CASCADE');

# ---- the administrator's functions ----

my ($to_a, $to_b) = map { $rig->conninfo($_) } qw(a b);
my $content = 'SELECT count(*), sum(twice) FROM team.entry JOIN team.account ON id = account';

for my $sql (
	"SELECT mgrepl.add_group('a', '$to_a')",
	"SELECT mgrepl.reference_table('team.country')",
	"BEGIN; SELECT mgrepl.shard_table('team.account', 'id', 2); COMMIT",
	"SELECT mgrepl.unshard_table('team.account', cascade => true)",
	"SELECT mgrepl.shard_table('team.account', 'id', 2)",
	"SELECT mgrepl.add_group('b', '$to_b')",
	"SELECT mgrepl.alter_group('b', '$to_b')",
	"SELECT mgrepl.attach_group('b')",
	"CALL mgrepl.move_shard('team.account', 0, 'b')",
	"CALL mgrepl.rebalance(drain => 'a')",
	"SELECT mgrepl.drop_group('a')",
	'ANALYZE team.entry',
	'SELECT FROM mgrepl.database_hash(); TABLE mgrepl.shard_sizes; TABLE mgrepl.in_doubt')
{
	as_superuser($sql);
	only_owner($sql =~ s/, 'host.*/)/r);
}
is(as_team($content), '8|36', 'all rows were kept');

# ---- the team's own statements, parts of which mgrepl runs as a superuser ----

as_team(MgRecorder::expand(<<'SQL'));
INSERT INTO team.country VALUES (3);
UPDATE team.country SET id = 4 WHERE id = 3;
ALTER TABLE team.entry ADD extra int DEFAULT <new column: 1> CHECK (<new check: extra> > 0);
ALTER TABLE team.entry ALTER extra TYPE int USING <new type: extra>;
CREATE INDEX CONCURRENTLY ON team.entry (<concurrent index: extra>);
CREATE TABLE team.note (account int REFERENCES team.account, e team.element[] DEFAULT '{1}'
	CHECK (e <> '{2}' AND <check of a new table: account> > 0));
BEGIN; SET CONSTRAINTS ALL DEFERRED; INSERT INTO team.note VALUES (1); COMMIT;
TRUNCATE team.note;
DROP TABLE team.note;
SQL
only_owner('forwarding rows and DDL');

is(MgCluster::tool('', 'check', '-h', '127.0.0.1', '-p', $q->node(1)->port)->{exit}, 0, 'check');
only_owner('mgreplctl check, and the background jobs');

done_testing();
