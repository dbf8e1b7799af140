# The origin refuses a change at which a majority would wait, so that all nodes go on applying: in a
# database that is closed on them, in a tablespace that they lack, or with a file that they lack.

use strict;
use warnings;

use Cwd;
use File::Path qw(make_path);
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/database locale is incompatible/, qr/the volume of tablespace/,
	qr/version mismatch/);

plan skip_all => 'needs the locale C.utf8' if !-d '/usr/lib/locale/C.utf8';

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());

# Each node has its own locales, which are C.utf8 under other names.
sub install { return symlink('/usr/lib/locale/C.utf8', "$dir/$_[0]") || die "symlink: $!"; }
make_path(map { "$dir/$_/volume" } 1 .. 3);
install("$_.utf8") for qw(xx_XX yy_YY), map { ("$_/xx_XX", "$_/yy_YY") } 2, 3;
local $ENV{LOCPATH} = $dir;

my $c = MgCluster->new(conf => "autovacuum = off\n");
my ($wiki, $shop) = map { $c->in($_) } qw(wiki shop);

sub restart_without
{
	my ($i, @paths) = @_;
	local $ENV{LOCPATH} = "$dir/$i";
	$c->node($i)->stop;
	rename "$dir/$i/$_", "$dir/$i/$_~" or die "rename: $!" for @paths;
	$c->start_node($i);
	return $c->wait_synced($i);
}

sub await_reports
{
	my ($condition, $count) = @_;
	return $c->main->wait_sql(1,
		"SELECT count(*) FROM mgrepl.conditions WHERE condition = '$condition'", $count);
}

sub commits
{
	my ($in, $sql, $trials, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $before = $c->status(1, 'local_confirmed');
	$in->sql(1, $sql);
	return is($c->status(1, 'local_confirmed') - $before, $trials, $name);
}

$c->sql($_, "CREATE TABLESPACE fast LOCATION '$dir/$_/volume'") for $c->all;
$c->sql(1, q{CREATE DATABASE wiki TEMPLATE template0 ENCODING UTF8 LOCALE 'xx_XX.utf8'});
$c->sql(1, q{CREATE DATABASE shop TEMPLATE template0 ENCODING UTF8 LOCALE 'C'});
$c->sql(1, 'CREATE TABLE orders (id serial PRIMARY KEY)');
$c->sql(1, 'CREATE TABLE events (id int PRIMARY KEY) TABLESPACE fast');
$wiki->sql(1, q{CREATE TABLE pages (id int PRIMARY KEY);
	CREATE SEQUENCE unused; CREATE SEQUENCE busy});
$wiki->sql(1, q{SELECT count(nextval('busy')) FROM generate_series(1, 5000)});
$shop->sql(1, q{CREATE COLLATION own (locale = 'yy_YY.utf8');
	CREATE TABLE words (w text COLLATE own PRIMARY KEY); INSERT INTO words VALUES ('a');
	CREATE TABLE items (id int PRIMARY KEY)});

# These functions wait or fail on a node that has a file of the same name.
$c->sql(1, <<'SQL');
CREATE TABLE one AS SELECT 1 AS a;
CREATE FUNCTION slow(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	WHILE (pg_stat_file('slow', true)).size IS NOT NULL LOOP PERFORM pg_sleep(0.1); END LOOP;
	RETURN 1;
END $$;
CREATE FUNCTION fail(int) RETURNS int IMMUTABLE
	RETURN $1 / coalesce((pg_stat_file('fail', true)).size, 1);
SQL
$c->settle;

# ---- one node lacks two locales ----
restart_without(3, qw(xx_XX.utf8 yy_YY.utf8));
await_reports($_, 1) for qw(unfit missing_files);
commits($shop, 'INSERT INTO items VALUES (1)', 0, 'a minority causes no trial');

my $slow = $c->node(2)->data_dir . '/slow';
append_to_file($slow, '');
$c->sql(1, 'SET mgrepl.confirm = never; CREATE INDEX ON one (slow(a))');
await_reports('lagging', 1);
commits($shop, 'INSERT INTO items VALUES (0)', 0, 'not even while another node lags');
unlink $slow;
$c->settle;

# ---- a majority lacks them ----
restart_without(2, qw(xx_XX.utf8 yy_YY.utf8));
await_reports($_, 2) for qw(unfit missing_files);
my $closed = qr/cannot change database "wiki" while it is closed on n[23], n[23]/;
my $r = $wiki->refuses(1, 'INSERT INTO pages VALUES (1)', '55000', $closed, 'a row is refused');
like($r->{err}, qr/uses locale "xx_XX.utf8".*HINT:  On node "n[23]": .*locale/s,
	'with the cause and the remedy');
$wiki->refuses(1, $_, '55000', $closed, "so is: $_")
  for q{SELECT nextval('unused')}, q{SELECT setval('busy', 1)}, 'NOTIFY changed',
  'SELECT lo_create(0)', 'ALTER TABLE pages ADD title text';
ok($wiki->try(1, 'TABLE pages; SELECT last_value FROM busy')->{ok}, 'reads work, as for pg_dump');
commits($c, 'INSERT INTO orders DEFAULT VALUES', 0, 'other databases need no trial');

$r = $shop->refuses(1, q{INSERT INTO words VALUES ('b')}, '22023', qr/cannot apply the transaction/,
	'a row that needs a missing file is refused');
like($r->{hint}, qr/"missing_files".*yy_YY/, 'with the cause');
commits($shop, 'INSERT INTO items VALUES (2)', 1, 'other tables pass their trial');

# ---- and a volume ----
my $fail = $c->node(3)->data_dir . '/fail';
rename "$dir/3/volume", "$dir/3/unmounted" or die "rename: $!";
await_reports('volume_unavailable', 1);
append_to_file($fail, '');
$c->refuses(1, 'CREATE INDEX ON one (fail(a))', '22012', qr/division by zero/,
	'one node refuses for an error that its missing volume does not explain');
unlink $fail;

rename "$dir/2/volume", "$dir/2/unmounted" or die "rename: $!";
await_reports('volume_unavailable', 2);
$r = $c->refuses(1, 'INSERT INTO events VALUES (1)', '58P01', qr/cannot apply the transaction/,
	'a row in a missing tablespace is refused');
like($r->{hint}, qr/"volume_unavailable".*Mount the volume/, 'with the remedy');
commits($c, 'INSERT INTO orders DEFAULT VALUES', 1, 'other tablespaces pass their trial');
ok($c->try($_, "ALTER TABLE orders ADD c$_ int")->{ok}, "node $_ still runs DDL") for $c->all;
is($c->status($_, 'apply_hindered'), 0, "node $_ has never waited") for 2, 3;
rename "$dir/$_/unmounted", "$dir/$_/volume" or die "rename: $!" for 2, 3;
await_reports('volume_unavailable', 0);
commits($c, 'INSERT INTO events VALUES (1)', 0, 'the trials end with the cause');

# ---- an administrator overrules the refusal ----
ok($wiki->try(1, 'SET mgrepl.confirm = never; INSERT INTO pages VALUES (1)')->{ok},
	'mgrepl.confirm = never sends the change');

# ---- one node is repaired ----
$c->node(2)->restart;
$c->wait_synced(2);
await_reports('unfit', 1);
$wiki->sql(1, q{INSERT INTO pages VALUES (1 + nextval('unused'))});
ok($wiki->wait_sql(2, 'SELECT count(*) FROM pages', 2), 'a minority stops no write');
$c->node(3)->restart;
$c->wait_synced(3);
$c->settle;

done_testing();
