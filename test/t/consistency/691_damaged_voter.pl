# The errors of a damaged minority fail no statement of another node.  A majority that has no donor
# still refuses what it cannot apply.  A node whose data is in doubt accepts no other result.

use strict;
use warnings;

use MgCluster;
use MgDamage;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

MgLogs::expect(qr/data files are damaged/, qr/mgrepl: verification of/,
	qr/page verification fail/, qr/mgrepl: could not verify/);

# fault() misbehaves on the nodes that have the file "fault" in their data directory.
my $c = MgCluster->new(nodes => 3, calm => 1, conf => "autovacuum = off\n", setup => <<'SQL');
CREATE FUNCTION fault(what text, a int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	WHILE (pg_stat_file('fault', true)).size IS NOT NULL LOOP
		CASE what
			WHEN 'fail' THEN PERFORM 1 / (length(what) - 4);
			WHEN 'differ' THEN RETURN -a;
			WHEN 'raise' THEN RAISE deadlock_detected;
			WHEN 'exit' THEN PERFORM pg_terminate_backend(pg_backend_pid());
			ELSE PERFORM pg_sleep(0.1);
		END CASE;
	END LOOP;
	RETURN a;
END $$;
CREATE TABLE t AS SELECT 1 AS a;
CREATE TABLE doc (id int PRIMARY KEY, n int, body xml);
INSERT INTO doc SELECT generate_series(1, 1000), 0;
SQL

# Runs SQL on node 1 while these nodes have the fault.  Returns the SQLSTATE, or "ok".
sub result
{
	my ($sql, @nodes) = @_;
	my @files = map { $c->node($_)->data_dir . '/fault' } @nodes;

	append_to_file($_, '') for @files;
	my $r = $c->try(1, $sql);
	unlink @files;
	$c->settle;
	return $r->{sqlstate} // 'ok';
}

my $indexes = 0;

sub create_index
{
	my ($what, $how) = @_;
	return sprintf q{CREATE INDEX %s i%d ON t (fault('%s', a))}, $how // '', ++$indexes, $what;
}

# ---- an intact node ----
is(result(create_index('exit'), 3), '55000', 'an intact node refuses if its process keeps ending');
is(result(create_index('raise', 'CONCURRENTLY'), 3), '40P01',
	'it reports a step that fails, and does not take RAISE for a conflict');
$c->sql(1, "DROP INDEX i$indexes");

# ---- a damaged minority ----

# An index that node 3 cannot build stays invalid there.
$c->may_differ(qr/^n3: index public\.i\d+ has a different definition/);
MgDamage::make_damaged($c, 3);
is(result(create_index('exit'), 3), 'ok', 'a damaged node does not refuse then');
$c->sql(1, "DROP INDEX i$indexes");
is(result(create_index('hang'), 3), 'ok', 'the origin does not wait for its endless trial');
$c->sql(1, "DROP INDEX i$indexes");
is(result(create_index('fail', 'CONCURRENTLY'), 3), 'ok', 'its failed step fails no command');
is($c->sql(2, "SELECT indisvalid FROM pg_index WHERE indexrelid = 'i$indexes'::regclass"),
	't', 'and the intact nodes have the index');
$c->sql(1, "DROP INDEX i$indexes");

append_to_file($c->node(3)->data_dir . '/fault', '');
$c->sql(1, create_index('fail'));
$c->settle;
unlink $c->node(3)->data_dir . '/fault';
is($c->sql(3, "SELECT indisvalid FROM pg_index WHERE indexrelid = 'i$indexes'::regclass"),
	'f', 'it does not leave for an index that it cannot build');
$c->sql(1, "DROP INDEX i$indexes");

# ---- a damaged majority with a donor ----
MgDamage::make_damaged($c, 2);
is(result(create_index('differ'), 2, 3), '55000', 'damaged nodes refuse another result');

# ---- all nodes are damaged ----
MgDamage::make_damaged($c, 1);

# The providers note a little later that no other member offers a service.
MgDamage::wait_named($c, $_, 'n1 n2 n3') for $c->all;
$c->wait_sql($_, q{SELECT NOT 'work' = ANY (forbids) FROM mgrepl.conditions
	WHERE is_self AND condition = 'damaged'}) for $c->all;
is(result(create_index('fail'), 2, 3), '22012', 'without a donor, a damaged majority refuses');
is(result(create_index('fail')), 'ok', 'and confirms what it can apply');
$c->sql(1, "DROP INDEX i$indexes; DROP TABLE spoiled_1, spoiled_2");
$c->settle;
$c->main->sql($_, 'SELECT mgrepl.clear_damage()') for 1, 2;
MgDamage::wait_named($c, $_, 'n3') for $c->all;
is(result(create_index('fail'), 2, 3), '22012', 'a node does not abstain for its past damage');
is(result(create_index('differ'), 2), '55000', 'and is not outvoted on another result');

# ---- a page of zeros hides a row ----
my $file = MgDamage::file_of($c, 3, q{'doc'});
MgDamage::while_stopped($c, 3, sub { MgDamage::overwrite($file, 0, "\0" x $MgDamage::page_bytes) });
is($c->try($_, 'UPDATE doc SET n = n + 1 WHERE id = 1')->{err}, '', "node $_ updates it") for 1, 2;
$c->wait_sql(3, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'INCONSISTENT');
$c->ends_as(3 => 'INCONSISTENT');
is($c->status(1, 'set_aside_last'), 0, 'the damaged node leaves, and nothing is skipped');

# ---- another result without a trial ----
$c->node(3)->stop;
$c->sql(2, 'CREATE TABLE spoiled (id int PRIMARY KEY)');
$c->wait_sql(1, q{SELECT to_regclass('spoiled') IS NOT NULL}, 't');
MgDamage::spoil_page(MgDamage::file_of($c, 2, q{'spoiled_pkey'}), 0);
like($c->try(2, 'TABLE spoiled')->{err}, qr/invalid page/, 'node 2 is damaged again');
append_to_file($c->node(2)->data_dir . '/fault', '');
$c->sql(1, 'SET mgrepl.confirm = never; ' . create_index('differ'));
ok($c->wait_sql(2, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'INCONSISTENT'),
	'it leaves rather than commit another result');
$c->ends_as(2 => 'INCONSISTENT');

done_testing();
