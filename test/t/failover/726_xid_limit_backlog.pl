# Multixact IDs raise the condition xid_limit too.  A node without XIDs that has a backlog cannot
# reach the end of a prepared transaction, and a rebuild brings it back.

use strict;
use warnings;

use MgCluster;
use MgXids;
use Test::More;

my $c = MgCluster->new(
	calm => 1,
	conf => $MgCluster::transfer_conf .
	  "autovacuum = off\nmgrepl.stall_timeout = 1s\nmgrepl.drain_grace = 0\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY)');

# ---- multixacts ----
MgXids::lower_multixact_limit($c, 3, 1000);
like(MgXids::wait_condition($c, 3, 3, 'xid_limit'), qr/^1000 multixact IDs are left .*run VACUUM/,
	'the condition names multixacts');
$c->refuses(3, 'INSERT INTO t VALUES (1)', '54000', qr/wraparound/, 'the node refuses writes');

# The lowered limit is not in the catalogs.  It is recomputed only if datfrozenxid advances.
$c->sql(3, 'VACUUM FREEZE');
MgXids::wait_frozen($c, 3);
ok($c->try(3, 'INSERT INTO t VALUES (1)')->{ok}, 'VACUUM ends that');

# ---- a backlog before the end of a prepared transaction ----
$c->sql(1, q{BEGIN; INSERT INTO t VALUES (2); PREPARE TRANSACTION 'forgotten'});
$c->settle;
MgXids::lower_xid_limit($c, 3, 0);
$c->sql(1, 'INSERT INTO t VALUES (3)');
MgXids::wait_condition($c, 1, 3, $_) for qw(xid_limit apply_stalled);
ok($c->try(1, q{COMMIT PREPARED 'forgotten'})->{ok}, 'the others end the transaction');
is($c->sql(3, 'SELECT gid FROM pg_prepared_xacts'), 'forgotten', 'the stalled node cannot');

MgLogs::expect_outage();
my $rebuild = MgCluster::tool('', 'rebuild', '-d', $c->node(1)->connstr('postgres'),
	'--drain-timeout=1', $c->sql(3, 'SHOW mgrepl.node_name'));
is($rebuild->{exit}, 0, 'mgreplctl rebuild needs no XID') or diag($rebuild->{out}, $rebuild->{err});
$c->wait_synced(3);
$c->sql(3, 'INSERT INTO t VALUES (4)');
is($c->sql(3, 'SELECT count(*) FROM t'), 4, 'the node has all rows, and writes');

done_testing();
