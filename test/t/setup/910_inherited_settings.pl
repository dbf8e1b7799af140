# mgrepl.join() gives a node the donor's settings, except those of one node or machine.

use strict;
use warnings;

use File::stat;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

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
log_directory = '/var/log/first'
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

# ---- a former member, which needs no copy ----
$c->sql($new, 'SELECT mgrepl.leave()');
append_to_file("$etc/first.conf", "statement_timeout = 55min\n");
my $token = $c->main->sql(1, "SELECT mgrepl.invite('" . $c->node($new)->name . "')");
like(try_join($new, $token)->{err}, qr/TimeZone = 'Europe.Rome' .* is kept/, 'a token reports a difference');
$c->wait_synced($new);
is(show($new, 'statement_timeout'), '55min', "... and brings the member's present settings");

done_testing();
