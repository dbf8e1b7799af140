# 20 colocated tables move beside a report on another query node, and beside frozen members.

use strict;
use warnings;

use List::Util qw(max);
use MgBank;
use MgCluster;
use MgGroups;
use Test::More;

# No node is suspected, so a step that waits for a frozen member would wait for ever.
my $rig = MgGroups->new(groups => [ 3, 1 ], query_nodes => 3, calm => 1);
my $q   = $rig->query;
my $big = $rig->group('a');

$q->sql(1, q{CREATE TABLE account (id int PRIMARY KEY, n int); INSERT INTO account SELECT generate_series(1, 40), 0;}
	  . join '', map { "CREATE TABLE t$_ (id int PRIMARY KEY REFERENCES account); INSERT INTO t$_ SELECT id FROM account;" } 2 .. 20);

# Shard 1 stays in group b.
my $tenant = $q->sql(1, 'SELECT min(id) FROM account WHERE mgrepl.shard_of(id, 2) = 1');
my $home   = 'SELECT DISTINCT group_name FROM mgrepl.shards WHERE shard = 0';
my $mover  = $q->session(1);
my $load   = MgBank->new($q);
$load->start(write => 0.05, sub { ('', "UPDATE account SET n = n + 1 WHERE id = $tenant") });

# A report on node 2 holds the command back until $meanwhile has run.
sub run_beside_report
{
	my ($sql, $meanwhile, $name) = @_;
	my $report = $q->session(2);

	$report->run("BEGIN; SELECT count(*) FROM t9 WHERE id = $tenant");
	$mover->start($sql);
	$q->wait_sql(3, q{SELECT obstacle ~ 'could not lock' FROM mgrepl.moves});
	$load->wait_more(write => 3);
	$meanwhile->($report);
	return unlike($mover->finish->{err}, qr/ERROR/x, $name);
}

sub while_frozen
{
	my ($cluster) = @_;
	return sub {
		my ($report) = @_;
		my $node = $cluster->leader(1) == 3 ? 2 : 3;

		$cluster->pause($node);
		$report->quit;
		my $retries = $q->sql(1, 'SELECT coalesce(max(retries), 0) FROM mgrepl.moves');
		$q->wait_sql(1, "SELECT coalesce(max(retries) > $retries + 1, true) FROM mgrepl.moves");
		$load->wait_more(write => 3);
		$cluster->resume($node);
	};
}

run_beside_report(q{SELECT mgrepl.shard_table('account', 'id', shards => 2)}, while_frozen($big),
	'a conversion ends after a member was frozen');
note 'longest write so far: ', max map { $_->{seconds} } $load->succeeded('write');
run_beside_report(q{CALL mgrepl.move_shard('account', 0, 'b')}, while_frozen($big),
	'a move ends after a member of the source was frozen');
is($q->sql(2, $home), 'b', '... in the target');
run_beside_report(q{CALL mgrepl.move_shard('account', 0, 'a')}, while_frozen($big),
	'a move ends after a member of the target was frozen');
is($q->sql(3, $home), 'a', '... in the target');

$load->stop;
$mover->quit;
is($load->errors('write'), '', 'no writer failed');
note 'longest write: ', max map { $_->{seconds} } $load->succeeded('write');
is($q->sql(1, 'SELECT sum(n), count(*) FROM account JOIN t20 USING (id)'),
	scalar($load->succeeded('write')) . '|40', 'no row or write is lost');

done_testing();
