# One cluster is made with SQL alone and one with mgreplctl, from equal servers.  Their nodes must
# have the same settings, access rules and roles, and give the same guarantees.

use strict;
use warnings;

use MgCluster;
use MgJoin qw(data port sockets must sql try_sql start stop);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect_outage();

# These settings hold a node's own paths and addresses.
my @own = qw(config_file data_directory hba_file ident_file port mgrepl.listen_address
  mgrepl.cluster_address);

my %facts = (
	settings => 'SELECT name, setting FROM pg_settings WHERE name <> ALL (\'{'
	  . join(',', @own) . '}\') ORDER BY 1',
	'access rules' => q{SELECT type, database, user_name, address, netmask, auth_method, error
		FROM pg_hba_file_rules WHERE user_name <> '{all}' ORDER BY line_number},
	roles => q{SELECT rolname, rolsuper, rolcanlogin, rolreplication, rolpassword IS NULL,
		ARRAY(SELECT roleid::regrole::text FROM pg_auth_members WHERE member = r.oid ORDER BY 1)
		FROM pg_authid r ORDER BY 1},
	'cluster settings' => 'SELECT * FROM mgrepl.settings ORDER BY 1, 2',
	advice => 'SELECT * FROM mgrepl.advice ORDER BY 1, 2');

sub address { return '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port(); }

sub becomes
{
	my ($name, $query, $value) = @_;
	return MgCluster::wait_for("$name: $query", sub { (try_sql($name, $query))[0] eq $value });
}

# Creates a server as an administrator would.  The timeouts suit a busy machine.
sub stock_server
{
	my ($name) = @_;

	system_or_bail(qw(initdb -E UTF8 --locale=C --data-checksums --no-sync --wal-segsize=1),
		qw(--auth-local=trust --auth-host=scram-sha-256 -D), data($name));
	append_to_file(data($name) . '/postgresql.conf', <<~"END");
		port = @{[ port($name) ]}
		unix_socket_directories = '@{[ sockets() ]}'
		listen_addresses = '127.0.0.1'
		fsync = off
		shared_buffers = 16MB
		max_connections = 20
		mgrepl.suspect_timeout = 60s
		mgrepl.inactive_timeout = 300s
		END
	return;
}

sub server_in_use
{
	my ($name) = @_;

	stock_server($name);
	append_to_file(data($name) . '/postgresql.conf',
		"timezone = 'Asia/Tokyo'\nmgrepl.node_name = 'a'\n");
	start($name);
	return sql($name, 'CREATE DATABASE shop', '\c shop',
		'CREATE UNLOGGED TABLE stock AS SELECT 1 AS id, 0 AS n',
		'ALTER TABLE stock ADD PRIMARY KEY (id)');
}

sub load_library
{
	my ($name) = @_;

	stop($name, 'fast');
	append_to_file(data($name) . '/postgresql.conf',
		"shared_preload_libraries = 'mgrepl'\nmgrepl.listen_address = '@{[ address() ]}'\n");
	start($name);
	return sql($name, 'CREATE EXTENSION mgrepl');
}

sub make_with_sql
{
	my ($first, $joiner) = @_;

	load_library($first);
	sql($first, 'SELECT mgrepl.bootstrap()');
	stock_server($joiner);
	load_library($joiner);
	return sql($joiner, "SELECT mgrepl.join('" . sql($first, q{SELECT mgrepl.invite('b')}) . "')");
}

sub make_with_mgreplctl
{
	my ($first, $joiner) = @_;
	my ($token) = must('init', '--pgdata=' . data($first), '--listen-address=' . address(),
		qw(--node-name=a --database=postgres --invite=b)) =~ /(mgrepl\d:\S+)/;

	return must('join', $token, '--pgdata=' . data($joiner), '--listen-address=' . address(),
		'--server-port=' . port($joiner), '--set=unix_socket_directories=' . sockets());
}

# Returns a function that ends the session, which has run the statements by then.
sub open_session
{
	my ($name, $statements) = @_;
	my ($in, $out) = ("$statements;\n\\echo done\n", '');
	my $psql = IPC::Run::start([ qw(psql -XAtq -d shop -h), sockets(), '-p', port($name) ],
		\$in, \$out, IPC::Run::timeout(MgCluster::limit_s()));

	$psql->pump until $out =~ /done/;
	return sub { $in .= "COMMIT;\n\\q\n"; return $psql->finish };
}

sub check_guarantees
{
	my ($way, $first, $joiner) = @_;
	my $in_shop = sub { return join "\n", try_sql(shift, '\c shop', @_) };
	my $increment = 'UPDATE stock SET n = n + 1';

	is(sql($joiner, q{SELECT string_agg(value, ' ' ORDER BY name) FROM mgrepl.status
		WHERE name IN ('encrypted', 'quorum')}), 'on voters', "$way: keys and the quorum rule");
	like(sql($joiner, 'SHOW mgrepl.sst_conninfo'), qr/channel_binding=require/,
		"$way: transfers require TLS");
	is(sql($_, 'SELECT count(*), count(error) FROM mgrepl.check_donors()'), '1|0',
		"$way: $_ has a donor") for $first, $joiner;
	is(sql($joiner, 'SHOW timezone'), 'Asia/Tokyo', "$way: the joiner has the donor's settings");

	my $commit = open_session($first, "BEGIN; SELECT pg_advisory_xact_lock(1); $increment");
	like($in_shop->($joiner, 'SELECT pg_try_advisory_lock(1)'), qr/^f$/m,
		"$way: an advisory lock has one holder");
	like($in_shop->($joiner, q{SET lock_timeout = '100ms'}, $increment), qr/lock timeout/,
		"$way: a writer waits for another node's");
	$commit->();
	like($in_shop->($joiner, 'SELECT n FROM stock'), qr/^1$/m,
		"$way: a read sees the commit, in a table that was unlogged");
	like($in_shop->($joiner, 'BEGIN', q{PREPARE TRANSACTION 'p'}), qr/prepared transactions are/,
		"$way: prepared transactions stay disabled");

	sql($joiner, 'CREATE DATABASE crm', '\c crm', 'CREATE TABLE t AS SELECT 7 AS id');
	ok(MgCluster::wait_for('the new database',
			sub { (try_sql($first, '\c crm', 'TABLE t'))[0] eq '7' }),
		"$way: a new database is replicated");

	stop($joiner, 'immediate');
	like($in_shop->($first, q{SET statement_timeout = '1s'}, $increment), qr/ERROR|FATAL/,
		"$way: one of two disks acknowledges no commit");
	return stop($first);
}

server_in_use($_) for qw(sql_a ctl_a);
make_with_sql(qw(sql_a sql_b));
make_with_mgreplctl(qw(ctl_a ctl_b));
for my $name (qw(sql_a sql_b ctl_a ctl_b))
{
	becomes($name, 'SELECT count(*) FROM mgrepl.members WHERE synced AND weight > 0', 2);
	becomes($name, q{SELECT count(*) FROM pg_roles WHERE rolname ^@ 'mgrepl_join_'}, 0);

	# A member adds mgrepl to this setting, and leaves it to the next reload.
	becomes($name, q{SELECT pg_reload_conf(), current_setting('session_preload_libraries')},
		't|mgrepl');
}

for my $node (qw(a b))
{
	for my $fact (sort keys %facts)
	{
		my %balance;

		$balance{$_}++ for split /\n/, sql("sql_$node", $facts{$fact});
		$balance{$_}-- for split /\n/, sql("ctl_$node", $facts{$fact});
		is(join("\n", map { ($balance{$_} > 0 ? 'SQL' : 'mgreplctl') . " only: $_" }
			  grep { $balance{$_} } sort keys %balance), '', "node $node has the same $fact");
	}
	like(sql("sql_$node", $facts{'access rules'}), qr/^hostssl.*\+mgrepl_transfer/,
		'... and its rules admit transfers');
}

check_guarantees('SQL', qw(sql_a sql_b));
check_guarantees('mgreplctl', qw(ctl_a ctl_b));

done_testing();
