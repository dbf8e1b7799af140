# DDL carries a custom setting that no library defines only if it reads that setting.

use strict;
use warnings;

use File::Find qw(find);
use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file run_command slurp_file system_or_bail);
use Test::More;

my $tmp = PostgreSQL::Test::Utils::tempdir();
append_to_file("$tmp/tag.c", <<'C');
#include "postgres.h"
#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
PG_MODULE_MAGIC;
PG_FUNCTION_INFO_V1(tagged_in_c);
Datum
tagged_in_c(PG_FUNCTION_ARGS)
{
	const char *tag = GetConfigOption("app.tag", true, false);

	PG_RETURN_TEXT_P(cstring_to_text(psprintf("%s%d", tag ? tag : "", PG_GETARG_INT32(0))));
}
C
my @includes = map { '-I' . (run_command([ 'pg_config', "--$_" ]))[0] }
  qw(includedir-server includedir);
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC), @includes, '-o', "$tmp/tag.so", "$tmp/tag.c");

my $c = MgCluster->new(nodes => 2, calm => 1, setup => q{
CREATE TABLE t (id int PRIMARY KEY);
INSERT INTO t VALUES (1);
CREATE FUNCTION tagged(int) RETURNS text IMMUTABLE LANGUAGE plpgsql
	AS $$ BEGIN RETURN concat(current_setting('App.Tag', true), $1); END $$;
CREATE FUNCTION tag() RETURNS text IMMUTABLE LANGUAGE plpgsql
	AS $$ BEGIN RETURN current_setting('app.tag', true); END $$;
CREATE FUNCTION folded(int) RETURNS text IMMUTABLE LANGUAGE plpgsql
	AS 'BEGIN RETURN concat(public.tag(), $1); END';
CREATE FUNCTION tags() RETURNS SETOF text STABLE LANGUAGE plpgsql
	AS $$ BEGIN RETURN QUERY SELECT current_setting('app.tag', true); END $$;
CREATE FUNCTION of_worker(int) RETURNS text IMMUTABLE LANGUAGE sql
	AS 'SELECT concat(min(s), $1) FROM public.tags() s';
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

# ---- reads by C code, by an earlier plan and by a parallel worker ----

$c->sql(1, "CREATE FUNCTION tagged_in_c(int) RETURNS text IMMUTABLE LANGUAGE c AS '$tmp/tag'");
my $forces_worker = $c->major < 16 ? 'force_parallel_mode' : 'debug_parallel_query';
for my $case ([ 'tagged_in_c(id)', '' ], [ 'folded(id)', 'SELECT folded(1)' ],
	[ 'of_worker(id)', "SET $forces_worker = on" ])
{
	my ($key, $before) = @$case;

	run("$before; CREATE INDEX CONCURRENTLY by_tag ON t ($key)");
	is($c->sql(2, "SET enable_seqscan = off; SELECT id FROM t WHERE $key = 'blue1'"), 1,
		"an index on $key gets the same entries");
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
