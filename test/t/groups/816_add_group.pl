# mgreplctl add-group on clusters that init and join have made, and what status, doctor and the
# status page of a query node then report about the group.

use strict;
use warnings;

use File::Temp qw(tempdir);
use IPC::Run;
use JSON::PP qw(decode_json);
use MgCluster;
use MgHttp;
use PostgreSQL::Test::Utils qw(run_command slurp_file);
use Test::More;

MgLogs::expect_outage();
delete local @ENV{qw(PGHOST PGPORT PGDATABASE PGDATA PGUSER)};

my $dir = tempdir('/tmp/mgp XXXXXX');

END
{
	local $? = 0;
	MgCluster::tool('', 'playground', '--stop', $dir) if $dir && -d $dir;
}

sub ends
{
	my ($r, $exit, $message, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok($r->{exit} == $exit && "$r->{out}$r->{err}" =~ $message, $name)
	  or diag("exit code $r->{exit}\n$r->{out}$r->{err}");
	return $r;
}

my $r = ends(MgCluster::tool('', qw(playground --groups=1 --nodes=2 --port=7701), $dir),
	0, qr/group "a" is added/, 'the playground adds its group with add-group');
my %port = (q => $r->{out} =~ /psql -h .+ -p (\d+)/, a => $r->{out} =~ /from port (\d+)/);
BAIL_OUT('no playground') if $r->{exit} != 0;

sub at
{
	my ($cluster, $database) = @_;
	my $host = $cluster eq 'q' ? $dir : "$dir/$cluster";
	return "host='$host' port=$port{$cluster} user=postgres dbname=" . ($database // 'postgres');
}

sub sql
{
	my ($conninfo, @statements) = @_;
	my ($out, $err) = run_command([ 'psql', '-XAtq', $conninfo, map { ('-c', $_) } @statements ]);
	return "$out$err";
}

sub add_group
{
	my ($database, @args) = @_;
	return MgCluster::tool('', 'add-group', '-d', at('q', $database), '--group=' . at('a'), @args);
}

sub wait_tool
{
	my ($command, $pattern, $name) = @_;
	my $out;
	my $found = eval {
		MgCluster::wait_for($name,
			sub { ($out = MgCluster::tool('', $command, '-d', at('q'))->{out}) =~ $pattern });
	};
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok($found, $name) or diag($out);
	note($out);
	return $out;
}

my $shard = q{CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 50);
	SELECT mgrepl.shard_table('t', 'id', shards => 2)};

# ---- the playground is what init makes ----

is( sql(at($_), q{SELECT current_setting('mgrepl.mode'), current_setting('mgrepl.databases'),
		current_setting('mgrepl.sst_conninfo') ~ 'user=mgrepl_transfer',
		(SELECT count(*) FROM mgrepl_admission.nodes)}),
	'transparent|*|t|2', "cluster $_ has node keys and the transfer role") for qw(q a);
is( sql(at('a'), q{SELECT rolsuper OR rolcreaterole OR rolcreatedb OR rolreplication
		OR oid IN (SELECT member FROM pg_auth_members) FROM pg_roles WHERE rolname = 'shards_postgres'}),
	'f', "the group's role is unprivileged");
like(slurp_file("$dir/a/$_/pg_hba.conf"), qr{^host\w* "postgres" "shards_postgres" 127.0.0.1/32 scram}m,
	"member $_ admits the networks of the query cluster") for qw(n1 n2);

# ---- refusals ----

ends(add_group('postgres', 'a b'), 2, qr/name of a group/, 'an invalid name');
ends(add_group('postgres', '--network=x', 'b'), 2, qr/not a list of networks/, 'an invalid network');
ends(add_group('postgres', '--group=' . at('q'), 'b'), 5, qr/query cluster itself/, 'the same cluster');
ends(add_group('postgres', '--group-database=/x', 'b'), 5, qr/access rule cannot name/,
	'a database that needs a rule for all databases');
ends(add_group('postgres', 'b'), 5, qr/"shards_postgres" .* already in use/, 'a group in use');
sql(at('q'), q{CREATE DATABASE shop TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'},
	'CREATE DATABASE piped', 'ALTER SYSTEM SET log_statement = "all"', 'SELECT pg_reload_conf()');
ends(add_group('shop', '--group-database=template1', 'a'), 5,
	qr/another encoding or locale.*UTF8.*LATIN1/s, 'another encoding');

# ---- a new database, and repetitions ----

# As on another machine, only the rules of add-group admit the query nodes from now on.
for my $file (map { "$dir/a/$_/pg_hba.conf" } qw(n1 n2))
{
	my $rules = slurp_file($file) =~ s/^host +all +all .*\n//mgr;
	unlink $file;
	PostgreSQL::Test::Utils::append_to_file($file, $rules);
}

ends(add_group('shop', '--network=192.0.2.0/24', 'a'), 1, qr/pg_hba.conf.*--network/s,
	'a group that does not admit the query node is not added');
ends(add_group('shop', 'a'), 0, qr/is added to database "shop"/, 'the repeated command adds it');
is(sql(at('a', 'shop'), 'SHOW server_encoding'), 'LATIN1', '... in a database with the same encoding');
is(sql(at('q', 'shop'), $shard, 'SELECT count(*) FROM t'), "\n50", '... which stores shards');
my $verifier = q{SELECT rolpassword FROM pg_authid WHERE rolname = 'shards_shop'};
my $before = sql(at('a'), $verifier);
ends(add_group('shop', '--network=198.51.100.0/24', 'a'), 0, qr/already added/, 'it can be repeated');
is(sql(at('a'), $verifier), $before, '... which keeps the password');
like(slurp_file("$dir/a/n2/pg_hba.conf"), qr{"shards_shop" 198.51.100.0/24}, '... and admits more nodes');
my $password = sql(at('q', 'shop'), q{SELECT option_value FROM pg_user_mappings,
	pg_options_to_table(umoptions) WHERE option_name = 'password'});
like($password, qr/^\S{32,}$/, 'the password is generated');
unlike(slurp_file($_), qr/\Q$password\E/, '... and is in no log')
  for map { "$dir/$_.log" } qw(n1 n2 a/n1 a/n2);
sql(at('q'), 'ALTER SYSTEM RESET log_statement', 'SELECT pg_reload_conf()');

# ---- without a superuser's login over the network ----

for my $result ('is added', 'was already added')
{
	$r = MgCluster::tool('', qw(add-group --prepare --group-database=piped -d), at('a'), 'a');
	ends(MgCluster::tool($r->{out}, qw(add-group --prepared -d), at('q', 'piped'), 'a'),
		0, qr/$result/, "the output of --prepare is piped, and the group $result") or diag($r->{err});
}
is(sql(at('q', 'piped'), $shard, 'SELECT count(*) FROM t'), "\n50", 'that group stores shards');
ends(MgCluster::tool('', qw(add-group --prepare --group-database=piped -d), at('a'), 'a'),
	5, qr/already in use/, '--prepare then keeps its password');
ends(MgCluster::tool('', qw(add-group --prepared -d), at('q', 'piped'), 'b'),
	5, qr/does not have the output/, '--prepared notices a failed --prepare');

# ---- monitoring ----

{
	local $ENV{PGPASSFILE} = "$dir/pgpass";
	note(ends(MgCluster::tool('', 'check', '-d', at('q')), 0, qr/group a of piped.*group a of shop/s,
		'check covers the groups of all databases')->{out});
}
wait_tool('status', qr/^shop +a +n2 +127.0.0.1:\d+ +\d+ of \d+ +\d+ s ago +ok$/m, 'status lists members');
wait_tool('status', qr/^shop +mgrepl_gcp_\w+ +\d+ s ago$/m, '... and the last global checkpoint');
wait_tool('doctor', qr/^only the conditions of group a of database shop were read/m,
	'doctor says that it has not read the advice of a group');
sql(at('a'), 'GRANT pg_monitor TO shards_shop', 'ALTER SYSTEM SET fsync = off', 'SELECT pg_reload_conf()');
wait_tool('doctor', qr/^n1 in group a of database shop: .*fsync/m, '... and reads it if the role may');

my $http = MgHttp::port(1);
sql(at('q'), "ALTER SYSTEM SET mgrepl.http_port = $http", q{ALTER SYSTEM SET mgrepl.http_address = '127.0.0.1'});
run_command([ 'pg_ctl', '-D', "$dir/n1", '-l', "$dir/n1.log", 'restart' ]);
run_command([ 'pg_ctl', '-D', "$dir/a/n2", 'stop' ]);
wait_tool('status', qr/^shop +a +\S+ +127.0.0.1:${\($port{a} + 1)} .* [A-Z]+$/m, 'status marks a stopped member');
wait_tool('status', qr/^shop +a +n2 +.*\(absent\)$/m, "... and shows the group's own condition");
wait_tool('doctor', qr/^n2 in group a of database shop: .*\n.*condition absent/m, 'so does doctor');
for my $json (MgCluster::tool('', qw(status --json -d), at('q'))->{out}, MgHttp::get(1, '/status.json')->{content})
{
	my $status = decode_json($json);
	is(join(' ', sort map { $_->{usable} ? 'up' : 'down' } grep { $_->{database} eq 'shop' } @{ $status->{group_members} }),
		'down up', 'the JSON of status and of the page has the members');
	ok((grep { $_->{condition} eq 'absent' } @{ $status->{group_conditions} }), '... and the conditions');
}
unlike(MgHttp::get(1, '/status.json')->{content}, qr/"detail"|127\.0/, 'the page gets no details');

done_testing();
