# A writeset that some members cannot apply: the members compare how it ended
# before anybody leaves.  The smaller side leaves and is rebuilt from the larger
# one, the origin too; and a cluster of which nothing is left but a node that
# differs goes on from that by one call.  The rows are removed behind the
# cluster's back, and nothing is confirmed, since a trial would notice that.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

MgLogs::expect(
	qr/the cluster lacks transactions/,
	qr/mgrepl: snapshot:/,
	qr/this node continues without/);

my $c = MgCluster->new(nodes => 3, conf => $MgCluster::transfer_conf . "mgrepl.gcache_dir = 'pgsql_tmp.mgrepl'\nmgrepl.confirm = never\n", setup => q{
CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0);
INSERT INTO t SELECT g, 0 FROM generate_series(1, 20) g;
});

my $state = q{SELECT value FROM mgrepl.status WHERE name = 'node_state'};

sub remove_row
{
	my ($id, @nodes) = @_;
	$c->sql($_, "SET mgrepl.replicate = off; DELETE FROM t WHERE id = $id") for @nodes;
	return;
}

# Removes a row on those nodes and changes it on $origin, until that has committed
# it before the others have said that they cannot.  If they were first, nobody has
# applied it: the client is told so, and nobody leaves.  Returns the row.
my $next_row = 2;

sub change_removed_row
{
	my ($origin, @nodes) = @_;
	for (1 .. 5)
	{
		my $id = $next_row++;

		remove_row($id, @nodes);
		my $r = $c->try($origin, "UPDATE t SET n = $id WHERE id = $id");
		return $id if $r->{ok};
		like("$r->{sqlstate} $r->{message}", qr/^40000 .*could not apply it/, "row $id: the others were first, its client is told that it is rolled back");
		$c->sql($origin, "SET mgrepl.replicate = off; DELETE FROM t WHERE id = $id");
		$c->same_content("row $id: it is set aside on all nodes");
	}
	die 'the origin is never first';
}

# These nodes commit nothing until they are resumed.  Only appliers of the main database can be paused.
$c->main->sql(1, 'CREATE TABLE ahead ()');

sub stall
{
	my @nodes = @_;
	$c->settle;
	$c->main->pause_appliers($_) for @nodes;
	$c->main->sql(1, 'INSERT INTO ahead DEFAULT VALUES');
	return;
}

sub rebuild
{
	my ($i, $from) = @_;
	my $r = $c->try($i, 'SELECT mgrepl.rebuild(' . (defined $from ? "'gcomm://" . $c->address($from) . "'" : '') . ')');
	ok($r->{ok}, "node $i is told to rebuild itself") or diag($r->{err});
	$c->wait_synced($i, 120);
	return;
}

# ---- on one of three ----
{
	remove_row(1, 3);
	ok($c->try(1, 'UPDATE t SET n = 1 WHERE id = 1')->{ok}, 'one of three cannot apply it: its client is not concerned');
	$c->wait_sql(3, $state, 'INCONSISTENT');
	$c->wait_size(2, 1, 2);
	is($c->sql($_, $state), 'SYNCED', "the one leaves, node $_ stays") for 1, 2;
	like($c->status(3, 'node_state_reason'), qr/writeset \d+ cannot be applied.*public\.t/, 'it says which row of which table');
	is($c->status(1, 'set_aside_last'), 0, 'nothing is set aside');
	rebuild(3);
	$c->same_content('the one is rebuilt');
}

# ---- a node names rows in another way ----
# It could apply all, and its updates and those of the others would overwrite each other.
$c->sql(1, 'INSERT INTO t VALUES (21)');
for ([ 'ALTER INDEX t_pkey RENAME TO own', 'UPDATE t SET n = 1 WHERE id = 21' ], [ 'ALTER TABLE t DROP CONSTRAINT t_pkey', 'DELETE FROM t WHERE id = 21' ])
{
	my ($drift, $change) = @$_;

	$c->settle;
	$c->sql(3, "SET mgrepl.replicate = off; $drift");
	$c->sql(1, $change);
	$c->wait_sql(3, $state, 'INCONSISTENT');
	like($c->status(3, 'node_state_reason'), qr/key of table "public\.t" differs/, "$drift: that node leaves at the next change of a row");
	$c->wait_size(2, 1, 2);
	rebuild(3);
	$c->same_content("$drift: it is rebuilt");
}

# ---- on two of three, and the origin is the third ----
{
	my @offsets = map { -s $c->node($_)->logfile } $c->all;

	change_removed_row(1, 2, 3);
	$c->wait_sql(1, $state, 'INCONSISTENT');
	$c->wait_size(2, 2, 3);
	is($c->sql($_, $state), 'SYNCED', "the origin leaves, node $_ stays") for 2, 3;

	my $seqno = $c->status(2, 'set_aside_last');
	cmp_ok($seqno, '>', 0, 'it is set aside');
	is($c->status(3, 'set_aside_last'), $seqno, 'on both');
	ok(-s $c->node($_)->data_dir . "/pgsql_tmp.mgrepl/set-aside/$seqno", "node $_ keeps it in a file") for 2, 3;
	$c->log_like(2, qr/writeset $seqno of node "n\d" is skipped by majority vote/, 'the log says so', $offsets[1]);
	ok($c->try(3, 'UPDATE t SET n = 3 WHERE id = 20')->{ok}, 'they take writes');
	$c->same_content('they have the same', 2, 3);

	# What was set aside stays so, also when the node applies its log anew.
	$c->node(3)->stop('immediate');
	$c->start_node(3);
	$c->wait_synced(3);
	is($c->status(3, 'set_aside_last'), $seqno, 'a crash does not make a node forget it');
	$c->same_content('after the crash', 2, 3);
	rebuild(1);
	$c->same_content('the origin is rebuilt');
}

# ---- many in a row: each builds on the one before ----
{
	my $id = $next_row++;
	my $offset = -s $c->node(2)->logfile;
	my $many = 4 + $c->sql(2, 'SHOW mgrepl.appliers');
	my $before = $c->status(2, 'set_aside');

	remove_row($id, 2, 3);
	stall(2, 3);
	my $r = $c->try(1, "UPDATE t SET n = n + 1 WHERE id = $id;\n" x $many);
	$c->resume($_) for 2, 3;
	ok($r->{ok}, 'the origin commits many changes of a row that the others lack') or diag($r->{err});
	$c->wait_sql(2, q{SELECT value FROM mgrepl.status WHERE name = 'set_aside'}, $before + $many);
	cmp_ok(scalar(() = slurp_file($c->node(2)->logfile, $offset) =~ /retrying writeset \d+ in a new process/g), '<=', $many - 4,
		'all are set aside, and no applier is started anew twice for them');
	$c->wait_sql(1, $state, 'INCONSISTENT');
	$c->wait_size(2, 2, 3);
	rebuild(1);
	$c->same_content('behind many that were set aside');
}

# ---- the same, when something else had kept the two from their turn before ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# writes on nodes that are behind
	my $id = $next_row++;
	my $origin = 'mgrepl_' . $c->status(1, 'cluster_uuid');
	my @holders = map { $c->session($_) } 2, 3;

	$_->run("SET mgrepl.replicate = off; SELECT pg_replication_origin_session_setup('$origin')") for @holders;
	ok($c->try(1, "UPDATE t SET n = $id WHERE id = $id")->{ok}, 'the origin commits it');
	for my $i (2, 3)
	{
		$c->wait_sql($i, q{SELECT value::int > 0 FROM mgrepl.status WHERE name = 'apply_hindered'});
		MgCluster::wait_for("row $id to go", sub { $c->try($i, "SET mgrepl.replicate = off; DELETE FROM t WHERE id = $id")->{ok} });
	}
	$_->quit for @holders;
	$c->wait_sql(1, $state, 'INCONSISTENT');
	$c->wait_size(2, 2, 3);
	ok($c->try(3, 'UPDATE t SET n = 4 WHERE id = 20')->{ok}, 'the two set it aside and go on');
	$c->same_content('they have the same', 2, 3);
	rebuild(1);
}

# ---- a node holds still, and nobody is left to say what becomes of it ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# writes on a node that is behind
	my $id = $next_row++;

	remove_row($id, 3);
	stall(3);
	ok($c->try(1, "UPDATE t SET n = $id WHERE id = $id")->{ok}, 'committed, while a node is behind that cannot apply it');
	my $at = $c->status(1, 'committed_seqno');
	$c->wait_sql(3, "SELECT value::int >= $at FROM mgrepl.status WHERE name = 'delivered'");
	my $behind = $c->session(3);
	$behind->start('UPDATE t SET n = 5 WHERE id = 20');
	$c->wait_sql(3, "SELECT value::int > $at FROM mgrepl.status WHERE name = 'delivered'");
	$c->node($_)->stop('immediate') for 1, 2;
	$c->resume(3);
	$c->wait_sql(3, q{SELECT value ~ 'cannot be applied' FROM mgrepl.status WHERE name = 'node_state_reason'});
	$c->wait_sql(3, $state, 'NON_PRIMARY');
	$c->command(3, 'SELECT mgrepl.leave()');
	is($c->sql(3, $state), 'OPEN', 'it can leave');
	is($behind->finish->{sqlstate}, '08007', 'who waits for his turn behind that is told the truth');
	$behind->quit;
	$c->start_node($_) for 1, 2;
	$c->wait_size(2, 1, 2);

	# A snapshot that fails meanwhile keeps nobody from the next command.
	my $to = q{('gcomm://} . $c->address(1) . q{')};
	my $r;
	$c->node(3)->append_conf('postgresql.conf', "mgrepl.sst_method = '/bin/false'\n");
	$c->node(3)->reload;
	$c->try(3, "SELECT mgrepl.rebuild$to");
	$c->wait_sql(3, q{SELECT phase FROM mgrepl.transfer_progress WHERE role = 'joiner'}, 'failed');
	MgCluster::wait_for('the node to take commands again', sub { ($r = $c->try(3, "SELECT mgrepl.join$to"))->{message} !~ /snapshot|state transfer/ });
	$c->node(3)->append_conf('postgresql.conf', "mgrepl.sst_method = 'basebackup'\n");
	$c->node(3)->reload;
	like("$r->{sqlstate} $r->{message}", qr/^55000 .*appl/, 'and join again, where it hears that the others have applied it') or diag($r->{err});
	$c->wait_sql(3, $state, 'INCONSISTENT');
	rebuild(3, 1);
}

# ---- a node that differs is all that is left ----
{
	my $id = change_removed_row(3, 1, 2);
	$c->wait_sql(3, $state, 'INCONSISTENT');
	like($c->refuses(3, $_, '55000', qr/data differs/, "$_ is refused")->{hint} // '', qr/mgrepl\.rebuild\(\)/, 'and the hint names the cure')
	  for 'SELECT * FROM t', 'DELETE FROM t';
	$c->wait_size(2, 1, 2);
	$c->node($_)->stop for 1, 2;
	$c->refuses(3, 'SELECT mgrepl.bootstrap()', '\w{5}', qr/differs/, 'a node that differs begins no cluster by itself');
	my $r = $c->try(3, 'SELECT mgrepl.bootstrap(force => true)');
	ok($r->{ok}, 'it does when it is told to') or diag($r->{err});
	$c->wait_synced(3);
	is($c->sql(3, "SELECT n FROM t WHERE id = $id"), $id, 'with the data that it has');
	for my $i (1, 2)
	{
		$c->start_node($i);
		$c->wait_sql($i, $state, 'NON_PRIMARY');
		rebuild($i, 3);
	}
	$c->wait_size(3);
	ok($c->try($_, "UPDATE t SET n = n + 1 WHERE id = 15 + $_")->{ok}, "node $_ takes writes") for $c->all;
	$c->same_content('the others are rebuilt from it');
}

# Node 3 holds still at a writeset that the others have applied, and these are gone.  Returns its seqno.
sub leave_it_alone
{
	my $id = $next_row++;

	remove_row($id, 3);
	stall(3);
	ok($c->try(1, "UPDATE t SET n = $id WHERE id = $id")->{ok}, 'committed, while a node is behind that cannot apply it');
	my $at = $c->status(1, 'committed_seqno');
	$c->wait_sql(3, "SELECT value::int >= $at FROM mgrepl.status WHERE name = 'delivered'");
	for my $i (1, 2)
	{
		# A crash takes back what is not on the disk yet, and the node would fit in again by itself.
		$c->wait_sql($i, "SELECT value::int >= $at FROM mgrepl.status WHERE name = 'committed_seqno'");
		$c->sql($i, 'CHECKPOINT');
	}
	$c->node($_)->stop('immediate') for 1, 2;
	$c->resume(3);
	$c->wait_sql(3, q{SELECT value ~ 'cannot be applied' FROM mgrepl.status WHERE name = 'node_state_reason'});
	$c->wait_sql(3, $state, 'NON_PRIMARY');
	return $at;
}

# ---- a node holds still, and the operator goes on with it alone ----
{
	my $at = leave_it_alone();
	my $r = $c->try(3, 'SELECT mgrepl.bootstrap(force => true)');
	ok($r->{ok}, 'bootstrap(force => true) does not wait for those who are gone') or diag($r->{err});
	$c->wait_synced(3);
	MgCluster::wait_for('the writeset to be set aside', sub { $c->status(3, 'set_aside_last') == $at });
	ok($c->try(3, 'UPDATE t SET n = 6 WHERE id = 20')->{ok}, 'what it cannot apply is set aside, and it takes writes');
}

# ---- a node holds still, and the operator thinks better of going on with it alone ----
{
	$c->start_node($_) for 1, 2;
	MgCluster::wait_for("node $_ to stay outside", sub { ($c->status($_, 'node_state_reason') // '') =~ /running branch/ }) for 1, 2;
	rebuild($_, 3) for 1, 2;
	my $at = leave_it_alone();
	my $s = $c->session(3);
	$c->main->pause_appliers(3, busy => 1);
	$s->run(q{SET statement_timeout = '300ms'});
	is($s->run('SELECT mgrepl.bootstrap(force => true)')->{sqlstate}, '57014', 'bootstrap(force => true) is cancelled while an applier is at work');
	$s->quit;
	$c->resume(3);
	$c->start_node(1);
	MgCluster::wait_for('the two to decide', sub { join(' ', sort map { $c->sql($_, $state) } 1, 3) eq 'INCONSISTENT SYNCED' });
	pass('the node has held still as before: with another member it hears what becomes of the writeset');
	is($c->sql(1, $state), 'SYNCED', 'one against one: what a client was told is committed stands');
	ok($c->try(1, 'UPDATE t SET n = 7 WHERE id = 20')->{ok}, 'the node that differs stays for the majority');
	$c->main->sql(1, q{SELECT mgrepl.expel('n2')});
	$c->wait_size(1, 1);
	$c->node(3)->stop;
}

done_testing();
