# The helpers of test/lib wait for the conditions on which their callers rely.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1, main => 'postgres', setup => 'CREATE TABLE t (a int)');
my $session = $c->session(1);

# A long file delays the postmaster's signal to the session.
$c->node(1)->append_conf('postgresql.conf', "#\n" x 2_000_000);
$c->alter_system(1, work_mem => '7MB');
is($session->run('SHOW work_mem')->{out}, '7MB', 'an open session sees a reloaded setting at once');
$c->alter_system(1, work_mem => undef);
is($session->run('SHOW work_mem')->{out}, '4MB', '... and a reset one');
$session->quit;

is($c->node(1)->psql('missing', "SELECT;\n" x 100_000), 2, 'psql may exit without reading its script');

$c->pause_appliers(2);
$c->unconfirmed(1, 'CREATE TABLE u (); INSERT INTO t SELECT generate_series(1, 1000)');
my $seqno = $c->status(1, 'committed_seqno');
MgCluster::wait_for('the delivery', sub { $c->status(2, 'delivered') >= $seqno });
$c->resume(2);
$c->pause_appliers(2);
cmp_ok($c->status(2, 'committed_seqno'), '>=', $seqno, 'appliers finish their work before a pause');
$c->resume(2);

done_testing();
