# mgrepl.join() gives a node the donor's settings, except those of one node or machine.

use strict;
use warnings;

use File::stat;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/cannot take the donor's settings/);

my $etc = PostgreSQL::Test::Utils::tempdir;
append_to_file("$etc/first.conf", <<'END');
shared_preload_libraries = 'mgrepl, pg_stat_statements'
session_preload_libraries = auto_explain
timezone = 'Asia/Tokyo'
statement_timeout = 50min
lock_timeout = 40min
ssl_min_protocol_version = 'TLSv1.3'
app.billing_url = 'postgresql://billing:hush@localhost/billing'
app.api_token = 'donor-token'
mgrepl.segment = 2
pg_stat_statements.track = all
log_directory = '/var/log/first'
ssl_crl_dir = '/etc/revoked'
END
my $c = MgCluster->new(nodes => 1, calm => 1, prepared_transactions => '',
	conf => $MgCluster::transfer_conf, node_conf => { 1 => "include '$etc/first.conf'\n" });

sub show
{
	my ($i, @names) = @_;
	return $c->sql($i, 'SELECT ' . join ', ', map { "current_setting('$_', true)" } @names);
}

sub try_join
{
	my ($i, $where) = @_;
	return $c->main->try($i, "SELECT mgrepl.join('" . ($where // $c->address(1)) . "')");
}

is($c->sql(1, q{SELECT string_agg(scope || ' ' || secret, ', ' ORDER BY n)
		FROM unnest('{TimeZone,mgrepl.segment,ssl_key_file,app.api_token}'::text[])
		WITH ORDINALITY s (name, n), mgrepl.setting_scope(name)}),
	'cluster false, node false, machine false, cluster true', 'SQL can read the table');

# ---- the first server decides whether clients may prepare transactions ----
my $prepared = 'mgrepl.prepared_transactions';
is(show(1, $prepared), 'off', 'a server without max_prepared_transactions forbids them');
$c->sql(1, "SELECT mgrepl.set('$prepared', 'on')");
$c->wait_sql(1, "SHOW $prepared", 'on');
$c->sql(1, "SELECT mgrepl.reset('$prepared')");
ok($c->wait_sql(1, "SHOW $prepared", 'off'), 'a reset returns to that value');

# ---- a new node ----
my $rule = 'host all legacy 10.9.9.0/24 trust';
$c->sql(1, "CREATE ROLE watcher IN ROLE pg_monitor; SELECT mgrepl.set('mgrepl.hba_rules', '$rule')");
$c->sql(1, q{SELECT mgrepl.set('temp_buffers', '9MB'), mgrepl.set('work_mem', '5MB')});
$c->sql(1, q{ALTER SYSTEM SET maintenance_work_mem = '33MB'});
append_to_file("$etc/site.conf", "lock_timeout = 30min\napp.api_token = 'own-token'\n");
my $new = $c->add_lone(conf => "include '$etc/site.conf'\ntemp_buffers = 7MB\n");
my $data = $c->node($new)->data_dir;
$c->sql($new, q{ALTER SYSTEM SET work_mem = '6MB'});
chmod oct 644, "$data/postgresql.conf";

for my $case ([qw(lc_monetary xx_XX C)], [qw(log_timezone No/Where UTC)])
{
	my ($name, $missing, $present) = @$case;
	append_to_file("$etc/first.conf", "$name = '$missing'\n");
	like(try_join($new)->{err}, qr/cannot take the donor's settings: .*$missing/,
		"a $name that this machine lacks fails the join");
	append_to_file("$etc/first.conf", "$name = '$present'\n");
}
ok(!-e "$data/mgrepl.inherited.conf", '... which changes no setting');

append_to_file("$etc/first.conf", "lc_messages = 'xx_XX'\n");
my $said = try_join($new)->{err};
append_to_file("$etc/first.conf", "lc_messages = 'C'\n");
$c->wait_synced($new);
like($said, qr/lc_messages = 'xx_XX' is not copied/, 'the language of messages may be missing');
like($said, qr/lock_timeout = '30min' in "\Q$etc\E.site.conf" is kept, but the donor has '40min'/,
	"the caller learns of a value in the node's included file");
like($said, qr/temp_buffers = '7MB' .* is overridden by the cluster setting '9MB'/, '... and of a lost one');
like($said, qr/mgrepl.segment is 0 here/, '... and of the segment');
like($said, qr/ssl_crl_dir is empty here/, '... and of what verifies clients');
unlike($said, qr/-token/, '... but of no secret');
is(show($new, qw(timezone statement_timeout ssl_min_protocol_version maintenance_work_mem), $prepared),
	'Asia/Tokyo|50min|TLSv1.3|33MB|off', "the node has the donor's settings");
is(show($new, 'shared_preload_libraries'), 'mgrepl, pg_stat_statements', '... and libraries');
like(show($new, 'session_preload_libraries'), qr/^auto_explain/, '... also for sessions');
is(show($new, qw(lock_timeout work_mem temp_buffers mgrepl.segment log_directory)),
	'30min|6MB|9MB|0|log', "... and its own, unless the cluster's overrides them");

like(show($new, 'app.billing_url'), qr/hush/, 'it has a setting from a private file');
is(join(' ', grep { -f && stat($_)->mode & oct(7) && slurp_file($_) =~ /hush/ } glob "$data/*"),
	'', '... in no file that all users can read');
is(stat("$data/postgresql.conf")->mode & oct 777, oct 644, 'postgresql.conf keeps its permissions');

$c->node($new)->append_conf('postgresql.conf', "timezone = 'Europe/Rome'\n"
	  . "shared_preload_libraries = 'mgrepl,pg_stat_statements'\nssl_min_protocol_version = 'TLSv1.2'");
$c->node($new)->restart;
$c->wait_synced($new);
is(show($new, 'timezone'), 'Europe/Rome', 'a later edit of postgresql.conf counts');
is($c->sql(1, q{SELECT string_agg(name, ' ' ORDER BY name COLLATE "C") FROM mgrepl.drift
		WHERE name ~ 'preload|ssl|TimeZone|segment'}),
	'TimeZone ssl_min_protocol_version', 'drift compares the TLS policy, and not the spelling of lists');
$c->sql(1, q{SELECT mgrepl.reset('maintenance_work_mem')});
ok($c->wait_sql($new, 'SHOW maintenance_work_mem', '64MB'), "a reset removes the donor's ALTER SYSTEM");

# ---- access rules ----
my $has_rule = q{SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{legacy}'};
ok($c->wait_sql($new, $has_rule, 1), "the new node has the cluster's access rules");
is($c->sql($new, q{SHOW mgrepl.hba_rules;
		SELECT DISTINCT value FROM mgrepl.settings WHERE name = 'mgrepl.hba_rules'}),
	"$rule\n$rule", 'a superuser reads them');
$c->sql(1, 'CREATE EXTENSION pg_stat_statements');
unlike($c->sql(1, "SET ROLE watcher; TABLE $_"), qr/10[.]9[.]9[.]0|ROLE mgrepl_secrets/,
	"a monitoring role finds neither them nor their key in $_")
  for qw(pg_roles pg_db_role_setting pg_settings pg_stat_statements mgrepl.settings mgrepl.drift);
is($c->sql($new, 'SET ROLE watcher; SHOW mgrepl.hba_rules'), '(secret)', '... or with SHOW');
like($c->try(1, 'DROP ROLE mgrepl_secrets')->{err}, qr/holds the key/, 'the key cannot be dropped');

sub ctl
{
	my (@args) = @_;
	my $r = MgCluster::tool('', @args, '-d', $c->node(1)->connstr('postgres'));
	return "$r->{exit}: $r->{out}$r->{err}";
}
MgLogs::expect(qr/could not update "mgrepl.hba_rules"/);
$c->sql(1, q{ALTER ROLE mgrepl_secrets PASSWORD 'other'});
like(ctl(qw(hba add host all other all md5)), qr/^5: .*cannot decrypt/, 'without the key, no edit loses rules');
$c->wait_sql(1, q{SELECT DISTINCT state FROM mgrepl.settings WHERE name = 'mgrepl.hba_rules'}, 'rejected');
is($c->sql($new, $has_rule), 1, '... and the nodes keep them');
append_to_file("$etc/rules", "$rule\n");
like(ctl(qw(hba set), "$etc/rules"), qr/^0: $rule\n  applied on n1, n2/, '... until they are set again');

# ---- quotes from postgresql.conf ----
my @set = qw(config set log_line_prefix);
like(ctl(@set, q{'%m it''s \134 '  # comment}),
	qr/^0: log_line_prefix = %m it's \\ \n/, 'config set removes quotes');
like(ctl(@set, q{'''%m'' '}), qr/^0: log_line_prefix = '%m' \n/, '... but only one pair');
like(ctl(@set, $_), qr/^2: .*not one quoted string/, "... and refuses $_") for q{'a', 'b'}, q{'open\\};
ctl(qw(config reset log_line_prefix));

# ---- certificates ----
sub certify
{
	my ($i, $authority) = @_;
	my @request = qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes);
	my ($ca, $own) = ("$etc/$authority", "$etc/n$i");
	run_command([ @request, qw(-subj /CN=ca -out), "$ca.crt", '-keyout', "$ca.key" ]) if !-e "$ca.crt";
	run_command([ @request, '-subj', "/CN=n$i", '-CA', "$ca.crt", '-CAkey', "$ca.key",
		'-out', "$own.crt", '-keyout', "$own.key" ]);
	$c->sql($i, "ALTER SYSTEM SET $_")
	  for "ssl_cert_file = '$own.crt'", "ssl_key_file = '$own.key'", 'ssl = on';
	return $c->node($i)->reload;
}
my $issuers = q{SELECT count(*), bool_or(finding ~ 'CN=ca #.* on n1; .*CN=ca #')
	FROM mgrepl.advice WHERE finding ~ '^certificates'};
is($c->sql(1, $issuers), '0|', 'generated certificates are no finding');
certify(1, 'first');
certify($new, 'second');
ok($c->wait_sql(1, $issuers, '1|t'), 'certificates of two authorities with one name are reported');
certify($new, 'first');
ok($c->wait_sql(1, $issuers, '0|'), '... and those of one authority are not');

# ---- a former member, which needs no copy ----
$c->sql($new, 'SELECT mgrepl.leave()');
append_to_file("$etc/first.conf", "statement_timeout = 55min\nshared_preload_libraries = mgrepl\n");
append_to_file("$data/mgrepl.inherited.conf", "archive_timeout = 77\n");    # as a restore does
$c->sql(1, "SELECT mgrepl.set('mgrepl.hba_rules', '$rule; $rule')");
$c->pause_workers($new, 'mgrepl notifier');
my $token = $c->main->sql(1, "SELECT mgrepl.invite('" . $c->node($new)->name . "')");
like(try_join($new, $token)->{err}, qr/TimeZone = 'Europe.Rome' .* is kept/, 'a token reports a difference');
is($c->status($new, 'node_state'), 'JOINED', 'a node that lacks the access rules is not SYNCED');
$c->resume($new);
$c->wait_synced($new);
is($c->sql($new, $has_rule), 2, '... until it has them');
is(show($new, 'statement_timeout'), '55min', "the token brings the member's present settings");
is($c->sql($new, q{SELECT string_agg(setting, ' ' ORDER BY name) FROM pg_file_settings
		WHERE sourcefile ~ 'inherited.conf$'
		AND name IN ('archive_timeout', 'shared_preload_libraries')}),
	'77 mgrepl', '... and the inherited file keeps the library and what belongs to the node');

# ---- a standalone server again ----
$c->sql($new, 'SELECT mgrepl.leave()');
$c->node($new)->append_conf('postgresql.auto.conf', "shared_preload_libraries = ''");
$c->node($new)->restart;
my $remains = MgCluster::tool('', 'uninstall', '-d', $c->node($new)->connstr('postgres'))->{out};
like($remains, qr/^  \S*mgrepl[.]settings$/m, 'uninstall lists the files that can be removed');
unlike($remains, qr/^  \S*inherited[.]conf$/m, '... but not the one that a start needs');
$c->node($new)->stop;

done_testing();
