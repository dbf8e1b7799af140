# A joiner checks the needs of a donor that still runs release 1.7, and rebuilds its indexes.

use strict;
use warnings;

use Cwd;
use File::Copy qw(copy);
use MgCluster;
use MgNetns;
use MgRelease;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/version mismatch/, qr/mgrepl: snapshot:/);

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
my ($lib, $configure) = map { (run_command([ 'pg_config', "--$_" ]))[0] } qw(pkglibdir configure);
plan skip_all => 'needs ICU' if $configure !~ /--with-icu/;

my $c = MgRelease->new('1.7')->cluster(nodes => 1, conf => $MgCluster::transfer_conf);
$c->sql(1, 'CREATE DATABASE shop');
my $shop = $c->in('shop');
copy("$lib/autoinc.so", "$dir/private.so") or die "copy: $!";
$shop->sql(1, qq{
CREATE FUNCTION private() RETURNS trigger LANGUAGE c AS '$dir/private', 'autoinc';
CREATE TABLE word (w text COLLATE "en-x-icu" PRIMARY KEY)});
$shop->sql(1, q{SET mgrepl.replicate = off;
	UPDATE pg_collation SET collversion = 'old' WHERE collname = 'en-x-icu'});
unlink "$dir/private.so" or die "unlink: $!";

my $new = $c->add_lone(conf => "dynamic_library_path = '\$libdir'\n");
is($c->status(1, 'version'), '1.7', 'the donor runs the old release');
$c->main->refuses($new, "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')",
	'55000', qr/database "shop" uses library ".*private"/, 'a missing library is found');

$shop->sql(1, 'DROP FUNCTION private');
$c->join_by_snapshot($new);
my $file_sql = q{SELECT pg_relation_filenode('word_pkey')};
isnt($shop->sql($new, $file_sql), $shop->sql(1, $file_sql), 'the index of the copy is rebuilt');
$shop->sql(1, 'REINDEX TABLE word');
$shop->sql(1, 'ALTER COLLATION "en-x-icu" REFRESH VERSION');

done_testing();
