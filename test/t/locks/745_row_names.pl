# A row has one lock name on all nodes.  DDL that changes the name waits for the holders, other DDL
# does not, and maintenance on one node changes nothing.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

MgLogs::expect(qr/lock not available/);

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\n",
	setup => q{
CREATE SCHEMA app;
CREATE TYPE state AS ENUM ('new', 'done');
CREATE TYPE pair AS (a int, b int);
CREATE TABLE job (id int PRIMARY KEY, code int UNIQUE);
CREATE TABLE step (id int PRIMARY KEY, job int REFERENCES job);
CREATE TABLE bare (id int NOT NULL, code int);
CREATE TABLE by_state (state state PRIMARY KEY);
CREATE TABLE with_state (id int PRIMARY KEY, state state);
CREATE TABLE by_pair (pair pair PRIMARY KEY);
CREATE TABLE app.tree (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE leaf PARTITION OF app.tree FOR VALUES FROM (0) TO (10);
CREATE TABLE loose (id int NOT NULL) PARTITION BY RANGE (id);
CREATE TABLE loose1 PARTITION OF loose FOR VALUES FROM (0) TO (10);
CREATE TABLE adopts (id int NOT NULL) PARTITION BY RANGE (id);
CREATE TABLE adopted PARTITION OF adopts (PRIMARY KEY (id)) FOR VALUES FROM (0) TO (10);
CREATE UNIQUE INDEX adopts_id ON ONLY adopts (id);
CREATE ROLE landlord;
DO $$ BEGIN EXECUTE format('GRANT CREATE ON DATABASE %I TO landlord', current_database()); END $$;
CREATE SCHEMA rented AUTHORIZATION landlord;
CREATE TABLE rented.job (id int PRIMARY KEY);
CREATE TABLE contact (mail text UNIQUE, phone text UNIQUE);
CREATE TABLE growing (id int NOT NULL, code int);
INSERT INTO job VALUES (1, 1);
INSERT INTO rented.job VALUES (1);
INSERT INTO step VALUES (1, 1);
INSERT INTO bare VALUES (1, 1);
INSERT INTO by_state VALUES ('new');
INSERT INTO with_state VALUES (1, 'new');
INSERT INTO by_pair VALUES ('(1,1)');
INSERT INTO leaf VALUES (1);
INSERT INTO loose VALUES (1);
INSERT INTO adopts VALUES (1);
INSERT INTO contact VALUES ('a', '1');
INSERT INTO growing VALUES (1, 1), (2, 2)});
my %holder = map { $_ => $c->session($_) } 1, 2;
my ($watcher, $ddl, $other) = map { $c->session($_) } 1, 1, 2;

# Node 1 runs the DDL while a session of that node holds the table's row.  The first attempt shows
# that the DDL does not get past the holder, and the second that it continues afterward.
sub waits_for_holder
{
	my ($node, $table, $sql) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $is_waiting = 'WHERE NOT granted AND pid = ' . $ddl->pid;
	my $waits = "SELECT EXISTS (SELECT FROM mgrepl.locks $is_waiting"
	  . " UNION ALL SELECT FROM pg_locks $is_waiting)";

	must($holder{$node}, "BEGIN; SELECT FROM $table FOR UPDATE");
	my $got = outcome($ddl->run("BEGIN; SET LOCAL lock_timeout = 300; $sql"));
	must($ddl, 'ROLLBACK');
	$ddl->start($sql);
	MgCluster::wait_for("$sql to wait or end",
		sub { $ddl->finished || must($watcher, $waits) eq 't' });
	$got .= outcome($holder{$node}->run('COMMIT')) . outcome($ddl->finish);
	$c->settle;
	return is($got, '55P03', "$sql waits for a holder on node $node");
}

sub passes_holder
{
	my ($table, $sql) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	must($holder{2}, "BEGIN; SELECT FROM $table FOR UPDATE");
	my $got = outcome($ddl->run("BEGIN; SET LOCAL lock_timeout = '30s'; $sql"));
	$got .= outcome($ddl->run('COMMIT'));
	$c->settle;
	return is($got . outcome($holder{2}->run('COMMIT')), '', "$sql passes a holder in $table");
}

# Each statement and its inverse.  One meets a remote holder, and the other a local one.
my @renaming = (
	[ 'job', 'ALTER INDEX job_pkey RENAME TO job_pk', 'ALTER INDEX job_pk RENAME TO job_pkey' ],
	[ 'leaf', 'ALTER SCHEMA app RENAME TO app2', 'ALTER SCHEMA app2 RENAME TO app' ],
	[ 'leaf', 'ALTER TABLE ONLY app.tree RENAME TO oak', 'ALTER TABLE ONLY app.oak RENAME TO tree' ],
	[ 'leaf', 'ALTER TABLE ONLY app.tree SET SCHEMA public', 'ALTER TABLE ONLY tree SET SCHEMA app' ],
	[   'leaf', 'ALTER INDEX app.tree_pkey RENAME TO tree_pk',
		'ALTER TABLE ONLY app.tree RENAME CONSTRAINT tree_pk TO tree_pkey'
	],
	[   'leaf', 'ALTER TABLE app.tree DETACH PARTITION leaf',
		'ALTER TABLE app.tree ATTACH PARTITION leaf FOR VALUES FROM (0) TO (10)'
	],
	[ 'bare', 'CREATE UNIQUE INDEX ON bare (code)', 'CREATE UNIQUE INDEX ON bare (id)' ],
	[ 'bare', 'DROP INDEX bare_id_idx', 'DROP INDEX bare_code_idx' ],
	[ 'loose1', 'ALTER TABLE loose ADD UNIQUE (id)', 'CREATE UNIQUE INDEX a_first ON loose (id)' ],
	[   'by_state', "ALTER TYPE state RENAME VALUE 'new' TO 'open'",
		"ALTER TYPE state RENAME VALUE 'open' TO 'new'"
	],
	[ 'by_pair', 'ALTER TYPE pair ADD ATTRIBUTE c int', 'ALTER TYPE pair DROP ATTRIBUTE c' ]);
for my $case (@renaming)
{
	my ($table, $remote, $local) = @$case;

	waits_for_holder(2, $table, $remote);
	waits_for_holder(1, $table, $local);
}
waits_for_holder(2, 'adopted', 'ALTER INDEX adopts_id ATTACH PARTITION adopted_pkey');

must($ddl, 'SET ROLE landlord');
waits_for_holder(2, 'rented.job', 'ALTER SCHEMA rented RENAME TO sold');
must($ddl, 'RESET ROLE');

passes_holder(@$_) for (
	[ 'job',        'ALTER INDEX job_code_key RENAME TO job_code' ],
	[ 'job',        'CREATE UNIQUE INDEX ON job (code, id)' ],
	[ 'bare',       'CREATE INDEX ON bare (id)' ],
	[ 'step',       'ALTER INDEX job_pkey RENAME TO job_pk' ],
	[ 'by_state',   "ALTER TYPE state ADD VALUE 'failed'" ],
	[ 'with_state', "ALTER TYPE state RENAME VALUE 'done' TO 'closed'" ]);

sub try_lock
{
	my ($session, $rows) = @_;
	return outcome($session->run("SELECT 'free' FROM $rows FOR UPDATE NOWAIT"));
}

# ---- a transaction that has renamed the rows keeps new holders out until it ends ----
for my $node (1, 2)
{
	must($ddl, 'BEGIN; ALTER INDEX job_pk RENAME TO job_key');
	must($holder{$node}, 'BEGIN; SET LOCAL lock_timeout = 300');
	is(outcome($holder{$node}->run('SELECT FROM job FOR UPDATE')),
		'55P03', "node $node waits for an open rename");
	must($_, 'ROLLBACK') for $holder{$node}, $ddl;
}

# ---- optimistic DDL waits for no other node, so its applier aborts the holder ----
must($holder{2}, 'BEGIN; SELECT FROM job FOR UPDATE');
must($ddl, 'SET mgrepl.mode = optimistic');
must($ddl, 'ALTER INDEX job_pk RENAME TO job_pkey');
must($ddl, 'RESET mgrepl.mode');
$c->settle;
is(outcome($holder{2}->run('SELECT 1')), '40001', 'a holder does not outlive an optimistic rename');
$holder{2}->run('ROLLBACK');

# ---- maintenance on one node ----
must($ddl, 'SET mgrepl.maintenance = local');
for my $index (qw(contact_mail_key contact_phone_key))
{
	must($ddl, "REINDEX INDEX CONCURRENTLY $index");
	must($holder{1}, 'BEGIN; SELECT FROM contact FOR UPDATE');
	is(try_lock($other, 'contact'), '55P03', "a lock holds after node 1 has rebuilt $index");
	must($holder{1}, 'COMMIT');
}

# Node 1 now has the older index last, or first again.  Both nodes must queue for the same value.
for my $index (qw(contact_mail_key contact_phone_key))
{
	my $insert = "INSERT INTO contact VALUES ('$index', '$index')";

	must($ddl, "REINDEX INDEX CONCURRENTLY $index");
	for my $first (1, 2)
	{
		my @queue = @holder{ $first, 3 - $first };
		my $blocker = $first == 1 ? $other : $ddl;

		must($blocker, "BEGIN; $insert");
		must($_, 'BEGIN') for @queue;
		is(scalar(grep { start_waiting($watcher, $_, $insert) } @queue), 2, 'two insertions wait');
		must($blocker, 'ROLLBACK');
		is(outcome($queue[0]->finish) . outcome($queue[0]->run('COMMIT')), '', '... the first commits');
		is(outcome($queue[1]->finish), '23505', "... and the second fails, after rebuilding $index");
		must($queue[1], "ROLLBACK; DELETE FROM contact WHERE mail = '$index'");
	}
}

# A duplicate is reported in the node's own order of the indexes, also after a wait for a value.
must($ddl, 'REINDEX INDEX CONCURRENTLY contact_mail_key');
must($other, "BEGIN; INSERT INTO contact VALUES ('b', '2')");
must($holder{1}, 'BEGIN');
ok(start_waiting($watcher, $holder{1}, "INSERT INTO contact VALUES ('a', '2')"),
	'an insertion waits for the first index of its node');
must($other, 'COMMIT');
like($holder{1}->finish->{err}, qr/contact_phone_key/, '... and then violates that index');
must($holder{1}, "ROLLBACK; DELETE FROM contact WHERE mail = 'b'");

# ---- CONCURRENTLY ----
my $awaits_session = "SELECT count(*) FROM pg_locks WHERE locktype = 'virtualxid' AND NOT granted";
for my $column (qw(code id))
{
	must($holder{2}, 'BEGIN; SELECT FROM growing WHERE id = 1 FOR UPDATE');
	$ddl->start("CREATE UNIQUE INDEX CONCURRENTLY growing_key ON growing ($column)");
	MgCluster::wait_for('the build to wait or end',
		sub { $ddl->finished || $c->sql(2, $awaits_session) });
	is(try_lock($holder{1}, 'growing WHERE id = 1'), '55P03', "a lock holds while $column is indexed");
	must($other, 'BEGIN; SELECT FROM growing WHERE id = 2 FOR UPDATE');
	must($holder{2}, 'COMMIT');
	is(outcome($ddl->finish), '', '... and the build does not wait for later holders');
	is(try_lock($holder{1}, 'growing WHERE id = 2'), '55P03', '... whose locks hold afterward');
	must($other, 'COMMIT');

	must($holder{2}, 'BEGIN; SELECT FROM growing WHERE id = 1 FOR UPDATE');
	$ddl->start('DROP INDEX CONCURRENTLY growing_key');
	$c->wait_sql(1, "SELECT indisvalid FROM pg_index WHERE indrelid = 'growing'::regclass", 'f');
	is(try_lock($holder{1}, 'growing WHERE id = 1'), '55P03', 'a lock holds while it is dropped');
	must($holder{2}, 'COMMIT');
	is(outcome($ddl->finish), '', '... and the command ends after the holder');
}

$c->same_content('the nodes are equal');

done_testing();
