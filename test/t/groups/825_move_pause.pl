# A move lets other tenants work while a report or a silent member stops it, and resumes its copy.

use strict;
use warnings;

use MgCluster;
use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => 2, calm => 1);
my $q   = $rig->query;
my ($source, $target) = $rig->groups;

$q->sql(1, q{
	CREATE TABLE account (id int PRIMARY KEY, n int);
	CREATE TABLE entry (account int REFERENCES account, id int, note text, PRIMARY KEY (account, id));
	SELECT mgrepl.shard_table('account', 'id', shards => 3);
	INSERT INTO account SELECT generate_series(1, 30), 0;
	INSERT INTO entry SELECT id, g, repeat('"\\', 2500) FROM account, generate_series(1, 200) g});

# The back-off would grow to 5 s with the obstacles below.  Test 826 keeps the real one.
$q->sql(1, 'CREATE OR REPLACE FUNCTION mgrepl.move_back_off(retries integer) RETURNS integer RETURN 1');

# Shard 0 moves from group a to group b.  Shard 2 stays in group a.
my ($moved, $other) = map { $q->sql(1, "SELECT min(id) FROM account WHERE mgrepl.shard_of(id, 3) = $_") } 0, 2;
my $rows    = 201 * $q->sql(1, 'SELECT count(*) FROM account WHERE mgrepl.shard_of(id, 3) = 0');
my $content = 'SELECT count(*), sum(hashtext(e::text)) FROM entry e';
my $home    = 'SELECT DISTINCT group_name FROM mgrepl.shards WHERE shard = 0';
my $mover   = $q->session(1);

# While table "stalls" has the name of one of these triggers, the target does not answer.  Each DDL
# statement reaches "ddl", and its PREPARE TRANSACTION reaches "prepare".  With the name "refuse",
# the statement fails instead.
$target->sql(1, q{
	CREATE TABLE stalls (name text PRIMARY KEY);
	CREATE TABLE statements (id uuid PRIMARY KEY DEFAULT gen_random_uuid());
	GRANT ALL ON stalls, statements TO PUBLIC;
	CREATE FUNCTION stall(text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
		WHILE EXISTS (SELECT FROM public.stalls WHERE name = $1) LOOP PERFORM pg_sleep(0.05); END LOOP;
	END $$;
	CREATE FUNCTION stall_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		PERFORM public.stall(TG_NAME); RETURN NULL;
	END $$;
	CREATE FUNCTION stall_ddl() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
		IF current_user = 'shards' THEN
			IF 'refuse' IN (TABLE public.stalls) THEN RAISE lock_not_available; END IF;
			PERFORM public.stall('ddl'); INSERT INTO public.statements DEFAULT VALUES;
		END IF;
	END $$;
	CREATE CONSTRAINT TRIGGER prepare AFTER INSERT ON statements INITIALLY DEFERRED
		FOR EACH ROW EXECUTE FUNCTION stall_row();
	CREATE EVENT TRIGGER ddl ON ddl_command_start WHEN TAG IN ('DROP TRIGGER') EXECUTE FUNCTION stall_ddl()});

sub stall_at
{
	my (@names) = @_;
	return $target->sql(1, join ';', 'BEGIN; DELETE FROM stalls', (map { "INSERT INTO stalls VALUES ('$_')" } @names), 'COMMIT');
}

sub wait_stalled
{
	my ($query) = @_;
	return $target->wait_sql(1, "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query ~ '$query'");
}

sub step_until
{
	my ($condition) = @_;
	return MgCluster::wait_for($condition, sub {
		$mover->run('SELECT mgrepl.move_step(id, false) FROM mgrepl_groups.moves')->{ok} or BAIL_OUT('a step has failed');
		$q->sql(1, "SELECT $condition FROM mgrepl.moves") eq 't';
	});
}

sub continue_move
{
	my $id = $q->sql(1, 'SELECT id FROM mgrepl_groups.moves');
	return $mover->start("CALL mgrepl.move_run_steps(\$\$SELECT mgrepl.convert_continue('$id')\$\$)");
}

sub tenant_works
{
	my ($obstacle, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$q->wait_sql(1, "SELECT obstacle ~ '$obstacle' FROM mgrepl.moves");
	return is($q->sql(1, "UPDATE account SET n = n + 1 WHERE id = $other; $home"), 'a', $name);
}

# ---- a move that release 1.6 has begun to copy has no position ----

$q->sql(1, q{SELECT mgrepl.move_begin('account', 0, 'b')});
step_until('rows_copied > 0');
$q->sql(1, 'DROP TABLE mgrepl_groups.move_progress');
is($q->sql(1, 'SELECT phase, rows_total FROM mgrepl.moves'), 'copy|', 'a move without a position is shown');
continue_move();
is($mover->finish->{err} . $q->sql(1, "TABLE mgrepl.moves; $home"), 'a', '... and undone');

# ---- the source fails during the copy ----

$q->sql(1, q{SELECT mgrepl.move_begin('account', 0, 'b')});
step_until('rows_copied > 0');
is($q->sql(1, 'SELECT rows_copied < rows_total, rows_total FROM mgrepl.moves'), "t|$rows", 'progress is shown');
my $first_rows = $target->sql(1, 'SELECT DISTINCT xmin::text FROM mgrepl_s0_public.entry');
$target->sql(1, 'CREATE TRIGGER copy AFTER INSERT ON mgrepl_s0_public.entry EXECUTE FUNCTION stall_row()');
stall_at('copy');
continue_move();
wait_stalled('unnest');
$source->kill_node(1);
$source->start_node(1);
$source->wait_synced(1);
$q->sql(1, q{UPDATE entry SET note = 'new' WHERE id = 7; DELETE FROM entry WHERE id = 200});
my $expected = $q->sql(1, $content);

# ---- obstacles of the switch ----

my $report = $q->session(1);
$report->run("BEGIN; SELECT count(*) FROM entry WHERE account = $other");
stall_at();
tenant_works('could not lock table public.entry', 'tenants work beside a report on a query node');
is($target->sql(1, "SELECT count(*) > 0 FROM mgrepl_s0_public.entry WHERE xmin::text = '$first_rows'"),
	't', 'the copy has continued after the crash of the source');

my $in_group = $source->session(1);
$in_group->run('BEGIN; SELECT count(*) FROM mgrepl_s0_public.entry');
$report->quit;
tenant_works('could not lock a table in node group "a"', '... and beside a report in a group');

stall_at('refuse');
$in_group->quit;
tenant_works('could not lock a table in node group "b"', '... and if the last statement of the switch fails');
isnt($q->sql(1, 'SELECT phase FROM mgrepl.moves'), 'clean up', '... which does not count as a switch')
  or BAIL_OUT('the move cannot end');

stall_at('ddl');
tenant_works('"b", or exceeded mgrepl.max_move_pause', '... and while the target does not answer');

stall_at('prepare');
wait_stalled('PREPARE TRANSACTION');
$target->pause(1);
is($q->sql(1, "UPDATE account SET n = n + 1 WHERE id IN ($moved, $other); $home"),
	'a', '... and while it is frozen in PREPARE TRANSACTION');
$target->resume(1);
stall_at();

is($mover->finish->{err}, '', 'the move ends by itself');
$mover->quit;
$rig->wait_resolved;
is($q->sql(1, "$home; $content; SELECT sum(n) FROM account"), "b\n$expected\n6", '... with all rows and changes');
is($q->sql(1, 'TABLE mgrepl_groups.move_progress'), '', '... and leaves no record');

# ---- the copy resumes within a tenant that is larger than a writeset ----

# Without a primary key, a deletion sends the whole row.
$q->sql(1, q{
	CREATE TABLE event (account int REFERENCES account, note text);
	SELECT mgrepl.shard_table('event', 'account', colocate_with => 'account')});
$q->sql(1, "INSERT INTO event SELECT $moved, g || repeat('x', 1000) FROM generate_series(1, 6000) g");
$source->sql(1, q{ALTER SYSTEM SET mgrepl.max_ws_size = '3MB'});
$source->sql(1, 'SELECT pg_reload_conf()');
$source->wait_sql(1, 'SHOW mgrepl.max_ws_size', '3MB');
$target->sql(1, 'DROP EVENT TRIGGER ddl');
$mover = $q->session(1);
$q->sql(1, q{SELECT mgrepl.move_begin('account', 0, 'a')});
step_until('rows_copied > 0');
step_until('rows_copied > 0') while $source->sql(1, 'SELECT count(*) FROM mgrepl_s0_public.event') < 4000;

# The worker has its own connection, and therefore no cursor.
continue_move();
is($mover->finish->{err}, '', 'a copy resumes within a large tenant');
is($q->sql(1, "$home; $content; SELECT count(*), count(DISTINCT note) FROM event"),
	"a\n$expected\n6000|6000", '... and has each row once');
$mover->quit;

done_testing();
