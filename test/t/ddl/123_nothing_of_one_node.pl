# What a node has of its own (numbers and states of indexes, caches, notes about earlier statements)
# has no part in what a statement makes there.

use strict;
use warnings;

use MgCluster;
use MgUnlogged;
use Test::More;

my $c = MgUnlogged->new(nodes => 3);

sub is_everywhere
{
	my ($sql, $value, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$c->settle;
	is(join(' / ', map { $c->sql($_, $sql) } $c->all), join(' / ', ($value) x $c->size), $name);
	return;
}

# ---- a table whose rows came with an earlier statement is an ordinary one for the next ----
$c->sql(1, q{CREATE TABLE e (id int NOT NULL, x int); INSERT INTO e VALUES (1), (1);
	CREATE FUNCTION no_value() RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN NULL; END'});
is($c->try(1, 'CREATE UNIQUE INDEX CONCURRENTLY e_id ON e (id)')->{sqlstate}, '23505', 'a table has an invalid index');
$c->sql(1, 'DELETE FROM e');
$c->sql(1, 'BEGIN; ALTER TABLE e ADD y int DEFAULT no_value(); ALTER TABLE e ALTER x TYPE bigint; COMMIT');
is_everywhere(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'e_id'::regclass}, 't', 'the second ALTER TABLE of a transaction builds it on all nodes');

# ---- a statement that fails inside another one leaves that one nothing ----
$c->sql(1, q{CREATE TABLE model (id int PRIMARY KEY);
	CREATE FUNCTION tries_like() RETURNS int LANGUAGE plpgsql AS $$
	BEGIN
		CREATE TABLE never (LIKE model INCLUDING INDEXES, id int);
	EXCEPTION WHEN duplicate_column THEN
		RETURN 1;
	END $$});
is($c->try(1, 'CREATE TABLE around AS SELECT tries_like()')->{err}, '', 'no lock of the failed one is given back twice');

# The index of node 2 is made again behind the statement, and fails at a row.
$c->sql(1, 'CREATE TABLE shrinks (a numeric, b int); INSERT INTO shrinks VALUES (0.4, 1)');
$c->settle;
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX ON shrinks ((1 / a)); CREATE INDEX ON shrinks ((2 / a))');
$c->sql(1, 'ALTER TABLE shrinks ALTER a TYPE numeric(3, 0), ADD CHECK (b > 0)');
is_everywhere(q{SELECT count(*) FROM pg_index WHERE indrelid = 'shrinks'::regclass AND (indisvalid OR indisready)}, 0, 'nor does an index that cannot be built again');
is($c->sql(2, q{SELECT count(*) FROM pg_index WHERE indrelid = 'shrinks'::regclass}), 2, 'it waits for REINDEX: it might be an index of all nodes');
$c->sql(2, 'SET mgrepl.replicate = off; DROP INDEX shrinks_expr_idx, shrinks_expr_idx1');

# ---- TRUNCATE computes nothing of an index on other nodes ----
$c->sql(1, q{CREATE TABLE statuses (id int PRIMARY KEY, name text); INSERT INTO statuses VALUES (1, 'active');
	CREATE FUNCTION status_id(wanted text) RETURNS int LANGUAGE plpgsql IMMUTABLE AS
		'DECLARE r int; BEGIN SELECT id INTO STRICT r FROM public.statuses WHERE name = wanted; RETURN r; END';
	CREATE TABLE tasks (id int PRIMARY KEY, status int REFERENCES statuses, n int, note text);
	CREATE UNIQUE INDEX ON tasks (n) WHERE status = status_id('active'); INSERT INTO tasks VALUES (1, 1, 0), (2, 1, NULL), (3, 1, NULL)});
is($c->try(1, $_)->{ok} ? 'ok' : 'fails', 'fails', "invalid: $_")
  for 'CREATE INDEX CONCURRENTLY tasks_plain ON tasks ((1 / n))', 'CREATE UNIQUE INDEX CONCURRENTLY tasks_unique ON tasks (status)';
{
	my $session = $c->session(1);
	$session->run('INSERT INTO tasks VALUES (4, 1, 4)');
	$session->run($_) for 'BEGIN', 'TRUNCATE statuses, tasks', "INSERT INTO statuses VALUES (1, 'active')",
	  'INSERT INTO tasks SELECT 5, 1, 5, string_agg(md5(i::text), chr(32)) FROM generate_series(1, 500) i', 'COMMIT';
	is_everywhere('SELECT id, length(note) FROM tasks', '5|16499', 'a reload passes an index that looks a constant up in an emptied table');
	is_everywhere(q{SELECT string_agg(indexrelid::regclass::text, ' ') FROM pg_index WHERE indrelid = 'tasks'::regclass AND NOT indisvalid},
		'tasks_unique', 'the same indexes have become valid');
	$c->sql(1, 'DROP INDEX tasks_unique');
	$session->run('INSERT INTO tasks VALUES (6, 1, 6)');
	$session->run($_) for 'TRUNCATE statuses CASCADE', "INSERT INTO statuses VALUES (1, 'active')";
	is_everywhere('SELECT count(*) FROM tasks', 0, 'so does TRUNCATE alone');
	$session->quit;
}
$c->sql(1, 'DROP TABLE tasks');

# ---- of two fitting indexes a foreign key has the one that it has at the origin ----
$c->sql(1, q{CREATE TABLE two (a int NOT NULL); CREATE UNIQUE INDEX two_1 ON two (a); CREATE UNIQUE INDEX two_2 ON two (a); INSERT INTO two VALUES (1);
	CREATE TABLE refers (a int REFERENCES two (a)); INSERT INTO refers VALUES (1);
	CREATE TABLE parts (a int REFERENCES two (a)) PARTITION BY LIST (a); CREATE TABLE parts_1 PARTITION OF parts DEFAULT});
$c->settle;
$c->sql(2, 'SET mgrepl.maintenance = local; REINDEX INDEX CONCURRENTLY two_1');
my $indexes_of_keys = q{SELECT string_agg(line, ', ' ORDER BY line) FROM (
	SELECT conrelid::regclass || ' ' || conindid::regclass FROM pg_constraint WHERE contype = 'f'
	UNION ALL SELECT tgrelid::regclass || ' trigger ' || tgconstrindid::regclass FROM pg_trigger WHERE tgconstrindid <> 0
	UNION ALL SELECT 'needs ' || refobjid::regclass FROM pg_depend WHERE classid = 'pg_constraint'::regclass AND refobjid::regclass::text ~ '^two_') AS l (line)};
for my $step ([ 1, 'ALTER TABLE refers ALTER a TYPE bigint' ], [ 2, 'ALTER TABLE refers ALTER a TYPE int' ], [ 1, 'ALTER TABLE two ALTER a TYPE bigint' ],
	[ 2, 'ALTER TABLE two ALTER a TYPE int USING a + 0 * random()' ], [ 3, 'ALTER TABLE two ADD b int, ADD FOREIGN KEY (b) REFERENCES two (a)' ])
{
	$c->sql(@$step);
	is_everywhere($indexes_of_keys, $c->sql($step->[0], $indexes_of_keys), "node $step->[0]: $step->[1]");
	$c->sql(2, 'SET mgrepl.maintenance = local; REINDEX INDEX CONCURRENTLY two_1');
}
$c->sql(1, 'DROP INDEX two_2 CASCADE');
is_everywhere($indexes_of_keys, $c->sql(1, $indexes_of_keys), 'the same keys go with an index');

# ---- an index of single nodes that is another one on node 2, or invalid there ----
$c->sql(1, q{CREATE TABLE own (a int NOT NULL, b int); INSERT INTO own VALUES (1, 1), (1, 2); CREATE UNLOGGED TABLE own_rows (a int)});
$c->settle;
is($c->try(2, "SET mgrepl.replicate = off; CREATE UNIQUE INDEX CONCURRENTLY $_ ON own (a)")->{sqlstate}, '23505', "$_ is invalid on node 2")
  for qw(own_invalid own_key own_referred);
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX own_partial ON own (a) WHERE b > 0; CREATE INDEX own_elsewhere ON own_rows (a)');
$c->sql(1, 'DELETE FROM own WHERE b = 2');
$c->sql(1, join ';', 'SET mgrepl.replicate = off', 'CREATE INDEX own_unlogged ON own_rows (a)', map { "CREATE INDEX own_$_ ON own (a)" } qw(invalid partial elsewhere));
my $fill = 50;
for my $start ((map { "own CLUSTER ON own_$_" } qw(invalid partial elsewhere)), 'own_rows CLUSTER ON own_unlogged')
{
	$fill++;
	$c->sql(1, "ALTER TABLE $start, SET (fillfactor = $fill)");
	is_everywhere("SELECT count(*) FROM pg_class WHERE reloptions = '{fillfactor=$fill}'", 1, "ALTER TABLE $start: the other command is carried out");
}
$c->sql(1, 'DROP INDEX own_invalid, own_partial, own_elsewhere, own_unlogged');
for my $step ([ own_referred => 'CREATE TABLE own_refers (a int REFERENCES own (a))' ], [ own_key => 'ALTER TABLE own ADD UNIQUE USING INDEX own_key' ])
{
	$c->sql(1, "SET mgrepl.replicate = off; CREATE UNIQUE INDEX $step->[0] ON own (a)");
	$c->sql(1, $step->[1]);
	is_everywhere("SELECT indisvalid FROM pg_index WHERE indexrelid = '$step->[0]'::regclass", 't', "$step->[1]: node 2 builds its index");
}

# ---- another session drops the index while a later step waits for the table ----
$c->sql(1, 'CREATE TABLE twice (a int); CREATE INDEX twice_a ON twice (a)');
my ($first, $reads, $second) = map { $c->session(1) } 1 .. 3;
my $first_waits = 'SELECT wait_event FROM pg_stat_activity WHERE pid = ' . $first->pid;
$reads->run('BEGIN; SELECT count(*) FROM twice');
$first->start('DROP INDEX CONCURRENTLY IF EXISTS twice_a');
$c->wait_sql(1, $first_waits, 'virtualxid');
$second->run('BEGIN; LOCK twice IN SHARE UPDATE EXCLUSIVE MODE');
$reads->run('COMMIT');
$c->wait_sql(1, "SELECT wait_event_type = 'Lock' AND pg_blocking_pids(pid) = ARRAY[" . $second->pid . '] FROM pg_stat_activity WHERE pid = ' . $first->pid);
ok($second->run('DROP INDEX twice_a; COMMIT')->{ok}, 'one session drops an index');
is($first->finish->{sqlstate}, undef, 'DROP INDEX CONCURRENTLY IF EXISTS beside it is content');

# ---- another session renames the index between the steps, or while one waits for the table ----
my $reads_there = $c->session(2);    # a rename would wait for a reader of its own node
my $swap = 'ALTER INDEX twice_a RENAME TO twice_old; ALTER INDEX twice_new RENAME TO twice_a';
for (
	[ 0, 'ALTER INDEX twice_a RENAME TO twice_old', undef, 'twice_new true' ],
	[ 0, $swap, undef, 'twice_a true' ],
	[ 1, 'ALTER INDEX twice_a RENAME TO twice_old', undef, 'twice_new true' ],
	[ 1, $swap, '55000', 'twice_a true,twice_old false' ])
{
	my ($in_step, $renames, $sqlstate, $left) = @$_;
	$c->sql(1, 'DROP TABLE twice; CREATE TABLE twice (a int); CREATE INDEX twice_a ON twice (a); CREATE INDEX twice_new ON twice (a)');
	$c->settle;
	$reads_there->run('BEGIN; SELECT count(*) FROM twice');
	$first->start('DROP INDEX CONCURRENTLY twice_a');
	$c->wait_sql(1, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'twice_a'::regclass}, 'f');
	$second->run($in_step ? 'BEGIN; LOCK twice IN SHARE UPDATE EXCLUSIVE MODE' : $renames);
	$reads_there->run('ROLLBACK');
	if ($in_step)
	{
		$c->wait_sql(1, "SELECT wait_event_type = 'Lock' AND pg_blocking_pids(pid) = ARRAY[" . $second->pid . '] FROM pg_stat_activity WHERE pid = ' . $first->pid);
		$second->run("$renames; COMMIT");
	}
	my $got = $first->finish->{sqlstate};

	# A step tries for its table only briefly.  On a busy machine the rename comes between two tries.
	($sqlstate, $left) = (undef, 'twice_a true') if $sqlstate && !$got;
	is($got, $sqlstate, 'DROP INDEX CONCURRENTLY ends behind a rename ' . ($in_step ? 'in a step' : 'between steps'));
	is_everywhere(q{SELECT string_agg(indexrelid::regclass || ' ' || indisvalid, ',' ORDER BY indexrelid::regclass::text) FROM pg_index WHERE indrelid = 'twice'::regclass},
		$left, 'and has touched no other index');
}

# ---- DROP INDEX CONCURRENTLY beside a node that it does not wait for ----
$c->sql(1, 'CREATE TABLE keyed (id int NOT NULL, n int); CREATE UNIQUE INDEX keyed_id ON keyed (id); INSERT INTO keyed VALUES (1, 0), (2, 0)');
$c->settle;
my ($drops, $holds, $locks, $writes) = ($c->session(1), $c->session(1), $c->session(1), $c->session(3));
my $index_state = q{SELECT indisvalid, indislive FROM pg_index WHERE indexrelid = to_regclass('keyed_id')};
my $drop_waits = 'SELECT wait_event FROM pg_stat_activity WHERE pid = ' . $drops->pid;

# Readers of node 1 hold the statement between its second step and its last, which would roll the writer back anyway.
$writes->run('BEGIN; UPDATE keyed SET n = n + 1 WHERE id = 1');
$holds->run('BEGIN; SELECT count(*) FROM keyed');
$c->pause(3, 1);
$drops->start('DROP INDEX CONCURRENTLY keyed_id');
$c->wait_sql(1, $drop_waits, 'virtualxid');
$locks->run('BEGIN; SELECT count(*) FROM keyed');
$holds->run('COMMIT');
$c->wait_sql(1, $index_state, 'f|f');
$c->resume(3);
$c->wait_sql(3, $index_state, 'f|f');
$c->wait_synced(3);
is($writes->run('COMMIT')->{sqlstate}, '40001', 'an idle writer for which the index was the key makes way');

# The statement would ask the node that is back after ten seconds only.
$c->sql(1, 'SELECT pg_cancel_backend(' . $drops->pid . ')');
$drops->finish;
$locks->run('COMMIT');
$c->sql(1, 'DROP INDEX keyed_id');

# A node that was waited for has no such writer.
$c->sql(1, 'CREATE UNIQUE INDEX keyed_id ON keyed (id)');
$c->settle;
$holds->run('BEGIN; SELECT count(*) FROM keyed');
$drops->start('DROP INDEX CONCURRENTLY keyed_id');
$c->wait_sql(1, $drop_waits, 'virtualxid');
ok($c->try(1, 'SELECT count(*) FROM mgrepl.drift')->{ok}, 'all nodes have answered a later question');
$c->wait_sql(3, q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'mgrepl errand'}, 0);
$writes->run('BEGIN; UPDATE keyed SET n = n + 1 WHERE id = 2');
$holds->run('COMMIT');
$c->wait_sql(3, $index_state, 'f|f');
ok($writes->run('COMMIT')->{ok}, 'a writer that has begun behind the first step commits');
ok($drops->finish->{ok}, 'and the index is dropped');

# ---- a function in SQL that only the origin's session can still read, from its cache ----
SKIP:
{
	skip 'from PostgreSQL 17 on no index can be built over such a function', 1 if $c->major >= 17;
	$c->sql(1, q{CREATE SCHEMA app; SET search_path = app;
		CREATE FUNCTION inner_one(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT lower($1)';
		CREATE FUNCTION outer_one(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT inner_one($1)';
		CREATE TABLE t (id int PRIMARY KEY, v text); CREATE INDEX ON t (outer_one(v)); CREATE INDEX ON t (id) WHERE outer_one(v) > '';
		CREATE TABLE p (id int, v text) PARTITION BY LIST (outer_one(v)); CREATE TABLE p_a PARTITION OF p FOR VALUES IN ('a');
		CREATE TABLE loose (LIKE p); INSERT INTO loose VALUES (1, 'L')});

	# By a session that has used the tables.
	sub from_cache
	{
		my ($change, $sql) = @_;
		my $r = $c->try(1, "SET search_path = app; INSERT INTO t SELECT coalesce(max(id), 0) + 1, 'A' FROM t; INSERT INTO p VALUES (1, 'A'); $change; $sql");
		$c->settle;
		return $r->{sqlstate} // 'ok';
	}
	is(from_cache('RESET search_path', 'TRUNCATE app.t'), 'ok', 'TRUNCATE needs no function');
	is(from_cache('RESET search_path', q{CREATE TABLE app.p_b PARTITION OF app.p FOR VALUES IN ('b')}), 'ok', 'nor does a new partition');
	is(from_cache('ALTER FUNCTION inner_one RENAME TO renamed', 'TRUNCATE t; ALTER FUNCTION renamed RENAME TO inner_one'), 'ok', 'nor one that was renamed');
	is(from_cache('RESET search_path', 'ALTER TABLE app.t ADD n int; ALTER TABLE app.p_a ADD CHECK (id > 0); DROP TABLE app.p_b'), 'ok', 'nor a new column');
	is(from_cache('RESET search_path', "ALTER TABLE app.t $_; INSERT INTO app.t SELECT max(id) + 1, 'B' FROM app.t"), 'ok', "the session can still write behind $_")
	  for 'ADD w varchar(5) DEFAULT current_user::varchar(5)', 'ALTER w TYPE varchar(9)';

	# Every node would call it for rows: the origin fails as a new session does.
	is(from_cache('RESET search_path', 'ALTER TABLE app.t ALTER id TYPE bigint'), '42883', 'a table is not written anew');
	is(from_cache('RESET search_path', 'ALTER TABLE app.t ADD g int GENERATED ALWAYS AS (id + 1) STORED'), '42883', 'nor for a new column');
	is(from_cache('RESET search_path', q{ALTER TABLE app.p ATTACH PARTITION app.loose FOR VALUES IN ('l')}), '42883', 'no table with rows is attached');
	$c->sql(1, q{SET search_path = app; CREATE TABLE p_rest PARTITION OF p DEFAULT; INSERT INTO p VALUES (1, 'Z')});
	is(from_cache('RESET search_path', q{CREATE TABLE app.p_c PARTITION OF app.p FOR VALUES IN ('c')}), '42883', 'no default partition is looked through');
	is(from_cache('SELECT 1', q{CREATE TABLE p_c PARTITION OF p FOR VALUES IN ('c'); ALTER TABLE t ALTER id TYPE bigint}), 'ok', 'with its search_path all that works');
	$c->sql(1, 'DROP SCHEMA app CASCADE');
}

# ---- keys to partitioned tables are made anew in the order of pg_depend's rows ----
$c->sql(1, join('', map { "CREATE TABLE $_ (a int PRIMARY KEY) PARTITION BY LIST (a); CREATE TABLE ${_}_1 PARTITION OF $_ DEFAULT; INSERT INTO $_ VALUES (1);" } qw(kp kq))
	  . q{CREATE TABLE kx (a int REFERENCES kp); ALTER TABLE kx ADD CONSTRAINT second FOREIGN KEY (a) REFERENCES kq; INSERT INTO kx VALUES (1);
	COMMENT ON CONSTRAINT second ON kx IS 'stays'});
$c->settle;
$c->sql($_->[0], qq{SET mgrepl.replicate = off; VACUUM FULL pg_depend;
	WITH last AS (DELETE FROM pg_depend WHERE classid = 'pg_constraint'::regclass AND objid = (SELECT oid FROM pg_constraint WHERE conname = '$_->[1]' AND conrelid = 'kx'::regclass) RETURNING *)
	INSERT INTO pg_depend TABLE last}) for [ 1, 'second' ], [ 2, 'kx_a_fkey' ];
$c->sql(1, 'ALTER TABLE kx ALTER a TYPE bigint');
my $keys = q{SELECT string_agg(concat_ws(' ', conname, confrelid::regclass, convalidated, obj_description(oid)), ',' ORDER BY conname) FROM pg_constraint WHERE conrelid = 'kx'::regclass};
is_everywhere($keys, $c->sql(1, $keys), 'no part of a key takes the name of another key');

# ---- an index of one node hides an index of all, further on in search_path ----
$c->sql(1, 'CREATE SCHEMA "Near"; CREATE TABLE "Near".o (d int); CREATE TABLE public.o (d int); CREATE UNIQUE INDEX by_d ON public.o (d)');
my $near = 'SET search_path = "Near", public';
my $far_index = q{SELECT count(*) FROM pg_class c JOIN pg_index ON indexrelid = c.oid
	WHERE relname = 'by_d' AND indrelid = 'public.o'::regclass AND indisvalid AND reloptions IS NULL AND obj_description(c.oid) IS NULL};
for my $sql (q{COMMENT ON INDEX by_d IS 'it''s \ near'; DROP INDEX by_d}, 'DROP INDEX CONCURRENTLY by_d', 'DROP INDEX IF EXISTS no_such, by_d CASCADE',
	q{SELECT 1 \; ALTER INDEX"by_d" SET (fillfactor = 50); DO 'BEGIN ALTER TABLE by_d RENAME TO gone; END'; DROP INDEX gone})
{
	$c->sql(1, "SET mgrepl.replicate = off; CREATE INDEX by_d ON \"Near\".o (d); RESET mgrepl.replicate; $near; $sql");
	is_everywhere($far_index, 1, "the hidden index is left alone: $sql");
}
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX by_d ON "Near".o (d)');
$c->sql(1, qq{$near; COMMENT ON INDEX by_d IS 'it''s \\ far'; ALTER INDEX by_d RENAME TO far_d});
is_everywhere(q{SELECT obj_description(to_regclass('public.far_d'))}, q{it's \ far}, 'and is found on a node where another one hides it');
$c->sql(1, "$near; DROP INDEX CONCURRENTLY far_d; DROP SCHEMA \"Near\" CASCADE");
is_everywhere(q{SELECT count(*) FROM pg_index WHERE indrelid = 'public.o'::regclass}, 0, 'and dropped');

# ---- a function that CREATE TABLE AS calls meets the new table ----
$c->sql(1, q{CREATE FUNCTION tries_name() RETURNS int LANGUAGE plpgsql AS
	$$ BEGIN CREATE TABLE filled (z int); COMMENT ON TABLE filled IS 'x'; RAISE 'undone'; EXCEPTION WHEN raise_exception THEN RETURN 1; END $$});
is($c->try(1, 'PREPARE fills (int) AS SELECT $1 AS a; CREATE TABLE filled AS EXECUTE fills (tries_name())')->{sqlstate}, undef, 'a table of the same name was rolled back before');
is_everywhere(q{SELECT count(*) FROM pg_attribute WHERE attrelid = to_regclass('filled') AND attname = 'a'}, 1, 'all nodes have the one that was meant');
$c->sql(1, q{CREATE TABLE noted (what regclass);
	CREATE FUNCTION notes(text) RETURNS int LANGUAGE sql AS 'INSERT INTO noted VALUES (to_regclass($1)) RETURNING 1'});
$c->refuses(1, q{CREATE TABLE early AS SELECT notes('early')}, '0A000', qr/created and filled/, 'a row of another table names the new one');
$c->sql(1, q{CREATE TABLE late AS SELECT notes('noted'), to_regclass('late') AS what});
is_everywhere('SELECT noted.what, late.what FROM noted, late', 'noted|late', 'its own rows may name it, and others may name other tables');

# ---- of two fitting constraints of a partition a new one of its table takes the same on all nodes ----
$c->sql(1, q{CREATE TABLE whole (a int, b int) PARTITION BY LIST (a); CREATE TABLE half PARTITION OF whole DEFAULT PARTITION BY LIST (a);
	CREATE TABLE leaf PARTITION OF half DEFAULT; ALTER TABLE leaf ADD CONSTRAINT leaf_1 UNIQUE (a); ALTER TABLE leaf ADD CONSTRAINT leaf_2 UNIQUE (a)});
$c->settle;
$c->sql(2, 'SET mgrepl.maintenance = local; REINDEX INDEX CONCURRENTLY leaf_1');
$c->sql(1, 'ALTER TABLE whole ADD c int, ADD UNIQUE (a), ADD FOREIGN KEY (b) REFERENCES whole (a)');
is_everywhere(q{SELECT conname, conparentid <> 0, relispartition, (SELECT count(*) FROM pg_constraint WHERE contype = 'f' AND conindid = c.oid)
	FROM pg_constraint JOIN pg_class c ON c.oid = conindid WHERE conname ~ '^leaf_' ORDER BY 1}, "leaf_1|t|t|1\nleaf_2|f|f|0", 'the first by name');
$c->sql(1, 'ALTER TABLE leaf DROP CONSTRAINT leaf_2');
$c->sql(1, 'ALTER TABLE ONLY half ADD CONSTRAINT half_only UNIQUE (a, b); ALTER TABLE whole ADD UNIQUE (a, b)');
is_everywhere(q{SELECT conparentid <> 0 FROM pg_constraint WHERE conname = 'half_only'}, 't', 'an invalid one is taken, as on one server');

# ---- however a statement names an index of one node, the others pass over it ----
$c->may_differ(qr/lone|Near/);	# the log tells that the others lack it
$c->sql(1, 'CREATE TABLE single (a int, b int); SET mgrepl.replicate = off; CREATE INDEX lone ON single ((a + 1))');
$c->settle;
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX lone ON single (b)');
for my $sql ('ALTER TABLE lone SET (fillfactor = 40)', 'ALTER INDEX lone DEPENDS ON EXTENSION plpgsql', 'ALTER TABLE lone RENAME expr TO sum',
	'ALTER INDEX lone ALTER 1 SET STATISTICS 5', 'ALTER TABLE lone RENAME TO lonely', 'DROP INDEX lonely')
{
	$c->sql(1, "$sql; INSERT INTO single VALUES (1, 1)");
	is_everywhere('SELECT count(*) FROM single', $c->sql(1, 'SELECT count(*) FROM single'), $sql);
}

# ---- a node that is behind meets the mark of DETACH CONCURRENTLY and a TRUNCATE right behind it ----
# A question follows the mark, unless its session ends first.  A deferred trigger holds that session before its COMMIT.
# Only optimistic sessions work on a node that is behind.
local $ENV{PGOPTIONS} = $MgCluster::optimistic;
$c->main->sql(1, 'CREATE TABLE earlier (id int)');
$c->sql(1, q{CREATE TABLE marked (id int) PARTITION BY LIST (id); CREATE TABLE pending PARTITION OF marked FOR VALUES IN (1); INSERT INTO marked VALUES (1);
	CREATE TABLE gate (id int);
	CREATE FUNCTION at_gate() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END';
	CREATE CONSTRAINT TRIGGER at_gate AFTER INSERT ON gate INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION at_gate();
	CREATE FUNCTION to_gate() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO gate VALUES (1); END';
	CREATE EVENT TRIGGER to_gate ON ddl_command_start WHEN TAG IN ('ALTER TABLE') EXECUTE FUNCTION to_gate()});
$c->settle;
my ($keeper, $detaches) = map { $c->session(1) } 1, 2;
my $detaching = $detaches->pid;
$keeper->run('SELECT pg_advisory_lock(1)');
$detaches->start('ALTER TABLE marked DETACH PARTITION pending CONCURRENTLY');
$c->wait_sql(1, "SELECT wait_event FROM pg_stat_activity WHERE pid = $detaching", 'advisory');
$c->main->pause_appliers($_) for 1, 3;
$c->main->sql(2, 'INSERT INTO earlier VALUES (1)');
$keeper->run('SELECT pg_advisory_unlock(1)');
$c->wait_sql(2, 'SELECT count(*) FROM pg_inherits WHERE inhdetachpending', 1);
$keeper->run("SELECT pg_cancel_backend($detaching)");
$c->resume(1);
ok(!$detaches->finish->{ok}, 'DETACH CONCURRENTLY is cancelled with its mark in the order');
$c->settle(1, 2);
$c->sql(1, 'TRUNCATE marked');
$c->resume(3);
is_everywhere('SELECT count(*) FROM pending', 1, 'TRUNCATE leaves the pending partition alone');
$c->sql(1, 'DROP EVENT TRIGGER to_gate; DROP TABLE marked');

done_testing();
