# The playground starts node groups, and the views, mgreplctl and the HTTP endpoint report on them,
# also while a group is down.

use strict;
use warnings;

use File::Temp qw(tempdir);
use JSON::PP   qw(decode_json);
use MgGroups;
use MgHttp;
use PostgreSQL::Test::Utils qw(run_command);
use Test::More;

my $rig = MgGroups->new(calm => 1, query => { conf => 'mgrepl.http_port = ' . MgHttp::port(1) });
my $q   = $rig->query;
my $create = q{CREATE TABLE "T 1" (id int PRIMARY KEY); INSERT INTO "T 1" SELECT generate_series(1, 500)};
my $shard  = q{SELECT mgrepl.shard_table('"T 1"', 'id', shards => 4)};

sub tool
{
	my (@args) = @_;
	return MgCluster::tool('', @args, '-d', $q->node(1)->connstr('main'));
}

sub metric
{
	my ($name, $group) = @_;
	my ($value) = MgHttp::get(1, '/metrics')->{content} =~
	  /^mgrepl_group_$name\{database="postgres",group="$group"\} (\d+)$/m;
	return $value;
}

sub wait_group
{
	my ($group, $condition) = @_;
	return $q->wait_sql(1, "SELECT $condition FROM mgrepl.stat_groups WHERE name = '$group'");
}

# ---- healthy groups ----

$q->sql(1, "$create; $shard; CREATE ROLE app LOGIN; CREATE ROLE watcher IN ROLE pg_monitor");
$rig->group('a')->sql(1, 'VACUUM "T 1"');
my $bytes = $rig->group('a')->sql(1, q{SELECT sum(pg_total_relation_size(oid)) FROM pg_class WHERE relname = 'T 1'});
is($q->sql(1, q{SET ROLE watcher; SELECT count(*), sum(bytes) FROM mgrepl.shard_sizes WHERE group_name = 'a'}),
	"2|$bytes", 'pg_monitor sees the sizes of the shards');
wait_group('a', "bytes = $bytes");
is(metric('bytes', 'a'), $bytes, 'the metrics have their sum');
like(tool('status')->{out}, qr/^postgres +a +2 +\d+ kB +\d+ kB +0 +\d+ s ago +ok$/m, 'status shows a group of another database');
is(decode_json(tool('status', '--json')->{out})->{groups}[0]{bytes}, $bytes, '... also as JSON');
is(decode_json(MgHttp::get(1, '/status.json')->{content})->{groups}[0]{bytes}, $bytes, 'the page gets it');
unlike(tool('doctor')->{out}, qr/^group /m, 'doctor has no finding about groups');
is($q->try(1, "SET ROLE app; TABLE mgrepl.$_")->{sqlstate}, '42501', "an application cannot read $_")
  for qw(stat_groups shard_sizes);
is(tool('status', '-U', 'app')->{exit}, 0, '... but can still run status');

# ---- a transaction in doubt, which locks the shards ----

# The group's role may not finish a superuser's transaction, so it stays.
my $gid = 'mgrepl_groups:' . $q->sql(1, 'BEGIN; SELECT mgrepl.commit_token(); ROLLBACK') . ':1';
$rig->group('a')->sql(1, qq{BEGIN; TRUNCATE "T 1"; PREPARE TRANSACTION '$gid'});
wait_group('a', 'in_doubt = 1');
is_deeply([ map { metric($_, 'a') } qw(in_doubt reachable bytes) ], [ 1, 1, undef ], 'the check does not wait for its locks');
like(tool('doctor')->{out}, qr/^group a of database postgres: transactions in doubt: 1$/m, 'doctor reports it');
$rig->group('a')->sql(1, "ROLLBACK PREPARED '$gid'");

# ---- a frozen group, and a stopped one ----

$rig->group('b')->pause(1);
is(tool('status')->{exit}, 0, 'status answers while a group is frozen');
wait_group('b', 'NOT reachable');
like(tool('status')->{out}, qr/^postgres +b +2 .* UNREACHABLE$/m, '... and then marks it');
is_deeply([ map { metric('reachable', $_) } qw(a b) ], [ 1, 0 ], 'so do the metrics');
like(tool('doctor')->{out}, qr/^group b of database postgres: .+\n  why: statements that need/m, 'and doctor');
unlike(MgHttp::get(1, '/status.json')->{content}, qr/error|127\.0/, 'the page gets no error message');
$rig->group('b')->resume(1);
$rig->group('b')->node(1)->stop;
is($q->sql(1, 'SELECT group_name, count(bytes) FROM mgrepl.shard_sizes GROUP BY 1 ORDER BY 1'),
	"a|2\nb|0", 'only the sizes of a stopped group are unknown');
$rig->group('b')->start_node(1);
wait_group('b', 'reachable AND error IS NULL');

$q->sql(1, q{SELECT mgrepl.unshard_table('"T 1"'); SELECT mgrepl.drop_group('a'); SELECT mgrepl.drop_group('b')});
$q->wait_sql(1, 'SELECT count(*) FROM mgrepl.stat_groups', 0);
is(metric('reachable', 'a'), undef, 'dropped groups leave the metrics');

# ---- the playground ----

my $dir = tempdir('/tmp/mgp XXXXXX');

END
{
	local $? = 0;
	MgCluster::tool('', 'playground', '--stop', $dir) if $dir && -d $dir;
}

is(MgCluster::tool('', 'playground', "--groups=$_", $dir)->{exit}, 2, "--groups=$_ is refused") for 9, 'x';
my $r = MgCluster::tool('', qw(playground --groups=2 --nodes=2 --port=7651), $dir);
is($r->{exit}, 0, 'a playground with two groups starts') or diag("$r->{out}$r->{err}");
my $port = ($r->{out} =~ /psql -h .+ -p (\d+)/g)[-1];
my ($out, $err) = run_command([ 'psql', '-XAtq', '-h', $dir, '-p', $port, qw(-U postgres -d postgres),
	map { ('-c', $_) } $create, $shard,
	'SELECT count(DISTINCT group_name), (SELECT count(*) FROM "T 1") FROM mgrepl.shards' ]);
like($out, qr/^2\|500$/m, 'it shards a table over both') or diag($err);
my @pids = map { PostgreSQL::Test::Utils::slurp_file("$dir/$_/n2/postmaster.pid") =~ /^(\d+)/ } qw(a b);
is(MgCluster::tool('', 'playground', '--stop', $dir)->{exit}, 0, 'it stops');
ok(MgCluster::has_ended($_), '... with the servers of a group') for @pids;

done_testing();
