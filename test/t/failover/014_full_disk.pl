# The disk under the writeset log of one node is full, of the leader first, then
# of a follower.  When the log needs a file more than there is room for, the node
# stops to acknowledge, the others go on without it; with room again it comes back
# by itself.  A log that has its full size needs no room: it writes over its
# oldest files, and the node stays a member.  Only its own clients are told of the
# disk, when what they commit is too large for memory.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLoad;
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $disk = "$PostgreSQL::Test::Utils::tmp_check/disk";
mkdir $disk or die "$disk: $!";
$disk = Cwd::abs_path($disk);
MgNetns::mount_disk($disk, 240);

# As large as it may become the log does not fit on the disk.
my $c = MgCluster->new(
	nodes     => 3,
	conf      => "mgrepl.disk_reserve = 0\nmgrepl.gcache_size = '1GB'\nlog_min_error_statement = panic\n",	# the statements are long
	node_conf => { 1 => "mgrepl.gcache_dir = '$disk/gcache'\n", map { $_ => "mgrepl.gcache_dir = 'pgsql_tmp.mgrepl'\n" } 2, 3 },
	setup     => $MgLoad::tables);

my $offset = 0;

sub room_again
{
	unlink "$disk/filler" or die "filler: $!";
	return MgLoad::now();
}

for my $who (qw(leader follower))
{
	my $name = "the disk of the $who is full";
	is($c->leader(2) == 1 ? 'leader' : 'follower', $who, "$name: node 1 it is");

	# Some files of the log are made in advance: the load fills these first.
	my $load = MgLoad->start($c, rate => 60, pad => 50_000);
	my $full_at = MgLoad::now();

	cmp_ok(MgNetns::fill_disk($disk), '>', 0, "$name: no room is left");
	ok(eval { $c->wait_sql(1, q{SELECT value <> 'SYNCED' FROM mgrepl.status WHERE name = 'node_state'}, 't'); 1 },
		"$name: node 1 is out of the primary component") or diag($@);
	$c->refuses(1, 'UPDATE hot SET v = v WHERE id = 1', '57P03|55000', qr/does not accept writes|not ready for writes/, "$name: node 1 takes no writes");
	my $out_at = MgLoad::now();
	$load->wait_for_ack($_, $out_at) for 2, 3;
	my $until = MgLoad::now();
	for my $i (2, 3)
	{
		my $gap = $load->gap($i, $full_at, $until);
		cmp_ok($gap, '<', MgCluster::limit_s(3), sprintf "$name: node $i goes on, longest time without a commit %.2f s", $gap);
	}
	$c->log_like(1, qr/FATAL: .* the writeset log in .* failed: No space left/,
		"$name: node 1 says why", $offset);
	my $free_at = room_again();
	ok(eval { $c->wait_synced(1); $load->wait_for_ack(1, $free_at); 1 }, "$name: with room again it comes back by itself") or diag($@);
	$offset = -s $c->node(1)->logfile;
	$c->wait_size(3);
	$load->check($name);
}

# ---- a log that has its full size ----
{
	my $name = 'the disk of a log of full size is full';
	$c->alter_system($_, 'mgrepl.gcache_size' => '64MB') for $c->all;
	my $load = MgLoad->start($c, rate => 60, pad => 50_000);
	$c->wait_sql(1, q{SELECT value::bigint <= 64 * 1024 * 1024 FROM mgrepl.status WHERE name = 'log_bytes'}, 't');
	my $first = $c->status(1, 'log_first');
	MgCluster::wait_for('a file that is used again', sub { $load->poll; $c->status(1, 'log_first') > $first });
	MgNetns::fill_disk($disk);
	my $full_at = MgLoad::now();
	my $last = $c->status(1, 'log_last');

	# More than all its files hold.
	MgCluster::wait_for('a log that is written anew', sub { $load->poll; $c->status(1, 'log_first') > $last });
	is($c->status(1, 'node_state'), 'SYNCED', "$name: node 1 is a member all the while");
	my $r = $c->try(1, 'UPDATE hot SET v = v WHERE id = 1');
	ok($r->{ok}, "$name: a small transaction on node 1 is committed") or diag($r->{err});
	my @refused = grep { $_->{outcome} ne 'a' && $_->{sqlstate} !~ /^40/ && $_->{sent} > $full_at } @{ $load->poll };
	is(join(' ', sort keys %{ { map { ("node $_->{node}: $_->{outcome} $_->{sqlstate}" => 1) } @refused } }), 'node 1: r 53100', "$name: large ones are refused there, nowhere else");
	my $free_at = room_again();
	ok(eval { $load->wait_for_ack(1, $free_at); 1 }, "$name: with room again they are committed") or diag($@);
	$load->check($name);
}

is(join('', grep { /PANIC|TRAP|inconsistent/i } $c->unexpected_log), '', 'no process crashed, no node became inconsistent');
done_testing();
