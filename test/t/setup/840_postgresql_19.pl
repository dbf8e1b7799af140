# mgrepl's patches where PostgreSQL 19 behaves differently from earlier versions.

use strict;
use warnings;

use Cwd qw(getcwd);
use File::Basename qw(dirname);
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my ($major) = (run_command([ 'pg_config', '--version' ]))[0] =~ /(\d+)/x;
plan skip_all => 'needs PostgreSQL 19' if $major < 19;

my $c = MgCluster->new(
	nodes => 3,
	calm  => 1,
	conf  => $MgCluster::transfer_conf . "mgrepl.drain_grace = 0\n",
	setup => q{
CREATE TABLE t (id int PRIMARY KEY, v int);
CREATE TABLE numbered (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, v int);
INSERT INTO t VALUES (1, 0)});

# ---- COPY into a table with an identity column, which mgrepl runs itself ----
my $copy = q{COPY numbered (v) FROM 'PG_VERSION' WHERE };
is( $c->try(1, "$copy tableoid > 0")->{message},
	'system columns are not supported in COPY FROM WHERE conditions',
	'the condition of COPY cannot name a system column');
$c->sql(1, "$copy v > 0");
$c->settle;
is($c->sql(2, 'SELECT v FROM numbered'), $major, '... but another one');

# ---- log_min_messages for each type of process ----
for my $case ([ 'warning, backend:panic', 0 ], [ 'panic, backend:warning', 1 ])
{
	my ($levels, $is_logged) = @$case;
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	my $session = $c->session(1);
	my $offset = -s $c->node(1)->logfile;

	$session->run("SET log_min_messages = '$levels'");
	is($session->run('SELECT 1 / 0')->{sqlstate}, '22012', "$levels: the client gets an error");
	is(slurp_file($c->node(1)->logfile, $offset) =~ /division\ by\ zero/x ? 1 : 0,
		$is_logged, '... which the level of backends admits to the log, or not');
	$session->run('BEGIN');
	$session->run('UPDATE t SET v = v + 1');
	$c->sql(2, 'UPDATE t SET v = v + 1');
	$c->settle;
	is($session->run('SELECT 1')->{sqlstate}, '40001', '... and a conflict has its SQLSTATE');
	$session->quit;
}

# ---- a restart in place, after a start with the relative path of a configuration directory ----
my $node = $c->node(2);
my $data = $node->data_dir;
my $config = dirname($data) . '/config';
$node->stop;
mkdir $config or die "could not create $config: $!\n";
append_to_file("$config/postgresql.conf",
	"include '$data/postgresql.conf'\ndata_directory = '$data'\n"
	  . "hba_file = '$data/pg_hba.conf'\nident_file = '$data/pg_ident.conf'\n");
my $cwd = getcwd();
chdir dirname($config) or die "could not change the directory: $!\n";
system_or_bail(qw(pg_ctl -w -s -D config -l), $node->logfile, 'start');
chdir $cwd or die "could not change the directory: $!\n";
$node->_update_pid(1);    ## no critic (ProtectPrivateSubs)
$c->wait_synced(2);

my $hosts_file = $c->sql(2, 'SHOW hosts_file');
like($hosts_file, qr{/config/pg_hosts[.]conf$}x, 'hosts_file is in the configuration directory');
my $restart = MgCluster::tool('', qw(restart n2 -h 127.0.0.1 -p), $c->node(1)->port);
is($restart->{exit}, 0, 'the node restarts in place') or diag($restart->{err});
$c->wait_synced(2);
is($c->sql(2, 'SHOW hosts_file'), $hosts_file, '... and keeps its hosts_file');

done_testing();
