# A node that was away comes back to a cluster whose keys have changed.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;

sub tool
{
	my ($input, @args) = @_;
	my %r = (out => '', err => '');
	IPC::Run::run([ 'mgreplctl', @args ], '<', \$input, '>', \$r{out}, '2>', \$r{err}, IPC::Run::timeout(MgCluster::limit_s(120)));
	$r{exit} = $? >> 8;
	return \%r;
}

tool('', 'keygen', '--name=n1', "$dir/n1.key")->{exit} == 0 or die 'no key was made';
my $c = MgCluster->new(nodes => 1, conf => $MgCluster::transfer_conf, node_conf => { 1 => "mgrepl.key_file = '$dir/n1.key'\n" },
	setup => 'CREATE TABLE t (id serial PRIMARY KEY)');

sub add_invited
{
	my $i = $c->add_place;
	my $r = tool($c->sql(1, "SELECT mgrepl.invite('n$i')"), 'join', '--token=-', '--pgdata=' . $c->node($i)->data_dir,
		'--listen-address=' . $c->address($i), '--server-port=' . $c->node($i)->port, '-U', 'postgres');
	$r->{exit} == 0 or die "$r->{out}$r->{err}";
	$c->start_node($i);
	$c->wait_synced($i);
	return;
}

sub writes { my ($i) = @_; $c->wait_synced($i); return $c->try($i, 'INSERT INTO t DEFAULT VALUES')->{ok}; }

# ---- the leader came while a node was away ----
add_invited();
$c->wait_sql(2, 'SELECT count(*) FROM mgrepl.keys', 2);
$c->node(2)->stop;
$c->wait_size(1, 1);
add_invited();
$c->wait_sql(3, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0', 2);
$c->node(1)->restart;
$c->wait_synced(1);
is($c->leader(1), 3, 'a node leads that came while n2 was away');
$c->node(2)->start;
ok(writes(2), 'n2 comes back by itself');

$c->wait_size(3);
$c->settle;
$c->same_content;
done_testing();
