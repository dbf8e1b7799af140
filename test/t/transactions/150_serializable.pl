# SERIALIZABLE transactions of three nodes, read-only ones among them, have run as if one
# by one.  Each appends its name to some lists and reads others.  What it has read, and the
# order of names in the lists at the end, say who came before whom: there is no circle.  The
# same judge finds one at REPEATABLE READ.
#
# A second workload reads by either of two unique keys, or through a plain index.  Its lists are
# absent until their first append, and it moves on to new lists as the cluster commits, so that many
# reads find no row.
#
#   MG_SEED=4711    these transactions once more, as far as time allows
#   MGREPL_LONG=1   more of them

use strict;
use warnings;

use List::Util ();
use MgCluster;
use MgSeed;
use POSIX ();
use Test::More;

MgLogs::expect_cancels();
MgLogs::expect(qr/there is no transaction in progress/);

my $seed = MgSeed::init();
my $rounds = $ENV{MGREPL_LONG} ? 20 : 2;
my @keys = map { my $t = $_; map { "l$t.$_" } 1 .. 3 } 1 .. 5;

my $c = MgCluster->new(nodes => 3, fixed_leader => 1, calm => 1, conf => "mgrepl.gcache_size = '64MB'\nmgrepl.ddl_idle_timeout = 0\nmgrepl.ddl_wait_timeout = 0\n", setup => join '', map { qq{
CREATE TABLE l$_ (id int PRIMARY KEY, names text NOT NULL DEFAULT '');
INSERT INTO l$_ SELECT generate_series(1, 3);
CREATE TABLE k$_ (id int PRIMARY KEY, code text UNIQUE, names text NOT NULL, tag int);
CREATE INDEX ON k$_ (tag);
} } 1 .. 5);
my $dir = PostgreSQL::Test::Utils::tempdir();

sub any_of { my (@choices) = @_; return $choices[ rand @choices ]; }

# A workload has the keys of its lists, a statement before each transaction, and the SQL to read and to append.
my %present = (
	keys   => \@keys,
	before => '',
	read   => sub { my ($t, $id) = @_; "$id || ' ' || names FROM $t WHERE id = $id" },
	append => sub { my ($t, $id, $name) = @_; "UPDATE $t SET names = names || '$name,' WHERE id = $id" });
my %absent = (
	keys   => [ map { my $t = $_; map { "k$t.(:base + $_)" } 0 .. 4 } 1, 2 ],
	before => q{SELECT value::int / 3 AS base FROM mgrepl.status WHERE name = 'committed_seqno' \gset},
	read   => sub {
		my ($t, $id) = @_;
		my $where = any_of("id = $id", "id = ${id}::bigint", "code = 'c' || ${id}::text", "id IN (-1, $id)",
			"id = -1 OR code = 'c' || ${id}::text", "id = (SELECT $id)", "id + 0 = $id",
			"tag = $id", "tag IN (-1, $id)", "id = -1 OR tag = $id");

		"$id || ' ' || coalesce((SELECT names FROM $t WHERE $where), '')";
	},
	append => sub {
		my ($t, $id, $name) = @_;
		my $row = "($id, 'c' || $id, '$name,', $id)";
		my $append = "UPDATE SET names = $t.names || '$name,'";

		any_of("INSERT INTO $t VALUES $row ON CONFLICT (id) DO $append",
			"MERGE INTO $t USING (SELECT) s ON id = $id WHEN MATCHED THEN $append WHEN NOT MATCHED THEN INSERT VALUES $row");
	});

sub transaction
{
	my ($workload, $name, $level) = @_;
	my ($reads, $writes) = (1 + int rand 2, int rand 3);
	my @some = map { [ split /\./ ] } (List::Util::shuffle(@{ $workload->{keys} }))[ 0 .. $reads + $writes - 1 ];
	my @does = (
		(map { "SELECT '$name read $_->[0].' || " . $workload->{read}->(@$_) . ';' } splice(@some, 0, $reads)),
		map { $workload->{append}->(@$_, $name) . ';' } @some);

	return join "\n", $workload->{before}, "BEGIN ISOLATION LEVEL $level;", List::Util::shuffle(@does), 'SELECT;',
		'\set before :ERROR', 'COMMIT;', "\\echo $name ended :before :ERROR", '';
}

# Six clients do this many transactions each, some of which give up on their way.  Returns the output of all.
sub work
{
	my ($workload, $level, $n, $gives_up) = @_;
	my @clients;

	$c->sql(1, join ';', map { "UPDATE l$_ SET names = ''; DELETE FROM k$_" } 1 .. 5);
	$c->settle;
	for my $number (1 .. 6)
	{
		my $node = $c->node(1 + $number % 3);

		open my $f, '>', "$dir/$number.sql" or die $!;
		print $f map { transaction($workload, "$number-$_", $level) } 1 .. $n;
		close $f;
		push @clients, fork // die $!;
		next if $clients[-1];
		system("psql -h @{[ $node->host ]} -p @{[ $node->port ]} -XAqt -d postgres -f $dir/$number.sql > $dir/$number.out 2> $dir/$number.err");
		POSIX::_exit(0);
	}
	while ($gives_up && (@clients = grep { waitpid($_, POSIX::WNOHANG()) == 0 } @clients))
	{
		$c->sql(1 + int rand 3, q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity
			WHERE state = 'active' AND query = 'COMMIT;' ORDER BY random() LIMIT 1});
	}
	waitpid $_, 0 for @clients;
	$c->settle;
	return map { split /\n/, PostgreSQL::Test::Utils::slurp_file("$dir/$_.out") } 1 .. 6;
}

# Who comes before whom: a name before the next one in a list, and before all who have read it
# there; who has read a list before the name that it did not see.
sub orders
{
	my (@lines) = @_;
	my $all = join ' UNION ALL ', map { "SELECT '$_.' || id, names FROM $_" } map { ("l$_", "k$_") } 1 .. 5;
	my %list = map { my ($key, $names) = split /\|/; $key => [ split /,/, $names ] } split /\n/, $c->sql(1, $all);
	my %committed = map { $_ => 1 } map { @$_ } values %list;
	my %before;

	/^(\S+) ended false false$/ and $committed{$1} = 1 for @lines;
	for my $names (values %list)
	{
		$before{ $names->[ $_ - 1 ] }{ $names->[$_] } = 1 for 1 .. $#$names;
	}
	for (@lines)
	{
		my ($name, $key, $read) = /^(\S+) read (\S+) (.*)$/ or next;
		my @read = split /,/, $read;

		next unless $committed{$name};
		$before{ $read[-1] }{$name} = 1 if @read;
		$before{$name}{ $list{$key}[@read] } = 1 if @read < @{ $list{$key} // [] };
	}
	return (scalar keys %committed, \%before);
}

# One by one those go before whom nobody is left; the rest stand in circles, or behind one.
sub in_circles
{
	my ($before) = @_;
	my %waits_for;

	$waits_for{$_}++ for map { keys %$_ } values %$before;
	my @free = grep { !$waits_for{$_} } keys %$before;
	while (defined(my $first = shift @free))
	{
		--$waits_for{$_} or push @free, $_ for keys %{ $before->{$first} // {} };
	}
	return join ' ', sort grep { $waits_for{$_} } keys %waits_for;
}

# The writesets of these sessions of node $i are on their way to the others.
sub sent
{
	my ($i, @pids) = @_;

	$c->wait_sql($i, "SELECT waits_for <> 'the provider' FROM mgrepl.activity WHERE stage = 'being ordered' AND pid = $_") for @pids;
	my $loops = $c->status($i, 'provider_loops');
	$c->wait_sql($i, "SELECT value::bigint > $loops + 2 FROM mgrepl.status WHERE name = 'provider_loops'");
	return;
}

for my $round (1 .. $rounds)
{
	srand($seed + $round);
	my ($committed, $before) = orders(work(\%present, 'SERIALIZABLE', 150, $round % 2 == 0));

	cmp_ok($committed, '>', 100, "round $round: transactions are committed ($committed of 900)");
	is(in_circles($before), '', 'and have run as if one by one');

	my @lines = work(\%absent, 'SERIALIZABLE', 150, $round % 2 == 0);
	my %ended = map { /^(\S+) ended false false$/ ? ($1 => 1) : () } @lines;
	my $misses = grep { /^(\S+) read \S+ $/ && $ended{$1} } @lines;

	($committed, $before) = orders(@lines);
	cmp_ok($committed, '>', 100, "with absent keys: transactions are committed ($committed of 900)");
	cmp_ok($misses, '>', 30, "their reads have found no row ($misses times)");
	is(in_circles($before), '', 'and they have run as if one by one');
}
for my $workload (\%present, \%absent)
{
	MgCluster::wait_for('a circle at REPEATABLE READ', sub { in_circles((orders(work($workload, 'REPEATABLE READ', 150)))[1]) });
}
pass('at REPEATABLE READ they have not');

# ---- what else is said about it ----
my $s = $c->session(1);
$s->run('BEGIN ISOLATION LEVEL SERIALIZABLE');
$s->run('SELECT count(*) FROM l1');
$c->sql(2, 'BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE l1 SET id = id; COMMIT');
$c->settle;
is($s->run('COMMIT')->{sqlstate}, '40001', 'who has only read may have to do it again');
$s->run('BEGIN ISOLATION LEVEL SERIALIZABLE');
$s->run('SELECT count(*) FROM l1');
$c->sql(2, 'UPDATE l1 SET id = id');
$c->settle;
ok($s->run('COMMIT')->{ok}, 'but not because of another isolation level');
$c->sql(1, q{CREATE FUNCTION reads_l1(int) RETURNS bigint STABLE PARALLEL SAFE LANGUAGE plpgsql AS 'BEGIN RETURN count(*) FROM l1; END'});
$s->run(q{BEGIN ISOLATION LEVEL SERIALIZABLE; SET LOCAL parallel_setup_cost = 0; SET LOCAL parallel_tuple_cost = 0; SET LOCAL min_parallel_table_scan_size = 0;
	SET LOCAL parallel_leader_participation = off; SELECT count(*) FROM l2 WHERE reads_l1(id) > 0});
$c->sql(2, 'BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE l1 SET id = id; COMMIT');
$c->settle;
is($s->run('COMMIT')->{sqlstate}, '40001', 'what a function reads in a parallel plan counts, too');

# ---- the snapshot is as old as the first statement, whatever that was ----
$c->sql(1, q{
CREATE TABLE busy (id int PRIMARY KEY);
CREATE PROCEDURE busy() LANGUAGE plpgsql AS 'BEGIN DELETE FROM busy; FOR i IN 1 .. 1100 LOOP INSERT INTO busy VALUES (i); COMMIT; END LOOP; END'});
$s->run('BEGIN ISOLATION LEVEL SERIALIZABLE');
$s->run('SELECT 1');
$c->sql(1, 'CALL busy()');
ok($s->run('UPDATE l1 SET id = id')->{ok}, 'a table may be used first when much was committed since SELECT 1');
ok($s->run('COMMIT')->{ok}, 'and the transaction is committed');

# ---- one that stands still does not fill the disks of all nodes ----
$c->sql(1, q{
CREATE TABLE large (id int PRIMARY KEY, v text);
CREATE PROCEDURE large() LANGUAGE plpgsql AS
	'BEGIN FOR i IN 1 .. 60 LOOP INSERT INTO large SELECT i * 1000 + n, repeat(md5(n::text), 32) FROM generate_series(1, 1000) n; COMMIT; END LOOP; END'});
$c->settle;
$s->run('BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE l1 SET id = id');
$c->sql(2, 'CALL large()');
$c->settle;
is($s->run('COMMIT')->{sqlstate}, '40001', 'what was written since its snapshot is forgotten when it is as much as the log holds');

# ---- who comes beside one that was lost has to begin again, savepoint or not ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# statements run while providers are paused
	my $s = $c->session(1);
	my @some = map { $c->session(1) } 1 .. 2;

	$c->settle;
	$some[$_]->run('BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE l' . ($_ + 2) . ' SET id = id') for 0, 1;
	my @pids = map { $_->pid } @some;
	$c->pause($_, 1) for 2, 3;
	$_->start('COMMIT') for @some;
	sent(1, @pids);
	$c->sql(1, "SELECT pg_cancel_backend($pids[0])");
	is($some[0]->finish->{sqlstate}, '08007', 'a transaction gives up after it was sent');
	$s->run('BEGIN ISOLATION LEVEL SERIALIZABLE; SAVEPOINT a');
	is($s->run('SELECT count(*) FROM l4')->{sqlstate}, '40001', 'who begins beside another one has to begin again');
	$s->run('ROLLBACK TO a');
	$c->resume($_) for 2, 3;
	ok($some[1]->finish->{ok}, 'that one is committed');
	is($s->run('SELECT count(*) FROM l4')->{sqlstate}, '40001', 'a savepoint does not change that');
	$s->run('ROLLBACK');
	ok($s->run('SELECT count(*) FROM l4')->{ok}, 'the next transaction does');
	$_->quit for @some, $s;
}

# ---- one that has to wait for a statement of another node is in nobody's way ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# statements run while providers are paused
	my ($i) = grep { $_ != $c->leader(1) } 2, 3;
	my @others = grep { $_ != $i } $c->all;
	my ($waiting, $lost, $next) = map { $c->session($i) } 1 .. 3;
	my ($waiting_pid, $lost_pid) = map { $_->pid } $waiting, $lost;
	my $other = $c->session(1);

	$c->settle;
	$waiting->run('BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE l2 SET id = id');
	$c->pause($i, 1);
	$waiting->start('COMMIT');
	$c->wait_sql($i, "SELECT waits_for FROM mgrepl.activity WHERE pid = $waiting_pid", 'the provider');
	$other->run('BEGIN; ALTER TABLE l2 ADD COLUMN more int');
	$c->resume($i);
	$c->wait_sql($i, "SELECT waits_for ~ 'another node' FROM mgrepl.activity WHERE pid = $waiting_pid");
	$lost->run('BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE l3 SET id = id');
	$c->pause($_, 1) for @others;
	$lost->start('COMMIT');
	sent($i, $lost_pid);
	$c->sql($i, "SELECT pg_cancel_backend($lost_pid)");
	is($lost->finish->{sqlstate}, '08007', 'a transaction gives up beside one that has to be sent again');
	$c->resume($_) for @others;
	ok($next->run('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM l4; COMMIT')->{ok}, 'others can begin while that one waits');
	$other->run('ROLLBACK');
	ok($waiting->finish->{ok}, 'which is committed at last');
	$_->quit for $other, $waiting, $lost, $next;
}

# ---- definitions ----
{
	my $other = $c->session(2);

	$c->settle;
	$s->run('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1');
	$c->sql(2, 'UPDATE l1 SET id = id');
	$c->settle;
	$s->run('ALTER TABLE l1 ADD COLUMN more int; INSERT INTO busy VALUES (5000)');
	ok($s->run('COMMIT')->{ok}, 'who changes a table does not fail because others have written to it since the snapshot');
	$s->run('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM l2');
	$c->sql(2, 'BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE l2 SET id = id; COMMIT');
	$c->settle;
	$s->run('ALTER TABLE l1 DROP COLUMN more');
	is($s->run('COMMIT')->{sqlstate}, '40001', 'but because of what it has read');
	$s->run('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM l2');
	$c->sql(2, 'BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM l3; COMMIT');
	$s->run('TRUNCATE l3');
	is($s->run('COMMIT')->{sqlstate}, '40001', 'TRUNCATE is like writing');

	$other->run('BEGIN; CREATE INDEX ON l2 (names)');
	$s->run('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM l2');
	ok($s->run('COMMIT')->{ok}, 'a statement that is at work on another node keeps out nobody who reads');
	$s->run('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM l2; UPDATE l3 SET id = id');
	ok($s->run('COMMIT')->{ok}, 'nor who reads and writes elsewhere');
	$other->run('ROLLBACK');
	$other->quit;
}

# ---- who was told that a row is not there has read that ----
{
	my $other = $c->session(2);

	$c->sql(1, join ';', map { "CREATE TABLE p$_ (id int PRIMARY KEY); CREATE TABLE c$_ (id int REFERENCES p$_)" } 1, 2);
	$c->settle;
	for ([ $s, 1, 2 ], [ $other, 2, 1 ])
	{
		my ($session, $missing, $made) = @$_;

		$session->run('BEGIN ISOLATION LEVEL SERIALIZABLE; SAVEPOINT a');
		is($session->run("INSERT INTO c$missing VALUES (1)")->{sqlstate}, '23503', 'a row refers to none');
		$session->run("ROLLBACK TO a; INSERT INTO p$made VALUES (1)");
	}
	ok($s->run('COMMIT')->{ok}, 'who makes another one is committed');
	is($other->run('COMMIT')->{sqlstate}, '40001', 'but not who makes this one and has missed that one');
	$other->quit;
}

# ---- who only reads, and waits for what others were told (mgrepl.sync_wait) ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# statements run while providers are paused
	my ($early, $late, $reader) = map { $c->session(1) } 1 .. 3;
	my @pids = map { $_->pid } $late, $reader;

	$c->sql(1, 'CREATE TABLE account (id int PRIMARY KEY, v int); INSERT INTO account VALUES (1, 0), (2, 0)');
	$c->settle;
	$reader->run('SET mgrepl.sync_wait = on; SET default_transaction_isolation = serializable; SET default_transaction_read_only = on');
	$early->run('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT sum(v) FROM account');
	$late->run('BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE account SET v = 20 WHERE id = 1');
	$c->pause($_) for 2, 3;
	$late->start('COMMIT');
	sent(1, $pids[0]);
	$reader->start('SELECT v FROM account ORDER BY id');
	$c->wait_sql(1, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pids[1]", 'Extension');
	$c->resume($_) for 2, 3;
	ok($late->finish->{ok}, 'a transaction is committed while a reader waits for it');
	is($reader->finish->{out}, "20\n0", 'who sees it');
	is($early->run('UPDATE account SET v = -11 WHERE id = 2')->{sqlstate}, '40001', 'so nobody can have come before it who ends now');
	$_->quit for $early, $late, $reader;
}

# ---- a snapshot that takes long to come, and one that is taken over from another session ----
{
	my ($writer, $first) = map { $c->session(1) } 1, 2;
	my $pid = $s->pid;

	$writer->run('BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE l1 SET id = id');
	$first->run('BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY');
	my $snapshot = $first->run('SELECT pg_export_snapshot()')->{out};
	$c->sql(2, 'BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE l4 SET id = id; COMMIT');
	$s->run('BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY DEFERRABLE');
	$s->start('SELECT count(*) FROM l2');
	$c->wait_sql(1, "SELECT wait_event = 'SafeSnapshot' FROM pg_stat_activity WHERE pid = $pid");
	$c->sql(1, 'CALL busy()');
	$writer->run('COMMIT');
	ok($s->finish->{ok}, 'DEFERRABLE waits for its snapshot while much is committed');
	ok($s->run('COMMIT')->{ok}, 'and can end');
	$s->run("BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY; SET TRANSACTION SNAPSHOT '$snapshot'");
	ok($s->run('SELECT count(*) FROM l4')->{ok}, 'a snapshot is taken over after much was committed');
	is($s->run('COMMIT')->{sqlstate}, '40001', 'and counts as old as it is');
	$_->quit for $writer, $first;
}

# ---- a transaction whose node was killed when the others had it ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# the snapshot must be stale
	my ($i) = grep { $_ != $c->leader(1) } 2, 3;
	my @others = grep { $_ != $i } $c->all;
	my $lost = $c->session($i);
	my $pid = $lost->pid;

	$c->sql(1, 'CREATE TABLE a (v int); CREATE TABLE b (v int); INSERT INTO a VALUES (1); INSERT INTO b VALUES (1)');
	$c->settle;
	$c->sql($i, 'CHECKPOINT');	# else the kill can take these tables back, and the snapshot is older than they are
	$lost->run('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT v FROM b');
	$lost->run('UPDATE a SET v = 0');
	$c->pause($_) for @others;
	$lost->start('COMMIT');
	sent($i, $pid);
	$c->pause($i, 1);
	$c->resume($_) for @others;
	$c->wait_sql(1, 'SELECT v = 0 FROM a');
	$c->pause($_) for @others;
	$c->kill_node($i);
	$c->start_node($i);
	$c->wait_sql($i, q{SELECT value ~ 'searching for the other members' FROM mgrepl.status WHERE name = 'node_state_reason'});

	my $early = $c->session($i);
	$early->run('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1');
	$c->resume($_) for @others;
	$c->wait_synced($i);
	my $read = $early->run('SELECT v FROM a');
	is($read->{out}, 1, 'a snapshot from before the node has caught up') or diag($read->{err});
	$early->run('UPDATE b SET v = 0');
	is($early->run('COMMIT')->{sqlstate}, '40001', 'does not pass by what the node had sent before it was killed');
	$early->quit;
}

$s->quit;
$c->refuses(1, q{BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE l1 SET id = id; PREPARE TRANSACTION 'p'}, '0A000', qr/SERIALIZABLE/, 'PREPARE TRANSACTION is refused');

done_testing();
