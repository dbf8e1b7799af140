# A member's files are set back in place, as by the rollback of a volume, to a moment since its
# last start.  Only the other members' memory of its acknowledgements can reveal that.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/the cluster lacks transactions/);

# Of two members, neither can evict the other while it is away.
my $c = MgCluster->new(nodes => 2, setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $files = $c->node(2)->data_dir;
my $snapshot = PostgreSQL::Test::Utils::tempdir();
my @in_place = qw(rsync -a --modify-window=-1 --inplace --delete --exclude=postmaster.pid);
my $id = q{SELECT id FROM mgrepl.members WHERE name = 'n2'};
my $before = $c->sql(1, $id);

$c->pause(2);
system_or_bail(@in_place, "$files/", "$snapshot/");
$c->resume(2);
$c->wait_synced($_) for 1, 2;
$c->sql(1, "SET mgrepl.durability = 'all'; INSERT INTO t VALUES ($_)") for 1 .. 3;
$c->kill_node(2);
system_or_bail(@in_place, "$snapshot/", "$files/");
$c->start_node(2);
$c->wait_synced(2);

$c->log_like(2, qr/its disk was rolled back/, 'the node is told');
cmp_ok($c->sql(1, $id), '>', $before, 'it has joined as a new member');
$c->same_content('after the rollback');

done_testing();
