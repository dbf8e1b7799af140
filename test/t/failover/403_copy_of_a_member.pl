# A copy of a member that has met its running original stays out until mgrepl.join().

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/this server is a copy of a member/);

my $c = MgCluster->new(nodes => 3, setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $reason = 'SELECT node_state_reason FROM mgrepl.stat_node';
my $is_copy = "SELECT ($reason) ~ 'is a copy of a member'";
my $address = q{SELECT address FROM mgrepl.voters WHERE name = 'n3'};

sub start_copy
{
	my ($i) = @_;
	append_to_file($c->node($i)->data_dir . '/postgresql.conf',
		sprintf "port = %d\nmgrepl.listen_address = '%s'\n", $c->node($i)->port, $c->address($i));
	$c->start_node($i);
	$c->wait_sql($i, $is_copy);
	return;
}

my $copy = $c->add_place;
my $clone = $c->add_place;

# ---- a clone of the whole disk: the file "home" does not reveal it ----
$c->settle(1, 2, 3);
$c->pause(3);
system_or_bail(qw(cp -a), $c->node(3)->data_dir, $c->node($_)->data_dir) for $copy, $clone;
$c->resume(3);
$c->wait_synced(3);
unlink $c->node($_)->data_dir . '/postmaster.pid' for $copy, $clone;
is(unlink(glob $c->node($clone)->data_dir . '/*/home'), 1, 'the clone looks like the original');
start_copy($clone);
$c->sql(3, 'INSERT INTO t VALUES (0)');
is($c->sql(1, $address), $c->address(3), 'the original keeps its place');
$c->node($clone)->stop;

# ---- a copy of the files ----
start_copy($copy);
like(MgCluster::tool('', 'doctor', '-d', $c->node($copy)->connstr('postgres'))->{out},
	qr/is\ a\ copy\ of\ a\ member/x, 'doctor names the copy');

# The original is away while the copy starts, which is when a node tries to join.
$c->node(3)->stop;
$c->wait_size(2, 1, 2);
$c->node($copy)->restart;
$c->wait_sql($copy, $is_copy);
$c->refuses($copy, 'INSERT INTO t VALUES (1)', '55000', qr/is\ a\ copy\ of\ a\ member/x,
	'the copy accepts no write');
$c->start_node(3);
$c->wait_synced(3);
is($c->sql(1, $address), $c->address(3), 'the original has its place again');

# ---- the operator replaces the original ----
$c->node(3)->stop;
$c->wait_size(2, 1, 2);
$c->join_node($copy, 1);
$c->sql($copy, 'INSERT INTO t VALUES (1)');
is($c->sql(1, $address), $c->address($copy), 'after mgrepl.join() the copy is the member');
$c->node($copy)->restart;
$c->wait_synced($copy);
is($c->sql($copy, 'SELECT count(*) FROM t'), 2, 'and returns by itself');

done_testing();
