# Until an extension is updated, a node can return to release 1.7.  Afterward, that release halts
# at a node's state or data, and even a leader that is not updated refuses it.

use strict;
use warnings;

use File::Path qw(remove_tree);
use MgNetns;
use MgCluster;
use MgRelease;
use PostgreSQL::Test::RecursiveCopy;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/but the cluster has been upgraded to 2[.]0/);

my $old = MgRelease->new('1.7');
my $c = $old->cluster(nodes => 3, calm => 1, setup => 'CREATE TABLE t (id serial PRIMARY KEY)');
my $insert = 'INSERT INTO t DEFAULT VALUES';
my $spare = PostgreSQL::Test::Utils::tempdir();

sub log_dir { my ($i) = @_; return $c->node($i)->data_dir . '/pgsql_tmp.mgrepl'; }

sub upgrade
{
	my ($i) = @_;

	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	return MgRelease::wait_for_all($c);
}

# Runs $code while that node has release 1.7, and then restores its log directory.
# $prepare can change the directory first.
sub with_1_7
{
	my ($i, $prepare, $code) = @_;

	PostgreSQL::Test::RecursiveCopy::copypath(log_dir($i), "$spare/log");
	$prepare->();
	$old->start($c, $i);
	$code->();
	$c->node($i)->stop;
	remove_tree(log_dir($i));
	PostgreSQL::Test::RecursiveCopy::copypath("$spare/log", log_dir($i));
	remove_tree("$spare/log");
	return;
}

sub halts
{
	my ($i, $reason, $name) = @_;

	$c->wait_sql($i, q{SELECT value ~ '^this node is halted' FROM mgrepl.status
		WHERE name = 'node_state_reason'}, 't');
	return like($c->status($i, 'node_state_reason'), $reason, $name);
}

# ---- before the update ----
upgrade($_) for 3, 2, 1;
$c->sql($_, $insert) for $c->all;
$c->node(3)->stop;
$c->sql(1, $insert);
$old->start($c, 3);
MgRelease::wait_for_all($c);
is($c->sql(3, 'SELECT count(*) FROM t'), 4, 'release 1.7 reads what was written before the update');
upgrade(3);

# ---- only a follower is updated ----
my $leader = $c->leader(1);
my ($updated, $other) = grep { $_ != $leader } $c->all;

my %state = map { $_ => slurp_file(log_dir($_) . '/node.state') } $c->all;
$c->sql($updated, 'ALTER EXTENSION mgrepl UPDATE');
MgCluster::wait_for("the refusal of node $_",
	sub { slurp_file(log_dir($_) . '/node.state') ne $state{$_} }) for $leader, $other;
$c->sql($updated, $insert);
$c->settle;
$c->node($other)->stop;
$c->node($other)
  ->append_conf('postgresql.conf', "mgrepl.cluster_address = '@{[ $c->address($leader) ]}'\n");

with_1_7($other, sub { },
	sub { halts($other, qr/node[.]state" has an unknown format/, 'it halts at the state') });
with_1_7(
	$other,
	sub { remove_tree(log_dir($other)) },
	sub {
		ok($c->wait_log($other, qr/the joining node runs mgrepl 1[.]7, but the cluster/),
			'it is refused if it has lost its state');
		$c->log_like($leader, qr/a joining node refused: it runs mgrepl 1[.]7/,
			'... also by a node whose extension is not updated');
	});
MgRelease::upgrade($c, $other);
MgRelease::wait_for_all($c);

# A base backup has no log directory.
$c->node($updated)->stop;
with_1_7(
	$updated,
	sub { remove_tree(log_dir($updated)) },
	sub { halts($updated, qr/the database has format 5/, 'it halts at the updated data') });
MgRelease::upgrade($c, $updated);
MgRelease::wait_for_all($c);

$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $leader, $other;
$c->sql($_, $insert) for $c->all;
$c->same_content('with the new release, the nodes return and are equal');

done_testing();
