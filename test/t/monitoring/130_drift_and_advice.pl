# mgrepl.drift names what differs between members and is meant to be the same, and nothing
# else; mgreplctl doctor finds what is set up so that it will hurt, and says what to do;
# the page of the HTTP endpoint shows the cluster; counters begin again when told to.

use strict;
use warnings;

use HTTP::Tiny;
use IPC::Run;
use JSON::PP qw(decode_json);
use MgCluster;
use MgKeys;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/still counts in the quorum/);

my $http = PostgreSQL::Test::Cluster::get_free_port();
my $c = MgCluster->new(nodes => 3, checksums => 0, conf => "listen_addresses = '127.0.0.1'\nfsync = on\n",
	node_conf => { 1 => "mgrepl.http_port = $http\n", 2 => "mgrepl.http_port = 0\narchive_mode = on\narchive_command = 'true'\n", 3 => "mgrepl.http_port = 0\nwork_mem = 64MB\nmax_locks_per_transaction = 32\n" },
	setup => 'CREATE ROLE watcher LOGIN IN ROLE pg_monitor; CREATE TABLE t (id int PRIMARY KEY)');

# The doctor would report the spare keys as absent nodes.
my $peers = slurp_file(MgKeys::peers_file()) =~ s/^.* n[45]\n//mgr;
unlink MgKeys::peers_file();
append_to_file(MgKeys::peers_file(), $peers);

my $drift = q{SELECT string_agg(concat_ws(' ', kind, name, nodes), E'\n') FROM mgrepl.drift};

# ---- what differs ----
is($c->sql(1, $drift), q(setting max_locks_per_transaction {"n1": "default", "n2": "default", "n3": "32"}
setting work_mem {"n1": "default", "n2": "default", "n3": "64 MB"}), 'two settings of one node, and nothing else');
is($c->sql(3, $drift), $c->sql(1, $drift), 'each node says the same');
is($c->sql(2, q{SET SESSION AUTHORIZATION watcher; SELECT string_agg(node, ' ') FROM mgrepl.versions WHERE name = 'PostgreSQL' AND version = current_setting('server_version')}),
	'n1 n2 n3', 'each knows the versions of all');
is($c->sql(1, 'SET work_mem = 64; SET statement_timeout = 600000; ' . $drift), $c->sql(1, $drift), 'what a session sets for itself is no difference');
is($c->sql(1, "SET SESSION AUTHORIZATION watcher; $drift"), $c->sql(1, $drift), 'pg_monitor may see it');

$c->sql(2, 'SET mgrepl.replicate = off; CREATE DATABASE other; ALTER ROLE watcher CREATEDB');
my %found = map { split / /, $_, 2 } split /\n/, $c->sql(3, q{SELECT name || ' ' || nodes FROM mgrepl.drift WHERE kind IN ('role', 'database')});
is_deeply(decode_json($found{watcher}), { n1 => 'LOGIN IN pg_monitor', n2 => 'LOGIN CREATEDB IN pg_monitor', n3 => 'LOGIN IN pg_monitor' }, 'a role that differs');
like($found{other}, qr/"n1": "missing", "n2": "UTF8 C owner [^"]+", "n3": "missing"/, 'a database that one node has');
$c->sql(2, 'SET mgrepl.replicate = off; DROP DATABASE other; ALTER ROLE watcher NOCREATEDB');

$c->refuses(1, 'BEGIN; INSERT INTO t VALUES (0); SELECT * FROM mgrepl.drift', '55000', qr/cannot query the members in a transaction that has written/, 'a transaction that has written cannot ask');

# Many at once share one question.
my @sessions = map { $c->session($_) } (1, 1, 2, 3);
$_->start($drift) for @sessions;
is($_->finish->{out}, $c->sql(1, $drift), 'sessions that ask at once get the same') for @sessions;
$_->quit for @sessions;

# ---- counters ----
$c->sql(1, "INSERT INTO t VALUES ($_)") for 1 .. 3;
cmp_ok($c->sql(1, 'SELECT local_commits FROM mgrepl.stat_commit'), '>=', 3, 'transactions are counted');
my $since = $c->sql(1, 'SELECT since FROM mgrepl.stat_commit');
is($c->sql(1, 'SELECT mgrepl.stat_reset(); SELECT local_commits, mean_ms IS NULL FROM mgrepl.stat_commit'), "\n0|t", 'and from 0 on again when somebody says so');
is($c->sql(1, "SELECT since > '$since' AND since = (SELECT value::timestamptz FROM mgrepl.status WHERE name = 'since') FROM mgrepl.stat_apply"), 't', 'the views say since when');
$c->sql(1, 'INSERT INTO t VALUES (4)');
is($c->sql(1, 'SELECT local_commits FROM mgrepl.stat_commit'), 1, 'only what came later counts');
my ($commits) = HTTP::Tiny->new->get("http://127.0.0.1:$http/metrics")->{content} =~ /^mgrepl_local_commits_total (\d+)/m;
cmp_ok($commits, '>=', 4, 'what Prometheus reads never falls');
is($c->try(1, 'SET SESSION AUTHORIZATION watcher; SELECT mgrepl.stat_reset()')->{sqlstate}, '42501', 'who only looks cannot do that');

# ---- the page ----
my $page = HTTP::Tiny->new->get("http://127.0.0.1:$http/");
is("$page->{status} $page->{headers}{'content-type'}", '200 text/html; charset=utf-8', 'there is a page');
unlike($page->{content}, qr{(?:src|href)="(?!metrics|data:)|https?://}, 'it needs nothing from elsewhere');

# ---- a node that does not apply ----
$c->main->pause_appliers(2);
like($c->sql(1, $drift), qr/^node answer \{"n1": "complete", "n2": "none within 5 s", "n3": "complete"\}$/m, 'a node that does not answer is told, and holds up nobody for long');
$c->resume(2);
$c->settle;

# ---- the doctor ----
sub doctor
{
	my ($i, @args) = @_;
	my %r = (out => '', err => '');
	IPC::Run::run([ 'mgreplctl', 'doctor', '-h', '127.0.0.1', '-p', $c->node($i)->port, '-d', 'postgres', '-U', $c->sql($i, 'SELECT current_user'), @args ],
		'<', '/dev/null', '>', \$r{out}, '2>', \$r{err}, IPC::Run::timeout(MgCluster::limit_s(60)));
	$r{exit} = $? >> 8;
	return \%r;
}

my $r = doctor(1);
is($r->{exit}, 7, 'the doctor finds something') or diag("$r->{out}$r->{err}");
like($r->{out}, qr/^n1, n2, n3: setting max_locks_per_transaction differs: default, default, 32\n  why: .+\n  do:  .+$/m, 'a setting that must be the same, why, and what to do');
unlike($r->{out}, qr/work_mem/, 'one that may differ is none of its business');

$c->sql(3, 'ALTER SYSTEM SET max_wal_senders = 0');
$c->sql(3, 'ALTER SYSTEM SET wal_level = minimal');
my $default_locks = $c->sql(1, 'SHOW max_locks_per_transaction');
$c->sql(3, "ALTER SYSTEM SET max_locks_per_transaction = $default_locks");
$c->alter_system(3, 'mgrepl.gcache_keep_pages_size' => '1000TB');
MgCluster::wait_for('what waits for a restart', sub { doctor(1)->{out} =~ /^n3: settings wait for a restart: max_locks_per_transaction, max_wal_senders, wal_level$/m });
pass('what waits for a restart');
$c->node(3)->restart;
$c->wait_synced(3);
$r = doctor(2);
like($r->{out}, qr/^n3: $_/m, "found from another node: $_") for 'wal_level is minimal', 'max_wal_senders is 0', 'its disk has .* left for the log';
unlike($r->{out}, qr/max_locks_per_transaction/, 'what was put right is gone');
$c->sql(3, 'ALTER SYSTEM RESET ALL');
$c->sql(3, "ALTER SYSTEM SET max_locks_per_transaction = $default_locks");
like($r->{out}, qr/^n$_: it has the same system identifier as n1$/m, "n$_ is a plain copy") for 2, 3;
like($r->{out}, qr/^n$_: data checksums are off$/m, "n$_ has no checksums") for $c->all;
for my $i (2, 3, 1)
{
	$c->node($i)->stop;
	system_or_bail('pg_checksums', '--enable', '--no-sync', $c->node($i)->data_dir);
	system_or_bail('mgreplctl', 'new-identity', '-D', $c->node($i)->data_dir) if $i != 1;
	$c->node($i)->start;
	$c->wait_synced($i);
}

# The archiver may take one file more before it hears of the command.
my $archive = q{SELECT string_agg(node, ' ') FROM mgrepl.advice WHERE finding = 'its WAL is not archived'};
MgLogs::expect(qr/archiving write-ahead log file .* failed too many times/);
$c->alter_system(2, archive_command => 'false');
MgCluster::wait_for('advice about an archive', sub { $c->sql(2, q{SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal()}); return $c->sql(1, $archive) eq 'n2'; });
$c->alter_system(2, archive_command => undef);
$c->wait_sql(1, $archive, '');
$r = doctor(1);
is("$r->{exit} $r->{out}", "0 no problems found on 3 nodes\n", 'all is well') or diag($r->{err});

# ---- a node that is in no cluster, and one that is down ----
$c->node(3)->stop;
$c->wait_size(2, 1, 2);
$c->wait_sql(1, q{SELECT mgrepl.forget_member('n3')});
like(doctor(1)->{out}, qr/^n1, n2: two nodes and no arbitrator$/m, 'two are not enough');
my $lone = MgCluster->lone_server(conf => "listen_addresses = '127.0.0.1'\nwal_level = minimal\nmax_wal_senders = 0\nmgrepl.cluster_address = 'gcomm://10.99.99.99:1'\n");
is($lone->sql(1, 'SELECT count(*) FROM mgrepl.drift'), 0, 'a node in no cluster differs from nobody');
like($lone->sql(1, 'SELECT string_agg(finding, $$,$$) FROM mgrepl.advice'), qr/wal_level is minimal/, 'it gets advice before it joins');
like($lone->sql(1, 'SELECT string_agg(finding, $$,$$) FROM mgrepl.advice'), qr/its address is 127\.0\.0\.1:/, '... also about an address that the others could not reach');
isnt($lone->try(1, q{SELECT mgrepl.join('gcomm://127.0.0.1:1')})->{ok}, 1, 'a join that fails');
IPC::Run::run([ 'mgreplctl', 'doctor', '-h', $lone->node(1)->host, '-p', $lone->node(1)->port ], '>', \my $said);
like($said, qr/^\w+: it is not in a cluster: join refused: no member .*\n  why: .*\n  do:  .*\n(?s:.*)wal_level is minimal/, '... is the first that the doctor tells');
$c->node(3)->start;
$c->wait_synced(3);
$c->wait_size(3);

# ---- a node that has lost the majority ----
$c->node($_)->stop('immediate') for 2, 3;
$c->wait_sql(1, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'NON_PRIMARY');
$r = doctor(1);
is($r->{exit}, 7, 'the doctor sees a node without a majority, too') or diag($r->{err});
like($r->{out}, qr/^n1: it is not in the primary component of the cluster: .+\n  why: .+\n  do:  Start the members that are missing/m, 'what is wrong with it, and what to do');
$c->node($_)->start for 2, 3;
$c->wait_synced($_) for 1 .. 3;

$c->command(3, 'SELECT mgrepl.leave()');
like(doctor(3)->{out}, qr/^n3: it belongs to a cluster but has not joined it.*\n  why: .+\n  do:  Call mgrepl.join/m, 'a node that has left is told how to come back');

done_testing();
