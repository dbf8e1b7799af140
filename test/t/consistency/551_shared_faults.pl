# Nodes that can share a fault do not replace the data of the only correct node, and a finding of
# damage does not clear itself if rows were lost.

use strict;
use warnings;

use MgCluster;
use MgDamage;
use Test::More;

MgLogs::expect(qr/mgrepl: verification of/, qr/data files are damaged/, qr/mgrepl: snapshot:/,
	qr/page verification fail/, qr/mgrepl: could not verify/);

my $c = MgCluster->new(nodes => 2, conf => $MgCluster::transfer_conf . "autovacuum = off\n",
	node_conf => { 1 => "mgrepl.auto_rebuild = on\n" },
	setup => 'CREATE TABLE t (id int); INSERT INTO t SELECT generate_series(1, 500)');
my $zeros = "\0" x $MgDamage::page_bytes;
my $alarm = q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'copies_differ'};

sub verify
{
	$c->main->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE synced AND weight > 0',
		$c->size) for $c->all;
	return $c->main->sql(shift, 'SELECT mgrepl.verify()');
}

is($c->status(2, 'data_independent'), 'no', 'a new copy is not independent');
verify(2);
is($c->status(2, 'data_independent'), 'yes', 'until a verification agrees');

# ---- rows are lost in a repair ----
my $file = MgDamage::file_of($c, 2, q{'t'});
MgDamage::while_stopped($c, 2, sub { MgDamage::spoil_page($file, 0) });
like($c->try(2, 'TABLE t')->{message}, qr/invalid page/, 'a page is damaged');
MgDamage::overwrite($file, 0, $zeros);
$c->sql(2, 'SET mgrepl.replicate = off; VACUUM FULL t');
verify(2);
isnt($c->status(2, 'damage'), '', 'valid files that lack rows do not clear the finding');
is($c->main->sql(2, 'SELECT mgrepl.clear_damage()'), 't', 'the operator can');

# ---- the loss is copied, and becomes the majority ----
$c->add_node(from => 2);
verify(1) for 1, 2;
is($c->main->sql(1, 'SELECT result, nodes FROM mgrepl.verify_findings'), 'rows differ|n1',
	'the correct node is in the minority');
is($c->sql(1, 'SELECT count(*) FROM t'), 500, 'but keeps its rows');
is($c->main->sql(1, $alarm), 1, 'an alarm is raised');
$c->sql(1, 'TRUNCATE t; INSERT INTO t SELECT generate_series(1, 500)');
verify(1);
is($c->main->sql(1, $alarm), 0, 'until the rows are equal');

# ---- two nodes with such a history fail on a commit ----
for my $i (2, 3)
{
	$file = MgDamage::file_of($c, $i, q{'t'});
	MgDamage::while_stopped($c, $i, sub { MgDamage::spoil_page($file, 0) });
	$c->try($i, 'TABLE t');
	MgDamage::overwrite($file, 0, $zeros);
	$c->main->sql($i, 'SELECT mgrepl.clear_damage()');
}
$c->sql(1, 'UPDATE t SET id = 0 WHERE id = 1');
for my $i (2, 3)
{
	$c->wait_sql($i, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'INCONSISTENT');
	$c->ends_as($i => 'INCONSISTENT');
}
ok($c->wait_sql(1, 'SELECT min(id) FROM t', 0), 'they do not make the cluster skip it');

# ---- a node fails on a commit that a member and its new copy apply ----
my $d = MgCluster->new(nodes => 3, name => 'd',
	conf => $MgCluster::transfer_conf . "mgrepl.auto_rebuild = on\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
$file = MgDamage::file_of($d, 2, q{'t'});
MgDamage::while_stopped($d, 2, sub { MgDamage::overwrite($file, 0, $zeros) });
$d->sql(1, 'UPDATE t SET id = 2');
ok($d->wait_sql(2, q{SELECT value ~ 'members can share a fault' FROM mgrepl.status
	WHERE name = 'node_state_reason'}), 'it keeps its data for the operator');
$d->command(2, 'SELECT mgrepl.rebuild()');
$d->wait_synced(2);
ok(MgCluster::wait_for('the kept copy',
		sub { scalar(() = glob $d->node(2)->data_dir . '/pgsql_tmp.mgrepl_kept.*') }),
	'also after the rebuild that doctor advises');
done_testing();
