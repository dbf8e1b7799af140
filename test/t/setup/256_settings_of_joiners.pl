# A joiner gets the cluster's settings by every method, and the mode unless it sets one.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

# Only the first node has these, in a file that no copy has.
my $etc = PostgreSQL::Test::Utils::tempdir;
append_to_file("$etc/first.conf", "max_prepared_transactions = 300\nmgrepl.mode = optimistic\nmgrepl.databases = 'postgres'\n");

# Without keys, mgreplctl join needs no token.
my $c = MgCluster->new(nodes => 1, calm => 1, built_in => 1, main => 'postgres', keys => 0,
	conf      => $MgCluster::transfer_conf,
	node_conf => { 1 => "include '$etc/first.conf'\n" });
$c->sql(1, q{SELECT mgrepl.set('max_connections', '123'), mgrepl.set('search_path', '"a''b", public'), mgrepl.reset('work_mem')});
$c->wait_sql(1, q{SELECT state FROM mgrepl.settings WHERE name = 'max_connections'}, 'pending restart');
$c->node(1)->restart;
$c->wait_synced(1);

my $show = 'SELECT ' . join ', ', map { "current_setting('$_')" } qw(mgrepl.mode mgrepl.databases search_path);
my $same = q{optimistic|postgres|"a'b", public};
my $limits = q{SELECT current_setting('max_connections'), current_setting('max_worker_processes')};

# ---- a base backup made by hand ----
my $copy = $c->add_place;
$c->node(1)->backup('copy');
$c->node($copy)->init_from_backup($c->node(1), 'copy');
my $file = $c->node($copy)->data_dir . '/postgresql.conf';
my $text = slurp_file($file) =~ s/^include .*//mr;
unlink $file;
append_to_file($file, "${text}mgrepl.node_name = 'n$copy'\nmgrepl.listen_address = '" . $c->address($copy) . "'\n");
$c->start_node($copy);
is($c->sql($copy, $show), $same, 'a base backup has the mode from its start');
is($c->sql($copy, $limits), $c->sql(1, $limits), '... and the limits');
$c->join_node($copy);
$c->node($copy)->restart;
$c->wait_synced($copy);
is($c->sql($copy, $show), $same, '... and keeps the mode');

# ---- state transfers ----
my $files = $c->add_lone(conf => "mgrepl.mode = transparent\nmgrepl.sst_donor = n1\n");
$c->sql($files, q{ALTER SYSTEM SET work_mem = '6MB'});
$c->join_by_snapshot($files);
is($c->sql($files, $show), $same =~ s/optimistic/transparent/r, "a transfer keeps the joiner's own mode");
is($c->sql($files, $limits), $c->sql(1, $limits), '... raises its limits');
is($c->sql($files, 'SHOW max_prepared_transactions'), 300, '... also one that only the donor has');
is($c->sql($files, 'SHOW work_mem'), '6MB', '... and ignores an earlier reset');

$c->sql(1, q{SELECT mgrepl.set('mgrepl.hba_rules', 'host all legacy all md5')});
my $dump = $c->add_lone(conf => "mgrepl.sst_method = dump\nmgrepl.sst_donor = n1\n");
$c->join_by_snapshot($dump);
is($c->sql($dump, $show), $same, 'a dump brings the mode');
ok($c->wait_sql($dump, q{SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{legacy}'}, 1),
	'... and the encrypted access rules');
like($c->sql($dump, "SELECT finding FROM mgrepl.advice WHERE node = 'n$dump' ORDER BY 1"),
	qr/wait for a restart: max_connections/, '... and reports what needs a restart');

# ---- differences that change results or auditing ----
append_to_file($file, "timezone = 'America/Lima'\nlog_statement = ddl\npgaudit.log = write\nwork_mem = 5MB\n");
$c->node($copy)->reload;
ok( $c->wait_sql(1, q{SELECT string_agg(split_part(finding, ' ', 2), ' ' ORDER BY finding COLLATE "C") FROM mgrepl.advice
		WHERE finding ~ '^setting (TimeZone|log_statement|pgaudit.log|work_mem) differs'},
		'TimeZone log_statement pgaudit.log'),
	'mgrepl.advice reports the settings that must agree');

# ---- mgreplctl join, into a cluster of Debian's ----
SKIP:
{
	skip 'postgresql-common is not installed', 9 if !-x '/usr/bin/pg_conftool';
	append_to_file("$etc/first.conf", "session_preload_libraries = auto_explain\n");
	$c->node(1)->reload;
	$c->wait_sql(1, 'SHOW session_preload_libraries', 'auto_explain, mgrepl');
	my @rules = map { "host all $_ all md5" } qw(a b);
	$c->sql(1, "SELECT mgrepl.set('mgrepl.hba_rules', '$rules[0]; $rules[1];')");
	$c->wait_sql(1, q{SELECT current_setting('mgrepl.hba_rules') ~ ' a '}, 't');
	$c->sql(1, "ALTER SYSTEM SET $_") for 'search_path = own', 'mgrepl.weight = 2';
	append_to_file("$etc/first.conf", "timezone = 'Asia/Tokyo'\nmax_locks_per_transaction = 80\n");
	my $data = "$etc/data";
	my ($port, $group_port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1, 2;
	my $own = "$etc/" . $c->major . '/main';
	mkdir $_ or BAIL_OUT("$_: $!") for "$etc/" . $c->major, $own, $data;
	my $mark = " # managed by mgreplctl hba\n";
	append_to_file("$own/pg_hba.conf", "host all revoked all md5${mark}local all all trust\n");
	append_to_file("$own/postgresql.conf", "data_directory = '$data'\nhba_file = '$own/pg_hba.conf'\n"
		  . "unix_socket_directories = '${\ $c->node(1)->host}'\nfsync = off\n"
		  . "port = $port\nmgrepl.mode = transparent\nmax_locks_per_transaction = 90\ntimezone = 'Etc/UTC'\n");
	local $ENV{PG_CLUSTER_CONF_ROOT} = $etc;

	# The real pg_ctlcluster would run the system's server instead of the one under test.
	mkdir "$etc/bin" or BAIL_OUT("bin: $!");
	append_to_file("$etc/bin/pg_ctlcluster", qq{#!/bin/sh
exec pg_ctl -s -D '$data' -l '$etc/log' -o '--config_file=$own/postgresql.conf' "\$3"\n});
	chmod oct 755, "$etc/bin/pg_ctlcluster";
	local $ENV{PATH} = "$etc/bin:$ENV{PATH}";

	my @join = ('-D', $data, '--bindir', $c->node(1)->config_data('--bindir'), '--start', '--weight=0',
		'--donor', $c->node(1)->connstr('postgres'), "--listen-address=127.0.0.1:$group_port");
	my $before = slurp_file("$own/postgresql.conf");
	$c->sql(1, q{ALTER SYSTEM SET session_preload_libraries = auto_explain, absent});
	my $refused = MgCluster::tool('', 'join', @join, qw(-- --no-sync));
	$c->sql(1, q{ALTER SYSTEM SET session_preload_libraries = auto_explain, mgrepl});
	like("$refused->{exit}: $refused->{err}", qr/^5: .*"absent" of session_preload_libraries/s,
		'join refuses a session library that this machine lacks');
	is(slurp_file("$own/postgresql.conf"), $before, '... and leaves postgresql.conf as it was');

	my $r = MgCluster::tool('', 'join', @join, qw(-- --no-sync));
	my $ask = sub {
		return (run_command([ qw(psql -XAt -d postgres -h), $c->node(1)->host, '-p', $port, '-c', $_[0] ]))[0];
	};
	is($r->{exit}, 0, 'mgreplctl join') or diag($r->{err});
	like($r->{out}, qr/mgrepl.mode = 'transparent' .* is kept, but the donor has 'optimistic'/,
		'... reports a difference');
	like($r->{out}, qr/TimeZone = 'Etc.UTC' .* is replaced by the donor's 'Asia.Tokyo'/, '... and a line of initdb');
	is($ask->("$show, current_setting('max_locks_per_transaction'), current_setting('timezone')"),
		q{transparent|postgres|"a'b", public|90|Asia/Tokyo},
		"... keeps the operator's values, and adds the others, but not the donor's override");
	is($ask->($limits), $c->sql(1, $limits), '... and the limits');
	like($ask->('SHOW session_preload_libraries'), qr/^auto_explain/, '... and the session libraries');
	MgCluster::wait_for('the access rules', sub { slurp_file("$own/pg_hba.conf") =~ /\Q$rules[1]/ });
	is(join('', slurp_file("$own/pg_hba.conf") =~ /^(host.*\Q$mark\E)/mg), "$rules[0]$mark$rules[1]$mark",
		"... and the cluster's access rules");
	system_or_bail(qw(pg_ctlcluster any main stop));
	$c->sql(1, 'ALTER SYSTEM RESET ALL');
}

done_testing();
