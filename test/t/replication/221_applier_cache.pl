# An applier keeps at most mgrepl.applier_cache_tables tables in its caches, and in PostgreSQL's.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $tenants = 60;
my $c = MgCluster->new(
	main => 'postgres',	# other databases have no fixed applier to measure
	nodes => 2,
	calm => 1,
	conf => "mgrepl.appliers = 1\n",
	setup => join '', map { <<"SQL" } 1 .. $tenants);
CREATE SCHEMA s$_;
CREATE TABLE s$_.a (id int PRIMARY KEY);
CREATE TABLE s$_.b (id int PRIMARY KEY, a int REFERENCES s$_.a);
SQL

sub write_to_all
{
	my ($id) = @_;

	$c->sql(1, join '',
		map { "INSERT INTO s$_.a VALUES ($id); INSERT INTO s$_.b VALUES ($id, $id);" }
		  1 .. $tenants);
	$c->settle;
	return;
}

# The bytes that the applier of node 2 has in use.
sub applier_bytes
{
	my $log = $c->node(2)->logfile;
	my $offset = -s $log;

	$c->sql(2, q{SELECT pg_log_backend_memory_contexts(pid) FROM pg_stat_activity
		WHERE backend_type = 'mgrepl applier'});
	return MgCluster::wait_for('the memory report',
		sub { return (slurp_file($log, $offset) =~ /Grand\ total:.*;\ (\d+)\ used/x)[0] });
}

write_to_all(1);
my $full = applier_bytes();
is($c->status(2, 'apply_cache_resets'), 0, 'below the limit, the caches are kept');

$c->alter_system(2, 'mgrepl.applier_cache_tables' => 5);
my $id = 1;
MgCluster::wait_for('a reset',
	sub { write_to_all(++$id); return $c->status(2, 'apply_cache_resets') > 0 });

# Each table takes more than 10 kB, about half of it in PostgreSQL's caches.
cmp_ok($full - applier_bytes(), '>', 2 * $tenants * 7000, 'above it, they are emptied');

$c->sql(1, 'ALTER TABLE s1.a ADD c int DEFAULT 7; ALTER SCHEMA s2 RENAME TO moved;
	ALTER SCHEMA s3 RENAME TO s2; ALTER SCHEMA moved RENAME TO s3');
write_to_all(++$id);
$c->same_content('applying continues after a reset, also with changed tables');

my $migration = 'CREATE TABLE passing (id serial PRIMARY KEY, v text); DROP TABLE passing;';
$c->sql(1, $migration x 3);
$c->settle;
my $resets = $c->status(2, 'apply_cache_resets');
$c->sql(1, $migration x 10);
$c->settle;
cmp_ok($c->status(2, 'apply_cache_resets'), '>', $resets, 'DDL alone does not fill the caches without a limit');

done_testing();
