# Servers with only the library and their addresses form a cluster by SQL.  Each gets the transfer
# role's password and records and its own certificate, whether it was empty or a standby.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect_outage();
MgLogs::expect(qr/has subscription "feed"/, qr/were not subscribed|is not connected/);

my $bound = 'user=mgrepl_transfer passfile=mgrepl.pgpass'
  . ' sslmode=require channel_binding=require sslrootcert=/nonexistent';
my $logins = q{SELECT count(*) FROM pg_roles WHERE rolname ^@ 'mgrepl_join_'};
my $donors = q{SELECT string_agg(coalesce(error, donor), ' ' ORDER BY donor)
	FROM mgrepl.check_donors()};

sub configure
{
	my ($node, $more) = @_;
	my $port = PostgreSQL::Test::Cluster::get_free_port();

	# Only the first three settings are needed.  The others suit this test and a busy machine.
	$node->append_conf('postgresql.conf', <<~"END" . ($more // ''));
		shared_preload_libraries = 'mgrepl'
		listen_addresses = '127.0.0.1'
		mgrepl.listen_address = '127.0.0.1:$port'
		mgrepl.suspect_timeout = 60s
		mgrepl.inactive_timeout = 300s
		max_connections = 30
		wal_keep_size = 64MB
		shared_buffers = 16MB
		END
	return $node;
}

sub stock_server
{
	my ($name, $more) = @_;
	my $node = PostgreSQL::Test::Cluster->new($name);

	$node->init(allows_streaming => 1,
		extra => [qw(--encoding=UTF8 --locale=C --wal-segsize=1 --auth-host=reject)]);
	configure($node, $more)->start;
	return $node;
}

# Returns the output, or the messages of a failure.
sub sql
{
	my ($node, $sql, $database) = @_;
	my ($status, $out, $err) = $node->psql($database // 'main', $sql);
	return $status == 0 ? $out : $err;
}

sub becomes
{
	my ($node, $sql, $value, $name) = @_;
	my $last;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $done = eval { MgCluster::wait_for($name, sub { ($last = sql($node, $sql)) eq $value }) };
	return ok($done, $name) || diag($last);
}

sub file
{
	my ($node, $name) = @_;
	return slurp_file($node->data_dir . "/$name");
}

sub rewrite
{
	my ($node, $name, $text) = @_;
	truncate $node->data_dir . "/$name", 0;
	return append_to_file($node->data_dir . "/$name", $text);
}

sub records
{
	my ($node) = @_;
	return join ',', file($node, 'pg_hba.conf') =~ /^(\w+) \S+ \+mgrepl_transfer (\S+)/mg;
}

# ---- the first node, which has no keys on loopback until it invites a node ----
my $first = stock_server('first', "mgrepl.database = 'main'\nmgrepl.cluster_name = 'shop'\n");
sql($first, 'CREATE DATABASE main', 'postgres');
sql($first, 'CREATE EXTENSION mgrepl; CREATE TABLE t (id int PRIMARY KEY)');
$first->backup('standby');
sql($first, q{CREATE SUBSCRIPTION feed CONNECTION '' PUBLICATION p
	WITH (connect = false, slot_name = NONE, two_phase)}, 'postgres');
my (undef, $gtid, $messages) = $first->psql('main', 'SELECT mgrepl.bootstrap()');
like($gtid, qr/^[-\w]+:\d+$/, 'a cluster begins');
like($messages, qr/WARNING: .*"postgres" has subscription "feed", which will stop/,
	'... with the warnings of mgreplctl init');
is(sql($first, 'DROP SUBSCRIPTION feed', 'postgres'), '', '... whose advice can be followed');
like(sql($first, q{SET mgrepl.transfer_networks = '10.0.0.1'}), qr/prefix length/,
	'a network is checked');

my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($first, 'standby', has_streaming => 1);
rewrite($standby, 'postgresql.conf', file($standby, 'postgresql.conf') =~ s/^.*'shop'$//mr);
configure($standby)->start;

append_to_file($first->data_dir . '/server.key', "not mine\n");
like(sql($first, q{SELECT mgrepl.invite('b')}), qr/server.key" exists/,
	"an operator's key file is not replaced");
unlink $first->data_dir . '/server.key';
my $replaced = sql($first, q{SET mgrepl.transfer_networks = '127.0.0.0/8, ::1/128';
	SELECT mgrepl.invite('b')});
like($replaced, qr/^mgrepl3:/, 'the repeated invitation gives the cluster keys and TLS');
is(records($first), 'hostssl,127.0.0.0/8,hostssl,::1/128,hostnossl,all', '... and records');
is(sql($first, 'SHOW mgrepl.sst_conninfo'), $bound, '... and transfers need no setting');
my $token = sql($first, q{SELECT mgrepl.invite('b')});
is(sql($first, $logins), 1, 'only the latest token of a node has a login');

# ---- an empty server, without a name or the main database ----
my $empty = stock_server('empty');
sql($empty, 'CREATE EXTENSION mgrepl', 'postgres');
like(sql($empty, "SELECT mgrepl.join('$replaced')", 'postgres'), qr/token is mistyped, used/,
	'a replaced token is refused');
is(sql($empty, "SELECT mgrepl.join('$token')", 'postgres'), '', 'an empty server joins');
becomes($empty, 'SELECT node_state FROM mgrepl.stat_node', 'SYNCED', '... and becomes SYNCED');
my $names = q{SELECT current_setting('mgrepl.node_name'), current_setting('mgrepl.cluster_name'),
	current_setting('mgrepl.database'), current_setting('mgrepl.cluster_address') <> ''};
is(sql($empty, $names), 'b|shop|main|t', '... with the names and addresses of the token');
becomes($first, $logins, 0, 'the used login is dropped');

# ---- a promoted standby, which needs no copy and no restart ----
$token = sql($first, q{SELECT mgrepl.invite('c')});
$first->wait_for_catchup($standby->name, 'replay', $first->lsn('write'));
$standby->promote;
$first->append_conf('postgresql.conf', "datestyle = 'iso, dmy'\nlock_timeout = 40min");
my $started = sql($standby, 'SELECT pg_postmaster_start_time()');
unlike(sql($standby, "SELECT mgrepl.join('$token')"), qr/ERROR/, 'a promoted standby joins');
becomes($standby, 'SELECT node_state, pg_postmaster_start_time() FROM mgrepl.stat_node',
	"SYNCED|$started", '... without a restart');
is(sql($standby, $names), 'c|shop|main|t', '... with the names of the token');
is(sql($standby, 'SELECT count(*) FROM pg_settings WHERE pending_restart AND name ~ $$_name$$'),
	0, '... which need no restart either');
becomes($standby, 'SHOW datestyle; SHOW lock_timeout; SHOW mgrepl.prepared_transactions',
	"ISO, DMY\n40min\noff", "... and with the member's settings");

# ---- all nodes are alike ----
for my $node ($empty, $standby)
{
	is(records($node), records($first), $node->name . ' has the records');
	is(sql($node, 'SHOW mgrepl.sst_conninfo'), $bound, '... and the options');
	isnt(file($node, 'server.key'), file($first, 'server.key'), '... and its own certificate');
}
becomes($first, $donors, 'b c', 'both can be donors');

rewrite($empty, 'pg_hba.conf', file($empty, 'pg_hba.conf') =~ s/^.*mgrepl_transfer.*\n//mgr);
sql($empty, 'ALTER SYSTEM RESET ssl; SELECT pg_reload_conf()');
ok(MgCluster::wait_for('the records', sub { records($empty) eq records($first) }),
	'a node restores lost records');
becomes($first, $donors, 'b c', '... and TLS');

$empty->stop;
unlink map { $empty->data_dir . "/server.$_" } qw(crt key);
$empty->start;
becomes($first, $donors, 'b c', 'a node that has lost its certificate starts with a new one');

sql($standby, 'ALTER SYSTEM SET ssl = off; SELECT pg_reload_conf()');
becomes($first, "SELECT ($donors) ~ '^b .*SSL was required'", 't',
	'a donor without TLS is refused');

done_testing();
