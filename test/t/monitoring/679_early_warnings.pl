# doctor and rebuild find out beforehand that a state transfer would fail.  /health fails on a node
# that cannot start sessions, and doctor names the cause.

use strict;
use warnings;

use MgCluster;
use MgHttp;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgHttp::cluster(nodes => 2, calm => 1, main => 'postgres');

sub health { my ($i, $path) = @_; return MgHttp::get($i, $path // '/health')->{status}; }

sub ctl
{
	my ($i, @arguments) = @_;
	my $r = MgCluster::tool('', @arguments, '-d', $c->node($i)->connstr('postgres'));
	return "$r->{exit}\n$r->{out}$r->{err}";
}

# ---- the copy would not fit; a sparse file makes the donor's data larger than any disk ----
my $ballast = $c->node(1)->data_dir . '/ballast';
my $no_room = qr/the copy needs \d+ MB in "[^"]*", where \d+ MB are free/;

unlike(ctl(1, 'doctor'), qr/would fail/, 'each node could copy the other');
system_or_bail('truncate', '--size=15T', $ballast);
my $report = ctl(1, 'doctor');
like($report, qr/^n2: a state transfer from n1 would fail: $no_room/m, 'doctor warns of a small disk');
unlike($report, qr/^n1: a state transfer/m, '... only for the node that would copy the data');
like(ctl(1, 'rebuild', 'n2'), qr/\A5\n.*$no_room/, 'mgreplctl rebuild is refused');
$c->refuses(2, 'SELECT mgrepl.rebuild()', '55000', $no_room, 'so is the function');
is(health(2), 200, 'the node was neither drained nor taken out');
unlike(slurp_file($c->node(1)->logfile), qr/donating to/, 'no check has made a node a donor');

unlink $ballast;
like($c->try(1, 'CREATE ROLE plain; SET ROLE plain; SELECT mgrepl.describe_donation(false)')->{err},
	qr/must be superuser or replication role/, 'the description of a donor is privileged');

# ---- every new process fails, while those that are running continue ----
my $map = $c->node(1)->data_dir . '/global/pg_filenode.map';
my $listed = q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'logins_fail'};

rename $map, "$map.away" or BAIL_OUT("rename: $!");
MgCluster::wait_for('/health to fail', sub { health(1) == 503 });
like(MgHttp::get(1, '/health')->{content}, qr/^SYNCED: logins fail/, '/health names the cause');
is(health(1, '/health/read'), 503, 'readers are sent elsewhere, too');
is(health(1, '/health?closed=404'), 404, 'existing sessions can stay');
$c->wait_sql(2, $listed, 1);
$report = ctl(2, 'doctor');
like($report, qr/^n1: it cannot start new sessions: .*pg_filenode.map.*\n.*\n  do: .*restart/m,
	'doctor on another node has the error and the remedy');
unlike($report, qr/sst_conninfo/, '... and does not blame the credentials');
like(ctl(1, 'doctor'), qr/\A3\n.*doctor on another node/s, 'on the node itself, it refers to those');
rename "$map.away", $map or BAIL_OUT("rename: $!");
MgCluster::wait_for('/health to pass', sub { health(1) == 200 });
$c->wait_sql(2, $listed, 0);

# ---- the postmaster cannot fork ----
my ($postmaster) = $c->processes(1);
my ($limit) = run_command([ 'prlimit', "--pid=$postmaster", qw(--nproc --noheadings --raw -o SOFT) ]);

system_or_bail('prlimit', "--pid=$postmaster", '--nproc=1:');
MgCluster::wait_for('/health to fail again', sub { health(1) == 503 });
$c->wait_sql(2, "$listed AND detail ~ 'could not fork'", 1);
system_or_bail('prlimit', "--pid=$postmaster", "--nproc=$limit:");
MgCluster::wait_for('/health to pass again', sub { health(1) == 200 });
pass('a failure to fork closes the node only while it lasts');

done_testing();
