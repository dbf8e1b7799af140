# mgrepl.set(), mgrepl.reset() and mgreplctl config change a setting on all members.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/mgrepl: could not update/);

my $c = MgCluster->new(
	mode      => 'transparent',
	conf      => "work_mem = 5MB\n",
	node_conf => { 2 => "shared_preload_libraries = 'mgrepl, auto_explain'\n" },
	setup     => 'CREATE ROLE tuner; GRANT ALTER SYSTEM ON PARAMETER work_mem TO tuner');

sub config
{
	my ($i, @args) = @_;
	my $r = MgCluster::tool('', 'config', '-d', $c->node($i)->connstr('postgres'), @args);
	return "$r->{exit}: $r->{out}$r->{err}";
}

sub shows
{
	my ($name, $value, $what, @nodes) = @_;
	$c->wait_sql($_, "SHOW $name", $value) for @nodes ? @nodes : $c->all;
	return pass($what);
}

# ---- refusals ----
$c->sql(1, q{SELECT pg_create_physical_replication_slot('s')});
for my $case (
	[ q{'no_such', '1'},                    '42704', qr/unrecognized/ ],
	[ q{'work_mem', 'plenty'},              '22023', qr/invalid value/ ],
	[ q{'work_mem', NULL},                  '22004', qr/cannot be null/ ],
	[ q{'search_path', E'a\n,b'},           '22023', qr/newline/ ],
	[ q{'block_size', '4096'},              '55P02', qr/cannot be changed/ ],
	[ q{'PORT', '1'},                       '55P02', qr/per-node/ ],
	[ q{'mgrepl.sst_conninfo', 'password=x'}, '55P02', qr/per-node/ ],
	[ q{'session_preload_libraries', 'x'},  '55P02', qr/per-node/ ],
	[ q{'shared_preload_libraries', 'x'},   '22023', qr/without mgrepl/ ],
	[ q{'max_connections', '1'},            '22023', qr/would not start.*superuser_reserved/ ],
	[ q{'min_wal_size', '2MB'},             '22023', qr/would not start.*at least twice/ ],
	[ q{'shared_buffers', '7TB'},           '22023', qr/would not start.*shared memory/ ],
	[ q{'max_replication_slots', '0'},      '22023', qr/would not start.*replication slots/ ])
{
	my ($arguments, @error) = @$case;
	$c->refuses(1, "SELECT mgrepl.set($arguments)", @error, "refused: $arguments", no_hint => 1);
}
$c->refuses(1, q{SET mgrepl.replicate = off; SELECT mgrepl.set('jit', 'off')},
	'55000', qr/not replicated/, 'a session that is not replicated');
$c->refuses(1, "SET ROLE tuner; SELECT mgrepl.$_", '42501', qr/permission denied/, "$_ needs the privilege")
  for q{set('jit', 'off')}, q{reset('jit')};
is($c->sql(1, q{SET ROLE tuner; SELECT count(*) > 0, count(source), bool_or(name = 'mgrepl.key_file') FROM mgrepl.configured()}),
	't|0|f', 'an ordinary role sees no paths');
$c->sql(1, q{BEGIN; SELECT mgrepl.set('jit', 'off'); ROLLBACK});
is(config(1), "0: the cluster has no settings\n", 'neither these nor a rollback have changed anything');

# ---- values ----
is($c->sql(2, q{SET ROLE tuner; SELECT mgrepl.set('Work_Mem', '9MB'), current_user}), 'f|tuner', 'a granted privilege');
shows('work_mem', '9MB', 'the value overrides postgresql.conf');
my $path = q{"$user", "it's \ a, #b", public};
is(config(3, 'set', 'search_path', $path), "0: search_path = $path\n  applied on n1, n2, n3\n", 'config set');
shows('search_path', $path, 'a quoted list');
$c->main->sql(1, q{SELECT mgrepl.set('search_path', '')});
shows('search_path', '', 'an empty value, from the main database');
is(config(1, qw(reset search_path)), "0: search_path is reset\n", 'config reset');
shows('search_path', '"$user", public', '... restores the default');

my @sessions = map { $c->session($_) } 1, 2;
$sessions[0]->run(q{BEGIN; SELECT mgrepl.set('geqo_effort', '3')});
$sessions[1]->start(q{SELECT mgrepl.set('geqo_threshold', '9')});
$c->wait_sql(2, q{SELECT count(*) FROM pg_stat_activity WHERE query ~ '^SELECT mgrepl.set' AND wait_event_type = 'Lock'}, 1);
$sessions[0]->run('COMMIT');
is($sessions[1]->finish->{err}, '', 'concurrent changes wait for each other');
$_->quit for @sessions;
like(config(2, 'show', 'geqo_effort'), qr/^0: geqo_effort = 3$/m, '... and the first is not lost');
shows('geqo_threshold', 9, '... nor the second');

# ---- a node's own value ----
$c->sql(2, $_) for q{ALTER SYSTEM SET work_mem = '7MB'}, 'ALTER SYSTEM SET mgrepl.mode = optimistic', 'SELECT pg_reload_conf()';
shows('work_mem', '7MB', 'a later ALTER SYSTEM wins', 2);
like(config(1), qr/^6: .*overridden on n2: 7MB \(.*postgresql.auto.conf\)/s, '... and is visible');
my $advice = $c->sql(1, 'SELECT node, finding, remedy FROM mgrepl.advice');
like($advice, qr/^n2\|cluster setting work_mem is overridden/m, '... also to doctor');
like($advice, qr/mgrepl.mode differs.*postgresql.conf on n1, .*postgresql.auto.conf on n2/, 'a differing mode, and its files');
$c->sql(2, $_) for 'ALTER SYSTEM RESET ALL', 'SELECT pg_reload_conf()';
shows('work_mem', '9MB', "ALTER SYSTEM RESET restores the cluster's value");
$c->node(3)->append_conf('postgresql.conf', "datestyle = 'MDY,ISO'\nmgrepl.mode = 'Transparent'\ngeqo = true");
is($c->sql(1, q{SELECT name FROM mgrepl.drift WHERE name IN ('DateStyle', 'mgrepl.mode', 'geqo')}), '', 'another spelling is no drift');

# ---- a setting that only one node knows ----
like(config(2, qw(set auto_explain.log_analyze on)), qr/^6: .*applied on n2\n  rejected on n1, n3: unrecognized/s,
	'other nodes reject what they do not know');

# ---- a member that is down, and restarts ----
$c->node(3)->append_conf('postgresql.conf', 'superuser_reserved_connections = 18');
$c->node(3)->stop('immediate');
$c->wait_size(2, 1, 2);
like(config(1, qw(set max_locks_per_transaction 70)), qr/^0: .*deferred on n3: .*pending restart on n1, n2$/s, 'pending restarts');
is($c->sql(1, q{SELECT mgrepl.set('max_connections', '15'), mgrepl.reset('work_mem')}), 't|f', 'the functions report them, too');
$c->start_node(3);
$c->wait_synced(3);
shows('work_mem', '5MB', 'a returning member gets the changes');
like(config(3, qw(show max_connections)), qr/^6: .*rejected on n3: the server would not start/s, '... except one that would stop it');
$c->node(3)->stop('immediate');
$c->start_node(3);
$c->wait_synced(3);
shows('max_locks_per_transaction', 70, 'the restart applies the value', 3);
is(config(1, 'reset', $_), "0: $_ is reset\n", "the rejected $_ can be reset") for 'auto_explain.log_analyze', 'max_connections';

# ---- the command line ----
system_or_bail('pg_ctl', '-D', $c->node(3)->data_dir, '-l', $c->node(3)->logfile, '-o', '-c max_locks_per_transaction=75', 'restart');
$c->node(3)->restart;    # keeps the argument, and lets the harness learn the process ID
$c->wait_synced(3);
like(config(3, qw(set max_locks_per_transaction 80)), qr/^6: .*overridden on n3: 75 \(command line\)/s, 'the command line wins, visibly');

done_testing();
