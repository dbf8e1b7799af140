# DDL carries a custom setting that no library defines only if it reads that setting.

use strict;
use warnings;

use File::Find qw(find);
use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1, setup => q{
CREATE TABLE t (id int PRIMARY KEY);
INSERT INTO t VALUES (1);
CREATE FUNCTION tagged(int) RETURNS text IMMUTABLE LANGUAGE plpgsql
	AS $$ BEGIN RETURN concat(current_setting('App.Tag', true), $1); END $$;
CREATE FUNCTION shown() RETURNS text STABLE LANGUAGE plpgsql
	AS 'DECLARE tag text; BEGIN SELECT volatile_shown() INTO tag; RETURN tag; END';
CREATE FUNCTION volatile_shown() RETURNS text LANGUAGE plpgsql
	AS 'DECLARE tag text; BEGIN SHOW app.tag INTO tag; RETURN tag; END';
CREATE FUNCTION notifies() RETURNS text STABLE LANGUAGE sql AS $$
	SELECT count(pg_notify('c', i || repeat('x', 7000))) FROM generate_series(1, 30) i;
	SELECT current_setting('app.tag') $$;
CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql
	AS $$ BEGIN PERFORM current_setting('app.key', true); END $$});
my $secret = 'a-session-secret';

sub run
{
	my ($sql) = @_;

	$c->sql(1, "SET app.key = '$secret'; SET app.tag = 'blue'; $sql");
	$c->settle;
	return;
}

# ---- statements that read one setting ----

my $n = 0;
for my $default (q{current_setting('app.tag')}, 'shown()', 'notifies()')
{
	$n++;
	run("SET mgrepl.capture_mem = '64kB'; ALTER TABLE t ADD c$n text DEFAULT $default");
	is($c->sql(2, "SELECT c$n FROM t"), 'blue', "a default of $default");
}

for my $how ('', 'CONCURRENTLY')
{
	run("CREATE UNIQUE INDEX $how by_tag ON t (tagged(id))");
	is($c->sql(2, q{SET enable_seqscan = off; SELECT id FROM t WHERE tagged(id) = 'blue1'}), 1,
		"CREATE INDEX $how builds the same entries");
	run('DROP INDEX by_tag');
}

# ---- statements that read none, or only on their origin ----

run(q{BEGIN; SELECT length(current_setting('app.key')); CREATE TABLE plain (id int); COMMIT});
run(q{CREATE TABLE copied AS SELECT md5(current_setting('app.key'))});
run(q{CREATE VIEW keyed AS SELECT current_setting('app.key')});
run('CREATE INDEX CONCURRENTLY ON t (id)');
run(q{CREATE EVENT TRIGGER before_ddl ON ddl_command_start EXECUTE FUNCTION audit();
	CREATE EVENT TRIGGER after_ddl ON ddl_command_end EXECUTE FUNCTION audit();
	COMMENT ON TABLE t IS 'audited'});

# Returns the number of the nodes' files that contain the text.
sub files_with
{
	my ($text) = @_;
	my $found = 0;

	find(sub { $found++ if -f && index(eval { slurp_file($_) } // '', $text) >= 0 },
		map { $c->node($_)->data_dir } $c->all);
	return $found;
}

cmp_ok(files_with("COMMENT ON TABLE t IS 'audited'"), '>=', 2, 'the nodes store the statements');
is(files_with($secret), 0, '... but not the unread setting');
$c->same_content('in the end');

done_testing();
