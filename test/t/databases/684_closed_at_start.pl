# Two of three nodes start with closed databases: the main one, whose index cannot be rebuilt, and
# one whose volume is missing.  Changes to both are refused, and the documented remedies work.

use strict;
use warnings;

use Cwd;
use File::Path qw(make_path);
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/version mismatch/, qr/the volume of tablespace/,
	qr/database "archive" does not exist/);

my ($configure) = run_command([qw(pg_config --configure)]);
plan skip_all => 'needs ICU' if $configure !~ /--with-icu/;

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
my $c = MgCluster->new(conf => "max_prepared_transactions = 2\n");
my ($main, $archive) = ($c->main, $c->in('archive'));
my $locale = $c->major >= 17 ? 'colllocale' : 'colliculocale';
my $closed = q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'unfit'};

make_path(map { "$dir/$_/volume" } $c->all);
$main->sql($_, "CREATE TABLESPACE cold LOCATION '$dir/$_/volume'") for $c->all;
$main->sql(1, 'CREATE DATABASE archive');
$archive->sql(1, 'CREATE TABLE old (id serial PRIMARY KEY)');
$main->sql(1, q{CREATE COLLATION loose (provider = icu, locale = 'und', deterministic = false);
	CREATE TABLE login (id int PRIMARY KEY, name text COLLATE loose UNIQUE);
	INSERT INTO login VALUES (1, 'ann'), (2, 'Ann'); CREATE TABLE note (id int PRIMARY KEY)});
$main->sql(1, q{BEGIN; INSERT INTO note VALUES (1); PREPARE TRANSACTION 'open'});
$c->settle;

# With the new version of the collation, the two names are equal.
for my $i (2, 3)
{
	$archive->sql($i, 'TABLE old');
	$main->sql($i, 'ALTER DATABASE archive SET TABLESPACE cold');
	$main->sql($i, qq{SET mgrepl.replicate = off; UPDATE pg_collation
		SET $locale = 'und-u-ks-level2', collversion = 'old' WHERE collname = 'loose'});
	$c->node($i)->stop;
	rename "$dir/$i/volume", "$dir/$i/unmounted" or die "rename: $!";
	$c->start_node($i);
	$c->wait_synced($i);
}
$main->wait_sql(1, $closed, 4);

$archive->refuses(1, 'INSERT INTO old DEFAULT VALUES', '55000', qr/while it is closed on/,
	'a database without its volume takes no sequence value');
$main->refuses(1, 'INSERT INTO note VALUES (2)', '55000', qr/while it is closed on/,
	'the main database takes no row');
my $r = $main->refuses(1, 'SELECT lo_create(0)', '55000', qr/cannot apply the transaction/,
	'and no large object');
like($r->{hint}, qr/"unfit".*Remove the conflicting rows/, 'whose trial names the remedy');
ok($main->try(1, $_)->{ok}, "what needs no index works: $_")
  for 'NOTIFY changed', q{COMMIT PREPARED 'open'};
is($c->status($_, 'apply_hindered'), 0, "node $_ has never waited") for 2, 3;

rename "$dir/$_/unmounted", "$dir/$_/volume" or die "rename: $!" for 2, 3;
$main->wait_sql(1, $closed, 2);
ok($archive->try(1, 'INSERT INTO old DEFAULT VALUES')->{ok}, 'the mount ends the refusal');

$main->sql($_, q{SET mgrepl.replicate = off; SET mgrepl.dirty_reads = on;
	DELETE FROM login WHERE id = 2}) for $c->all;
$main->wait_sql(1, $closed, 0);
ok($main->try(1, 'INSERT INTO note VALUES (2)')->{ok}, 'so does the removal of the duplicate');
$main->sql($_, qq{SET mgrepl.replicate = off;
	UPDATE pg_collation SET $locale = 'und' WHERE collname = 'loose'}) for 2, 3;
$c->settle;

done_testing();
