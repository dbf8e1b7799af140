# DDL waits for another node's writer of a table that the statement does not name.  Its reservation
# must not stop that writer's COMMIT meanwhile, because on one server both commit.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must);
use Test::More;

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\n",
	setup => 'CREATE ROLE team');
my ($admin, $ddl, $writer) = map { $c->session($_) } 1, 1, 2;
must($admin, "GRANT CREATE ON DATABASE $c->{database} TO team");

# If the two should wait for each other, the writer finds the deadlock first.
must($writer, q{SET deadlock_timeout = '10ms'});
must($ddl,    q{SET deadlock_timeout = '1h'; SET client_min_messages = warning});

my $tables = <<'SQL';
CREATE TABLE target (id int PRIMARY KEY, v int) PARTITION BY LIST (id);
CREATE TABLE target1 PARTITION OF target FOR VALUES IN (1);
CREATE TABLE target2 PARTITION OF target FOR VALUES IN (2);
INSERT INTO target VALUES (1, 0), (2, 0);
GRANT REFERENCES, SELECT ON target TO team;
SET LOCAL ROLE team;
CREATE TABLE source (k int, target int REFERENCES target) PARTITION BY LIST (k);
CREATE TABLE source1 PARTITION OF source FOR VALUES IN (1);
CREATE TABLE loose (k int, target int);
CREATE TYPE pair AS (k int, target int);
CREATE TABLE typed OF pair (FOREIGN KEY (target) REFERENCES target);
CREATE DOMAIN number AS int;
CREATE TABLE numbered (target number REFERENCES target);
SQL
my $schemas = 0;

sub waiting_locks
{
	my ($session) = @_;
	return 'SELECT count(*) FROM mgrepl.locks WHERE NOT granted AND pid = ' . $session->pid;
}

# Starts $sql as $role while node 2 has changed a row in target1.  Returns true if it waits for
# that table.  A superuser runs $setup first.
sub start_behind_writer
{
	my ($role, $sql, $setup) = @_;
	my $schema = 's' . ++$schemas;
	my $waits  = waiting_locks($ddl) . " AND relation = '$schema.target1'::regclass";

	must($_, "SET search_path = $schema") for $admin, $ddl, $writer;
	must($admin, "BEGIN; CREATE SCHEMA $schema; GRANT ALL ON SCHEMA $schema TO team; $tables COMMIT");
	must($admin, $setup) if $setup;
	must($ddl,   "SET ROLE $role");

	# A session locks the parent until it has cached the partition's bound.
	must($writer, $_) for 'UPDATE target1 SET v = 1', 'BEGIN; UPDATE target1 SET v = 2';
	$ddl->start($sql =~ s/SCHEMA_NAME/$schema/r);
	MgCluster::wait_for("$sql to wait or end", sub { $ddl->finished || must($admin, $waits) });
	return !$ddl->finished;
}

sub both_commit
{
	my ($role, $sql, $setup) = @_;
	my $waited = start_behind_writer($role, $sql, $setup);
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	is($writer->run('COMMIT')->{err} . $ddl->finish->{err}, '', "role $role: $sql");
	return ok($waited, '... has waited for the writer');
}

for my $role (qw(NONE team))
{
	for my $sql (
		'ALTER TABLE source DETACH PARTITION source1',
		'ALTER TABLE source ATTACH PARTITION loose FOR VALUES IN (2)',
		'CREATE TABLE source2 PARTITION OF source FOR VALUES IN (2)',
		'ALTER TABLE loose ADD FOREIGN KEY (target) REFERENCES target',
		'DROP TABLE source')
	{
		both_commit($role, $sql);
		both_commit($role, "BEGIN; CREATE TABLE earlier (); $sql; COMMIT");
	}
	both_commit($role, 'ALTER TABLE source DETACH PARTITION source1 CONCURRENTLY');
}
both_commit('NONE', 'DROP SCHEMA SCHEMA_NAME CASCADE');
both_commit('NONE', 'ALTER TABLE target DROP CONSTRAINT target_pkey CASCADE');
both_commit('team', 'DROP TYPE pair CASCADE');
both_commit('team', 'DROP DOMAIN number CASCADE');
both_commit('team', 'ALTER TYPE pair DROP ATTRIBUTE target CASCADE');
both_commit('team', 'ALTER TYPE pair ALTER ATTRIBUTE target TYPE bigint CASCADE');
both_commit('team', 'ALTER TABLE source DROP target');

# The locks of a schema's elements are not foreseen, so this statement has to start again.
both_commit('team', 'CREATE SCHEMA more CREATE TABLE t (a int REFERENCES target)');

# It keeps PostgreSQL's order of locks, so a writer that comes through the parent waits there.
{
	my $late  = $c->session(2);
	my $waits = waiting_locks($late);

	ok(start_behind_writer('team', 'CREATE SCHEMA ordered CREATE TABLE t (a int REFERENCES target)'),
		'a statement that has started again waits for a partition');
	$late->start("BEGIN; UPDATE s$schemas.target SET v = 3 WHERE id = 1; COMMIT");
	$c->wait_sql(2, $waits, 1);
	is(join('', map { $_->{err} } $writer->run('COMMIT'), $ddl->finish, $late->finish),
		'', '... and does not deadlock with a later writer of the parent');
}

# DETACH PARTITION needs the ownership of the parent, and not that of the partition.
my $detach = 'ALTER TABLE source DETACH PARTITION source1';
both_commit('team', "BEGIN; CREATE TABLE earlier (); $detach; COMMIT",
	'ALTER TABLE source1 OWNER TO CURRENT_USER');
for ([ $detach, '42501' ], [ 'ALTER TABLE own DETACH PARTITION source1', '42P01' ])
{
	my ($sql, $sqlstate) = @$_;
	my $setup = 'ALTER TABLE source OWNER TO CURRENT_USER; REVOKE ALL ON target FROM team;
		CREATE TABLE own (k int) PARTITION BY LIST (k); ALTER TABLE own OWNER TO team';

	ok(!start_behind_writer('team', $sql, $setup), "a partition's owner does not lock target: $sql");
	must($writer, 'COMMIT');
	is($ddl->finish->{sqlstate}, $sqlstate, '... and is refused');
}

$c->same_content('the nodes are equal');
done_testing();
