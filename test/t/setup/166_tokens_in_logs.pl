# The secret of an invitation token does not reach the server log, in any log format, or the
# messages of the programs, wherever the token is entered.

use strict;
use warnings;

use Digest::SHA qw(sha256_hex);
use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/WARNING:  w$/);

my $dir = PostgreSQL::Test::Utils::tempdir;
my $c = MgCluster->lone_server(keys => 0, main => 'postgres', conf => q{
logging_collector = on
log_destination = 'stderr,csvlog,jsonlog'
log_filename = 'server.log'
log_line_prefix = '%m [%p] %q%u %d %a '
log_statement = all
log_min_duration_statement = 0
log_parameter_max_length_on_error = -1
});
my $node = $c->node(1);
my $address = '127.0.0.1:' . $node->port;

# Each case has its own secret, so that a failure names the case.
my %secrets;

sub token
{
	my ($case) = @_;
	$secrets{$case} = sha256_hex($case);
	return "mgrepl2:$secrets{$case}\@$address/postgres";
}

# A fragment of the secret counts as a leak, too.
sub leaks
{
	my ($case, $text) = @_;
	return scalar grep { index(lc $text, substr($secrets{$case}, $_, 12)) >= 0 } 0 .. 52;
}

sub run
{
	my (@command) = @_;
	IPC::Run::run(\@command, '<', \'', '>&', \my $output, IPC::Run::timeout(MgCluster::limit_s()));
	return $output;
}

sub psql
{
	my (@arguments) = @_;
	return run('psql', '-X', '-d', $node->connstr('postgres'), @arguments);
}

my %statements = (
	'plain' => q{SELECT mgrepl.join('%s')},
	'stray quotes' => q{SELECT mgrepl.join('"%s"')},
	'as an address' => q{SELECT mgrepl.join('gcomm://%s')},
	'no quotes' => q{SELECT mgrepl.join(%s)},
	'as an identifier' => q{SELECT mgrepl.join("%s")},
	'unterminated string' => q{SELECT mgrepl.join('%s)},
	'syntax error' => q{SELEC mgrepl.join('%s')},
	'another function' => q{SELECT mgrepl.bootstrap('%s')},
	'another argument' => q{SELECT mgrepl.invite('b', '%s')},
	'ALTER SYSTEM' => q{ALTER SYSTEM SET mgrepl.cluster_address = '%s'},
	'application_name' => q{SET application_name = '%s'},
	'context' => q{DO $$ BEGIN EXECUTE 'SELECT 1 / 0, ''%s'''; END $$},
	'internal query' => q{DO $$ BEGIN EXECUTE 'SELEC ''%s'''; END $$},
	'detail and hint' => q{DO $$ DECLARE t text = '%s';
		BEGIN RAISE WARNING 'w' USING DETAIL = t, HINT = t; END $$});
psql('-c', sprintf($statements{$_}, token($_))) for sort keys %statements;

my %damaged = (
	'upper case' => uc token('upper case'),
	'format 1' => token('format 1') =~ s/^mgrepl2/mgrepl1/r,
	'white space' => token('white space') =~ s/:(\w{30})(\w{24})/: $1\n   $2\r\n/r,
	'no prefix' => token('no prefix') =~ s/^mgrepl2://r,
	'truncated' => substr(token('truncated'), 0, 60));
for my $case (sort keys %damaged)
{
	my $output = psql('-c', "SELECT mgrepl.join('$damaged{$case}')");
	ok($output =~ /ERROR/ && !leaks($case, $output), "$case: the error omits the secret");
}

append_to_file("$dir/bind.sql", "SELECT mgrepl.join(:token);\nSELECT 1;\n");
like(
	run('pgbench', '-n', '-t1', '-Mextended', '-f', "$dir/bind.sql",
		'-Dtoken=' . token('bind parameter'), $node->connstr('postgres')),
	qr/ERROR/, 'a token is sent as a bind parameter');
psql('-d', $node->connstr . ' dbname=' . token('database name'));
psql('-d', $node->connstr('postgres') . ' user=' . token('user name'));
$node->append_conf('postgresql.conf', "mgrepl.cluster_address = '" . token('reload') . "'");
$node->reload;
psql('-c', q{SELECT 'gcomm://mgrepl1:5701,mgrepl2:5701'::int});
$node->stop;

ok(!$node->start(fail_ok => 1), 'the server does not start with a token as its cluster address');
my $startup = slurp_file($node->logfile);
ok($startup =~ /FATAL.*mgrepl2:\*{64}@/ && !leaks('reload', $startup), '... and masks it');

for my $format (qw(log csv json))
{
	my $log = slurp_file($node->data_dir . "/log/server.$format");
	is(join(', ', grep { leaks($_, $log) } sort keys %secrets), '', "server.$format has no secret");
	like($log, qr/statement: SELECT mgrepl.join\('mgrepl2:\*{64}\@\Q$address\E/,
		'... but has the rest of the statement');
	is(() = $log =~ m{SELECT 'gcomm://mgrepl1:5701,mgrepl2:5701'::int}g,
		2, '... and does not mistake host names for tokens');
}

# ---- programs ----
my $token = token('program');
append_to_file("$dir/alone.conf", "$token\n");
append_to_file("$dir/address.conf", "cluster_address = $token\n");
append_to_file("$dir/name.conf", "$token = 1\n");
for my $command (
	[ 'mgreplctl', $token ],
	[ 'mgreplctl', 'keygen', "--token=$token", "$dir/key" ],
	[ 'mgreplctl', 'keygen', "--token=\"$token\"", "$dir/key" ],
	[ 'mgrepl-arbitrator', "--cluster-address=$token" ],
	[ 'mgrepl-arbitrator', "--config=$token" ],
	[ 'mgreplctl', 'status', "--token=$token" ],
	[ 'mgrepl-arbitrator', "--token=$token" ],
	[ 'mgrepl-arbitrator', $token ],
	map { [ 'mgrepl-arbitrator', "--config=$dir/$_.conf" ] } qw(alone address name))
{
	my $output = run(@$command);
	ok($output ne '' && !leaks('program', $output), "@$command" =~ s/\Q$token\E/TOKEN/r);
}

my $uri = 'postgresql://postgres:' . '0123456789abcdef' x 2 . '@127.0.0.1:'
  . PostgreSQL::Test::Cluster::get_free_port() . '/postgres';
is(MgCluster::tool('', 'status', '-d', $uri)->{exit}, 3, 'a password in a URI is not a token');

done_testing();
