# A node that meets damage in a trial, in apply or as a donor harms no other node, and rebuilds
# itself from an undamaged member.  Data checksums may differ between a donor and its joiner.

use strict;
use warnings;

use MgCluster;
use MgDamage;
use PostgreSQL::Test::Utils qw(system_or_bail);
use Test::More;

MgLogs::expect(
	qr/data files are damaged/,
	qr/(?:page|checksum) verification fail/,
	qr/mgrepl: verification of/,
	qr/mgrepl: could not verify/,
	qr/mgrepl: snapshot:/);

my $c = MgCluster->new(nodes => 3, checksums => 0,
	conf => $MgCluster::transfer_conf . "autovacuum = off\nmgrepl.auto_rebuild = on\n");
$c->sql(1, <<'SQL');
CREATE TABLE invoice (id int PRIMARY KEY, paid bool, note text);
INSERT INTO invoice SELECT g, false, repeat('x', 100) FROM generate_series(1, 200) g;
SQL
$c->settle;

sub invoices { my ($i) = @_; return MgDamage::file_of($c, $i, q{'invoice'}); }

sub wait_rebuilt
{
	my ($i, $copies) = @_;
	my $data = $c->node($i)->data_dir;
	MgCluster::wait_for("the rebuild of n$i",
		sub { (() = glob "$data/pgsql_tmp.mgrepl_kept.*") == $copies });
	$c->wait_synced($i);
	is($c->status($i, 'damage'), '', "n$i is rebuilt, and keeps its old files");
	return;
}

# ---- a trial, and then apply, on a node with checksums ----
my $file = invoices(3);
MgDamage::while_stopped($c, 3, sub {
	system_or_bail('pg_checksums', '--enable', '--no-sync', $c->node(3)->data_dir);
	MgDamage::overwrite($file, $MgDamage::page_bytes - 20, 'z');
});
my $r = $c->try(1, 'CREATE INDEX ON invoice (note)');
ok($r->{ok}, 'a wrong checksum on one node does not refuse a statement') or diag($r->{err});
wait_rebuilt(3, 1);
ok($c->node(3)->log_contains(qr/data files are damaged: invalid page in block 0/), 'for damage');
is($c->sql(3, 'SHOW data_checksums'), 'off', 'the copy has the checksum setting of its donor');

# ---- two of three nodes cannot apply a commit ----
my %files = map { $_ => invoices($_) } 2, 3;
MgDamage::while_stopped($c, 2, sub { MgDamage::spoil_page($files{2}, 0) });
MgDamage::while_stopped($c, 3, sub { unlink $files{3} });
$c->sql(1, 'UPDATE invoice SET paid = true WHERE id = 1');
wait_rebuilt(2, 1);
wait_rebuilt(3, 2);
MgDamage::wait_named($c, 1, 'none');
is(join(' ', map { $c->sql($_, 'SELECT count(*) FROM invoice WHERE paid') } $c->all), '1 1 1',
	'they do not outvote the intact node');

# ---- a donor without checksums, whose base backup succeeds ----
$c->sql(2, 'CHECKPOINT');
MgDamage::spoil_page(invoices(2), 1);
my $new = $c->add_lone(initdb => ['--data-checksums'], conf => "mgrepl.sst_donor = 'n2'\n");
$c->join_by_snapshot($new);
ok($c->node($new)->log_contains(qr/could not transfer from "n2"/), 'the joiner discards that copy');
is($c->sql($new, 'SELECT count(note) FROM invoice'), 200, 'and takes an intact one');
wait_rebuilt(2, 2);
ok($c->node(2)->log_contains(qr/data files are damaged: invalid page in block 1 of file/),
	'the donor has found its damage');
done_testing();
