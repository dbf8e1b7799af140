# pg_xact_status() and txid_status() return the truth or NULL, although the commit log calls a
# replayed transaction aborted, and a state transfer brings the XIDs of another node.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1,
	conf => $MgCluster::transfer_conf . "mgrepl.gcache_dir = 'pgsql_tmp.mgrepl'\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY)');

sub status
{
	my ($node, $xid) = @_;
	return $c->sql($node, "SELECT DISTINCT coalesce(s, 'null') "
		  . "FROM unnest(ARRAY[pg_xact_status('$xid'), txid_status($xid)]) s");
}

# Runs SQL on node 1 while no majority can receive it, and abandons the wait.  Returns the XID.
sub abandon
{
	my ($sql) = @_;
	my $s = $c->session(1);

	# A transparent statement would not start without a majority.
	$s->run(q{SET mgrepl.mode = optimistic; SET mgrepl.commit_timeout = '300ms'});
	$c->pause(2, 1);
	my $r = MgCluster::wait_for('the writeset to be sent', sub {
		my $try = $s->run("DO \$\$BEGIN RAISE NOTICE 'xid %', pg_current_xact_id(); $sql; END\$\$");
		return ($try->{sqlstate} // '') eq '08007' && $try });
	$s->quit;
	return ($r->{err} =~ /xid (\d+)/)[0];
}

my $replayed = abandon('INSERT INTO t VALUES (1)');
$c->resume(2);
$c->wait_sql(1, 'TABLE t', 1);
$c->settle;
is(status(1, $replayed), 'committed', 'a transaction that an applier has replayed');

my $marking = abandon(q{INSERT INTO t VALUES (2); PERFORM mgrepl.mark('m')});
$c->resume(2);
$c->sql(1, 'INSERT INTO t VALUES (3)');
is($c->sql(1, 'SELECT count(*) FROM t WHERE id = 2'), 0, 'an abandoned mark ends its transaction');
is(status(1, $marking), 'aborted', 'which is aborted, although the mark was set');

my $lost = abandon('INSERT INTO t VALUES (4)');
my $provider = $c->provider_pid(1);
kill 'TERM', $provider;
$c->resume(2);
$c->wait_new_provider(1, $provider);
$c->wait_synced($_) for $c->all;
$c->sql(1, 'INSERT INTO t VALUES (5)');
my $truth = $c->sql(1, 'SELECT count(*) FROM t WHERE id = 4') ? 'committed' : 'aborted';
like(status(1, $lost), qr/^(?:null|$truth)$/, 'a transaction in flight at a provider restart');

# With a wrong database, the moment before the provider is initialized does not end.
for my $mode (qw(fast immediate))
{
	$c->node(1)->stop($mode);
	$c->node(1)->append_conf('postgresql.conf', q{mgrepl.database = 'missing'});
	$c->start_node(1);
	is(status(1, $replayed), 'null', "$mode stop: the replayed transaction is not called aborted");
}
my $early = $c->sql(1, 'SELECT pg_current_xact_id()');
is(status(1, $early + 100), 'null', 'an XID that a crash may have lost is not an error');
$c->node(1)->stop;
$c->node(1)->append_conf('postgresql.conf', q{mgrepl.database = 'main'});
$c->start_node(1);
$c->wait_synced($_) for $c->all;
is(status(1, $replayed), 'null', 'nor is it called aborted after the provider has started');
is(status(1, $early), 'null', 'an XID that may have been assigned twice is not called committed');

# Node 2 gets ahead of its donor, rolls back, and is rebuilt.
sub commit_until
{
	my ($node, $xid) = @_;
	$c->sql($node, "SET synchronous_commit = off;\nDO \$\$BEGIN "
		  . "WHILE pg_current_xact_id() <= '$xid' LOOP COMMIT; END LOOP; END\$\$");
	return;
}
commit_until(2, $c->sql(1, 'SELECT txid_current()') + 35_000);
my $aborted = $c->sql(2, 'BEGIN; SELECT pg_current_xact_id(); ROLLBACK');
is(status(2, $aborted), 'aborted', 'a transaction that was rolled back');
my $started = $c->sql(2, 'SELECT pg_postmaster_start_time()');
$c->sql(2, 'SELECT mgrepl.leave()');
$c->command(2, q{SELECT mgrepl.rebuild('gcomm://} . $c->address(1) . q{')});
MgCluster::wait_for('the restart on the copy', sub {
	return $c->try(2, "SELECT pg_postmaster_start_time() > '$started'")->{out} eq 't' }, 120);
$c->wait_synced(2, 120);
commit_until(2, $aborted);
is(status(2, $aborted), 'null', 'is not called committed after a state transfer');
is(status(2, $c->sql(2, 'INSERT INTO t VALUES (6) RETURNING pg_current_xact_id()')),
	'committed', 'while a new transaction is');

done_testing();
