# Each release has a direct update, which gives the objects of a new installation.  Until then, the
# library refuses what needs its functions.  Removed settings and values do not prevent a start.
#
# The installation scripts are those that release 1.7 has shipped.  Test 134 updates from 1.0.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

MgLogs::expect(qr/32\ is\ outside\ the\ valid\ range/x, qr/configuration\ file.*contains\ errors/x);

my @versions = map { "1.$_" } 1 .. 7;
my $old = MgRelease->new('1.7');
my $c = $old->run(sub { MgCluster->lone_server(main => 'postgres', without_extension => 1) });
my $needs_update = qr/older\ than\ version\ 1[.]7.*ALTER\ EXTENSION\ mgrepl\ UPDATE/sx;

sub database
{
	my ($version) = @_;
	return $version eq '1.6' ? 'postgres' : 'v' . $version =~ tr/.//dr;
}

sub mgreplctl
{
	my @arguments = @_;
	my $r = MgCluster::tool('', @arguments, '-d', $c->node(1)->connstr('postgres'));
	return "$r->{exit} $r->{err}";
}

$c->sql(1, 'CREATE ROLE watcher');
for my $version (@versions)
{
	my $name = database($version);

	$c->sql(1, "CREATE DATABASE $name") if $name ne 'postgres';
	$c->in($name)->sql(1, "CREATE EXTENSION mgrepl VERSION '$version'");
}
$c->sql(1, 'CREATE TABLE t (id int PRIMARY KEY)');

# ---- an old configuration ----
$c->node(1)->stop;
$c->node(1)->append_conf('postgresql.conf', "mgrepl.streaming = off\nmgrepl.appliers = 32\n");
$c->node(1)->start;
is($c->sql(1, q{SELECT count(*) FROM pg_settings WHERE name = 'mgrepl.streaming'}),
	0, 'the server starts with a removed setting');
cmp_ok($c->sql(1, 'SHOW mgrepl.appliers'), '<=', 16, '... and ignores a value that is too high');
$c->alter_system(1, work_mem => '7MB');
ok($c->wait_sql(1, 'SHOW work_mem', '7MB'), 'a reload still takes effect');

# ---- outdated objects ----
$c->refuses(1, q{SELECT mgrepl.table_hash('t')}, '55000', qr/older\ than/x,
	'a hash function of 1.6, which would run the code of a table owner as the caller');
like(mgreplctl($_), qr/^5\ .*$needs_update/x, "mgreplctl $_ asks for the update")
  for qw(status doctor);

# ---- the updates ----
my $current = $c->status(1, 'version');
is( $c->sql(1, "SELECT string_agg(source, ' ' ORDER BY source)
		FROM pg_extension_update_paths('mgrepl') WHERE path = source || '--$current'"),
	"1.0 @versions", 'each release has a direct update');
for my $version (@versions)
{
	my $db = $c->in(database($version));

	note("from $version");
	$db->sql(1, 'GRANT EXECUTE ON FUNCTION mgrepl.mark(text) TO watcher');
	$db->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
	is( $db->sql(1, q{SELECT has_function_privilege('watcher', 'mgrepl.mark(text)', 'EXECUTE'),
			EXISTS (SELECT FROM pg_init_privs WHERE initprivs::text ~ 'watcher')}),
		't|f', 'a granted privilege is kept, and pg_dump does not take it for a default');
	$db->sql(1, 'REVOKE ALL ON FUNCTION mgrepl.mark(text) FROM watcher');
	MgRelease::same_objects_as_new($db, 1);
	$c->sql(1, 'DROP DATABASE ' . database($version)) if database($version) ne 'postgres';
}

# ---- the old configuration in a cluster ----
$c->sql(1, 'SELECT mgrepl.bootstrap()');
$c->wait_synced(1);
$c->sql(1, q{SELECT mgrepl.set('work_mem', '9MB')});
ok($c->wait_sql(1, 'SHOW work_mem', '9MB'), 'a cluster setting takes effect');
unlike(mgreplctl(qw(restart --check)), qr/would\ not\ start/x, 'a restart is not refused for it');

done_testing();
