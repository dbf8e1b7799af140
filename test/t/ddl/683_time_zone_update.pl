# The time zone data is updated on all machines, and one server restarts.  The others keep the old
# rules of their default zone.  doctor reports that, and DDL that depends on the zone is refused.

use strict;
use warnings;

use Cwd;
use File::Copy qw(copy);
use MgCluster;
use MgNetns;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/the volume of tablespace/);

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
my ($bin, $share, $configure) =
  map { (run_command([ 'pg_config', "--$_" ]))[0] } qw(bindir sharedir configure);
my $zones = $configure =~ /--with-system-tzdata=([^' ]+)/ ? $1 : "$share/timezone";

# The servers run with a copy of the zones.
mkdir "$dir/$_" or die "$dir/$_: $!" for qw(bin zones), 1 .. 3;
system_or_bail('cp', '-RL', (grep { !m{/(?:posix|right|localtime)$} } glob "$zones/*"),
	"$dir/zones");
append_to_file("$dir/bin/pg_ctl", <<"S");
#!/bin/sh
exec unshare --mount sh -c 'mount --bind "$dir/zones" "$zones" &&
	exec "\$0" "\$@"' $bin/pg_ctl "\$@"
S
chmod oct 755, "$dir/bin/pg_ctl";
local $ENV{PATH} = "$dir/bin:$ENV{PATH}";

my $c = MgCluster->new(conf => "timezone = 'Asia/Seoul'\n", mode => 'transparent');
$c->sql(1, q{CREATE TABLE long AS SELECT timestamp '2030-01-01' AS at FROM generate_series(1, 20000)});
$c->sql(1, 'CREATE TABLE visit (at timestamptz PRIMARY KEY) PARTITION BY RANGE (at)');

my $drift = q{SELECT count(*) FROM mgrepl.drift WHERE name = 'time zone rules'};
my $outdated = q{SELECT string_agg(node, ' ' ORDER BY node) FROM mgrepl.versions
	WHERE version ~ 'needs a restart for the installed rules of Asia/Seoul'};

sub partition
{
	my ($year, $offset) = @_;
	return "CREATE TABLE visit_$year PARTITION OF visit
		FOR VALUES FROM ('$year-01-01 00:00$offset') TO ('$year-02-01 00:00$offset')";
}

sub restart
{
	my ($i) = @_;
	$c->node($i)->restart;
	$c->wait_synced($i);
	return $c->settle;
}

is($c->sql(1, $outdated), '', 'the servers use the installed rules');
copy("$zones/Europe/Paris", "$dir/zones/Asia/Seoul") or die "copy: $!";
is($c->sql(1, $drift), 0, 'after the update, they still agree');
restart(3);
is($c->sql(1, $drift), 1, 'after one restart, they differ');
is($c->sql(3, $outdated), 'n1 n2', 'the others need a restart');
like(MgCluster::tool('', 'doctor', '-d', $c->node(1)->connstr('main'))->{out},
	qr/time zone rules differs.*needs a restart/, 'doctor reports it');

for my $i (1, 3)
{
	my $r = $c->refuses($i, partition(2030, ''), '58000', qr{"Asia/Seoul" has other rules},
		"node $i refuses a bound in local time");
	like($r->{hint}, qr/restart each server/, 'and names the remedy');
}

my $session = $c->session(1);
$session->run('BEGIN; ALTER TABLE long ALTER at TYPE timestamptz');
$c->wait_sql(3, q{SELECT count(backend_xid) FROM pg_stat_activity
	WHERE backend_type = 'mgrepl applier ahead'}, 1);
like($session->run('COMMIT')->{err}, qr{"Asia/Seoul" has other rules},
	'so does a rewrite that has started before its COMMIT');
$session->quit;

$c->sql($_, "CREATE TABLESPACE fast LOCATION '$dir/$_'") for $c->all;
$c->sql(3, 'CREATE TABLE other (id int PRIMARY KEY) TABLESPACE fast');
my $unmounted = q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'volume_unavailable'};
rename "$dir/3", "$dir/unmounted" or die "rename: $!";
$c->main->wait_sql(1, $unmounted, 1);
$c->refuses(1, partition(2030, ''), '58000', qr{"Asia/Seoul" has other rules},
	'a node whose data is in doubt is not outvoted');
rename "$dir/unmounted", "$dir/3" or die "rename: $!";
$c->main->wait_sql(1, $unmounted, 0);

ok($c->try(1, partition(2031, '+00'))->{ok}, 'a bound with an offset works');
$c->settle;
is($c->status($_, 'apply_hindered'), 0, "node $_ has never waited") for $c->all;

restart($_) for 1, 2;
is($c->sql(1, $drift), 0, 'after all restarts, they agree');
ok($c->try(1, partition(2030, ''))->{ok}, 'and the statement works');
$c->settle;

done_testing();
