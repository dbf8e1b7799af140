# A forgotten prepared transaction exhausts the XIDs of one node, of a majority, and of all nodes.
# The nodes warn, then refuse writes, and can still end the transaction when no XID is left.

use strict;
use warnings;

use MgCluster;
use MgXids;
use Test::More;

my $c = MgCluster->new(calm => 1, conf => "autovacuum_naptime = 1s\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $rows = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM t};

$c->sql(1, q{BEGIN; INSERT INTO t VALUES (-1); PREPARE TRANSACTION 'forgotten'});
$c->sql(1, q{BEGIN; INSERT INTO t VALUES (0); PREPARE TRANSACTION 'rows'});
$c->sql(1, q{BEGIN; CREATE TABLE late (id int); PREPARE TRANSACTION 'ddl'});
$c->settle;

# ---- the warning ----
MgXids::leave($c, 3, 1_800_000_000);
like(MgXids::wait_condition($c, 1, 3, 'xid_age'),
	qr/prepared transaction "forgotten" in database "postgres" holds .*ROLLBACK PREPARED/,
	'the warning names the oldest prepared transaction and the remedy');
ok($c->try(3, 'INSERT INTO t VALUES (1)')->{ok}, 'the node still accepts writes');

# ---- one node is down to its reserve ----
MgXids::leave($c, 3, 5_000_000);
like(MgXids::wait_condition($c, 1, 3, 'xid_limit'), qr/"forgotten"/, 'the limit names it too');
$c->refuses(3, $_, '54000', qr/too close to transaction ID wraparound/, "that node refuses $_")
  for 'INSERT INTO t VALUES (99)', 'CREATE TABLE refused ()', 'SELECT lo_create(0)';
$c->sql(1, 'INSERT INTO t VALUES (2); CREATE TABLE other ()');
is($c->sql(3, $rows), '1 2', 'it applies the writes of the others');
is($c->sql($_, 'SHOW in_hot_standby'), $_ == 3 ? 'on' : 'off', "host lists and node $_") for 1, 3;

# ---- a majority is ----
MgXids::leave($c, 2, 5_000_000);
MgXids::wait_condition($c, 1, 2, 'xid_limit');
$c->refuses(1, 'INSERT INTO t VALUES (99)', '54000', qr/wraparound is imminent on \S+, \S+$/,
	'the last node builds no backlog for the others');

# ---- no node has an XID ----
like(MgXids::exhaust($c, $_), qr/wraparound/, "node $_ has no XID left") for $c->all;
MgXids::wait_condition($c, 2, 1, 'xid_limit');
is($c->sql($_, $rows), '1 2', "node $_ reads") for $c->all;
is($c->sql(1, "BEGIN ISOLATION LEVEL SERIALIZABLE; $rows; COMMIT"), '1 2', 'also as SERIALIZABLE');
is($c->sql(1, 'SELECT pg_try_advisory_xact_lock(1)'), 't', 'advisory locks work');
$c->wait_sql(3, 'SHOW in_hot_standby', 'off');
pass('host lists keep a node when no other is better');

$c->sql(1, q{SELECT mgrepl.mark('at the limit')});
my $seqno = $c->settle;
is($c->sql($_, qq{SELECT remote_lsn - '0/0' >= $seqno FROM pg_replication_origin_status
	WHERE external_id ~ '^mgrepl_[-0-9a-f]{36}\$'}), 't', "node $_ stores its position") for 2, 3;

$c->sql(2, q{COMMIT PREPARED 'rows'});
$c->sql(3, q{COMMIT PREPARED 'ddl'});
is($c->sql($_, "$rows; SELECT count(*) FROM late"), "0 1 2\n0", "COMMIT PREPARED reaches node $_")
  for $c->all;
$c->sql(1, q{ROLLBACK PREPARED 'forgotten'});
$c->settle;
is($c->sql($_, 'SELECT count(*) FROM pg_prepared_xacts'), 0, "ROLLBACK PREPARED reaches node $_")
  for $c->all;

# ---- recovery ----
$c->sql($_, 'VACUUM (TRUNCATE off)') for $c->all;
MgXids::wait_frozen($c, $_) for $c->all;
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.conditions', 0) for $c->all;
$c->sql($_, "INSERT INTO t VALUES (10 + $_)") for $c->all;
is($c->sql(1, $rows), '0 1 2 11 12 13', 'all nodes write again');

done_testing();
