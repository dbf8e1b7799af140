# Real applications on a cluster: each one works on three nodes at once, and tells on its standard output
# what it has seen.  The measure is the same run on one plain server: what it tells has to be the same.
# Afterwards all nodes are members and hold the same.
#
# An application "behind the balancer" knows nothing of the nodes and retries nothing.  It connects to HAProxy, which
# sends each connection to the next node of a cluster in transparent mode.  Its role, app, is not a superuser.
#
# An application is a directory here with a program app.*; run says what it finds in its environment.

use strict;
use warnings;

use File::Basename qw(basename dirname);
use List::Util qw(uniq);
use MgCluster;
use MgGroups;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time);

MgLogs::expect(qr/changes to (?:database|unlogged table) .* are not replicated/,
	qr/skipping "pgbench_\w+" --- cannot vacuum non-tables/);

# sysbench sends ROLLBACK after a conflict, also if that has ended its transaction.
MgLogs::expect(qr/there is no transaction in progress/) if grep { m{/sysbench/} } @ARGV;

my %interpreter = (js => 'node', py => '/usr/bin/python3', rb => '/usr/bin/ruby', sh => 'bash', java => 'java');

my $conf = q{
listen_addresses = '127.0.0.1'
log_line_prefix = '%m [%p] %e %q%a user=%u '
log_statement = none
max_connections = 200
max_prepared_transactions = 64
max_worker_processes = 32
shared_buffers = 128MB
wal_level = logical
};

# Applications connect as postgres, whoever runs this.  They find an empty database.
my $superuser = q{DO $$ BEGIN IF to_regrole('postgres') IS NULL THEN CREATE ROLE postgres SUPERUSER LOGIN; END IF; END $$;};
my $empty = $superuser . q{
SET client_min_messages = error;
DO $$ DECLARE s text; BEGIN
	FOR s IN SELECT evtname FROM pg_event_trigger LOOP EXECUTE format('DROP EVENT TRIGGER %I', s); END LOOP;
	FOR s IN SELECT pubname FROM pg_publication LOOP EXECUTE format('DROP PUBLICATION %I', s); END LOOP;
	FOR s IN SELECT extname FROM pg_extension WHERE extname NOT IN ('plpgsql', 'mgrepl') LOOP EXECUTE format('DROP EXTENSION IF EXISTS %I CASCADE', s); END LOOP;
	FOR s IN SELECT fdwname FROM pg_foreign_data_wrapper LOOP EXECUTE format('DROP FOREIGN DATA WRAPPER %I CASCADE', s); END LOOP;
	FOR s IN SELECT nspname FROM pg_namespace WHERE nspname !~ '^pg_|^information_schema$|^mgrepl$' LOOP EXECUTE format('DROP SCHEMA %I CASCADE', s); END LOOP;
	FOR s IN SELECT amname FROM pg_am WHERE oid >= 16384 LOOP EXECUTE format('DROP ACCESS METHOD %I', s); END LOOP;
	CREATE SCHEMA public AUTHORIZATION pg_database_owner;
	GRANT USAGE ON SCHEMA public TO PUBLIC;
	COMMENT ON SCHEMA public IS 'standard public schema';
END $$;
SELECT lo_unlink(oid) FROM pg_largeobject_metadata;
};

my $app_role = q{
DO $$ BEGIN IF to_regrole('app') IS NULL THEN CREATE ROLE app LOGIN; END IF; END $$;
GRANT CREATE ON DATABASE postgres TO app;
GRANT CREATE ON SCHEMA public TO app;
};

# Runs it with these ports: { out, err, rc, seconds }.
sub run_app
{
	my ($app, @ports) = @_;
	my ($kind) = $app =~ /\.(\w+)$/;
	my %r = (out => '', err => '');
	my $start = time;

	local $ENV{APP_PORTS} = "@ports";
	local $ENV{APP_DATABASE} = 'postgres';
	local $ENV{APP_FREE_PORT} = PostgreSQL::Test::Cluster::get_free_port();
	local $ENV{CLASSPATH} = '/usr/share/java/postgresql.jar';
	IPC::Run::run([ 'timeout', '-k', 10, MgCluster::limit_s(600), $interpreter{$kind}, $app ], '<', '/dev/null', '>', \$r{out}, '2>', \$r{err});
	$r{rc} = $? >> 8;
	$r{seconds} = time - $start;
	return \%r;
}

sub run_on_nodes
{
	my ($app, @nodes) = @_;

	$nodes[0]->safe_psql('postgres', $empty);
	return run_app($app, map { $_->port } @nodes);
}

# Emptying a query cluster's database would remove its groups, so these applications drop their own tables.
sub run_sharded
{
	my ($app, @nodes) = @_;

	local $ENV{APP_GROUPS} = 1;
	$nodes[0]->safe_psql('postgres', $superuser);
	return run_app($app, map { $_->port } @nodes);
}

# Runs it through HAProxy, in a directory of its own.  Adds { nodes_used, errors => { "SQLSTATE message" => count } }.
sub run_balanced
{
	my ($app, @nodes) = @_;
	my $dir = PostgreSQL::Test::Utils::tempdir();
	my $port = PostgreSQL::Test::Cluster::get_free_port();

	$nodes[0]->safe_psql('postgres', $empty . $app_role);
	MgCluster::wait_for('the empty database', sub { $_->safe_psql('postgres', q{
		SELECT bool_or(has_schema_privilege(oid, 'public', 'CREATE')) AND NOT EXISTS (SELECT FROM pg_tables WHERE schemaname = 'public')
		FROM pg_roles WHERE rolname = 'app'}) eq 't' }) for @nodes;
	my %log_start = map { ($_->logfile => -s $_->logfile) } @nodes;

	append_to_file("$dir/haproxy.cfg", <<~"CONF" . join '', map { "\tserver node$_ 127.0.0.1:" . $nodes[$_]->port . "\n" } 0 .. $#nodes);
	global
		nbthread 1
		maxconn 200
	listen postgres
		bind 127.0.0.1:$port
		mode tcp
		balance roundrobin
		log stdout format raw local0
		log-format %s
		timeout connect 1m
		timeout client 1h
		timeout server 1h
	CONF
	my $haproxy = IPC::Run::start([ '/usr/sbin/haproxy', '-db', '-f', "$dir/haproxy.cfg" ], '<', '/dev/null', '>', "$dir/haproxy.log");
	my $r = eval {
		MgCluster::wait_for('HAProxy', sub { system('pg_isready', '-q', '-h', '127.0.0.1', '-p', $port, '-U', 'app', '-d', 'postgres') == 0 });
		local @ENV{qw(HOME PYTHONPATH)} = ($dir, dirname(__FILE__));
		chdir $dir or die "$dir: $!";
		run_app($app, $port);
	};
	my $error = $@;
	chdir dirname($dir);
	$haproxy->kill_kill;
	die $error if !$r;

	$r->{nodes_used} = uniq(slurp_file("$dir/haproxy.log") =~ /^node\d+$/mg);
	$r->{errors} = {};
	for my $log (map { slurp_file($_, $log_start{$_}) } keys %log_start)
	{
		$r->{errors}{"$1 $2"}++ while $log =~ /\] (\w{5}) .*? user=app (?:ERROR|FATAL):  (.*)/g;
	}
	return $r;
}

# An application can hide an error from its users, so the servers' logs are compared too.  Other errors than 40001 also
# occur by chance on one server, and are only shown.
sub judge_balanced
{
	my ($one, $all) = @_;
	my @new = grep { !$one->{errors}{$_} } sort keys %{ $all->{errors} };

	is($all->{nodes_used}, 3, 'HAProxy has used every node');
	is(scalar(grep { /^40001/ } @new), 0, 'the nodes have logged no serialization failure');
	diag("only in the nodes' logs: $all->{errors}{$_} x $_") for splice @new, 0, 20;
	return;
}

my $plain = PostgreSQL::Test::Cluster->new('plain');
$plain->init(extra => [ '--encoding=UTF8', '--locale=C' ]);
$plain->append_conf('postgresql.conf', $conf);
$plain->start;
MgLogs::expect_those_of($plain);
my ($optimistic, $transparent, $rig);

for my $app (@ARGV)
{
	my $name = basename(dirname($app));
	my $balanced = slurp_file($app) =~ /^# behind the balancer$/m;
	my $run = $balanced ? \&run_balanced : \&run_on_nodes;
	my $sharded = slurp_file($app) =~ /^# with node groups$/m;
	my $cluster = $sharded
	  ? ($rig //= MgGroups->new(query_nodes => 3, calm => 1, query => { conf => $conf }))->query
	  : $balanced
	  ? ($transparent //= MgCluster->new(nodes => 3, name => 't', calm => 1, mode => 'transparent', main => 'postgres', conf => $conf . "mgrepl.log_conflicts = on\n" . ($ENV{MG_CONF} // '') . "\n"))
	  : ($optimistic //= MgCluster->new(nodes => 3, mode => 'optimistic', databases => '', conf => $conf));
	my $one = $run->($app, $plain, $plain, $plain);
	my %differed = map { ($_ => $cluster->status($_, 'definitions_differ')) } $cluster->all;
	my $all = ($sharded ? \&run_sharded : $run)->($app, map { $cluster->node($_) } $cluster->all);

	subtest sprintf('%s (%d s, on one server %d s)', $name, $all->{seconds}, $one->{seconds}) => sub {
		is($one->{rc}, 0, 'one server') or diag($one->{out}, substr $one->{err}, -4000);
		is($all->{rc}, 0, 'three nodes') or diag(substr $all->{err}, -4000);
		is($all->{out}, $one->{out}, 'they tell the same') or diag(substr $all->{err}, -4000);
		judge_balanced($one, $all) if $balanced;
		is($cluster->status($_, 'node_state'), 'SYNCED', "node $_ is a member") for $cluster->all;
		$cluster->same_content('all nodes have the same');
		for my $i ($cluster->all)
		{
			is($cluster->status($i, 'definitions_differ'), $differed{$i}, "node $i has the result of every statement")
			  or diag(join "\n", $cluster->definitions_that_differ($i));
		}
	};
}
done_testing();
