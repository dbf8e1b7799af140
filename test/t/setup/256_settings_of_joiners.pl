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

my $dump = $c->add_lone(conf => "mgrepl.sst_method = dump\nmgrepl.sst_donor = n1\n");
$c->join_by_snapshot($dump);
is($c->sql($dump, $show), $same, 'a dump brings the mode');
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
	skip 'postgresql-common is not installed', 16 if !-x '/usr/bin/pg_conftool';
	append_to_file("$etc/first.conf", "session_preload_libraries = auto_explain\n");
	$c->node(1)->reload;
	$c->wait_sql(1, 'SHOW session_preload_libraries', 'auto_explain, mgrepl');
	my @rules = map { "host all $_ all md5" } qw(a b);
	$c->sql(1, "SELECT mgrepl.set('mgrepl.hba_rules', '$rules[0]; $rules[1];')");
	$c->wait_sql(1, q{SELECT current_setting('mgrepl.hba_rules') <> ''}, 't');
	$c->sql(1, "ALTER SYSTEM SET $_")
	  for 'default_transaction_read_only = on', 'search_path = own', 'mgrepl.mode = optimistic', 'mgrepl.weight = 2';
	append_to_file("$etc/first.conf", "timezone = 'Asia/Tokyo'\nmax_locks_per_transaction = 80\n"
		  . "statement_timeout = '50min'\napp.region = 'east'\napp.jwt_secret = 'hush'\n"
		  . "log_directory = '/var/log/first'\n");
	my $data = "$etc/data";
	my ($port, $group_port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1, 2;
	my $own = "$etc/" . $c->major . '/main';
	mkdir $_ or BAIL_OUT("$_: $!") for "$etc/" . $c->major, $own, $data;
	my $mark = " # managed by mgreplctl hba\n";
	append_to_file("$own/pg_hba.conf", "host all revoked all md5$mark# own");
	append_to_file("$own/postgresql.conf", "data_directory = '$data'\nhba_file = '$own/pg_hba.conf'\n"
		  . "port = $port\nmgrepl.mode = transparent\nmax_locks_per_transaction = 90\ntimezone = 'Etc/UTC'\n");
	local $ENV{PG_CLUSTER_CONF_ROOT} = $etc;
	my @join = ('join', '-D', $data, '--bindir', $c->node(1)->config_data('--bindir'),
		'--donor', $c->node(1)->connstr('postgres'), "--listen-address=127.0.0.1:$group_port", '--', '--no-sync');
	for my $case ([qw(lc_monetary xx_XX C)], [qw(log_timezone No/Where UTC)])
	{
		my ($name, $missing, $present) = @$case;
		append_to_file("$etc/first.conf", "$name = '$missing'\n");
		my $refused = MgCluster::tool('', @join);
		like("$refused->{exit}: $refused->{err}", qr/^5: .*$missing/, "join refuses a $name that this machine lacks");
		append_to_file("$etc/first.conf", "$name = '$present'\n");
	}
	like(MgCluster::tool('', $join[0], '--set=dynamic_library_path=/absent', @join[ 1 .. $#join ])->{err},
		qr/"auto_explain" of session_preload_libraries/, 'and a session library');
	append_to_file("$etc/first.conf", "lc_messages = 'xx_XX'\n");
	my $r = MgCluster::tool('', @join);
	append_to_file("$etc/first.conf", "lc_messages = 'C'\n");
	like($r->{out}, qr/lc_messages = 'xx_XX' is not copied/, 'the language of messages may be missing');
	is($r->{exit}, 0, 'mgreplctl join') or diag($r->{err});
	like($r->{out}, qr/mgrepl.mode = 'transparent' .* is kept, but the donor has 'optimistic'.*admit your clients/s,
		'... reports a difference');
	is(slurp_file("$own/pg_hba.conf"), "# own\n$rules[0]$mark$rules[1]$mark",
		"... installs the cluster's access rules before the first start");
	my $value = sub { (run_command([ 'postgres', '-C', $_[0], '-D', $own ]))[0] };
	is(join('|', map { $value->($_) } qw(mgrepl.mode max_locks_per_transaction mgrepl.databases timezone max_connections)),
		'transparent|90|postgres|Asia/Tokyo|123', "... keeps the operator's values, and adds the others");
	like($r->{out}, qr/TimeZone = 'Etc.UTC' .* is replaced by the donor's 'Asia.Tokyo'/, "... but not the values of initdb");
	is($value->('statement_timeout'), 50 * 60_000, '... takes any setting');
	like(slurp_file("$own/postgresql.conf"), qr/^app.region = 'east'$/m, '... also a custom one');
	unlike(slurp_file("$own/postgresql.conf"), qr/hush/, '... but no secret');
	like(slurp_file("$own/postgresql.conf"), qr/^session_preload_libraries = 'auto_explain'$/m, '... and the session libraries');
	is($value->('log_directory'), 'log', '... but no path');
	unlike(slurp_file("$data/postgresql.auto.conf"), qr/read_only|search_path|weight|max_prepared/,
		"... without the donor's own state");
	append_to_file("$own/postgresql.conf", "timezone = 'Europe/Rome'\n");
	is($value->('timezone'), 'Europe/Rome', 'a later edit of postgresql.conf counts');
	$c->sql(1, 'ALTER SYSTEM RESET ALL');
}

done_testing();
