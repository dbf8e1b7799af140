# mgreplctl check on a query node compares the members of each group, the copies of reference
# tables and the shard map, and says so if it cannot.

use strict;
use warnings;

use IPC::Run;
use MgGroups;
use Test::More;

my $rig = MgGroups->new(calm => 1, query_nodes => 2, groups => [ 2, 1 ],
	query => { conf => "listen_addresses = '127.0.0.1'" });
my ($q, $group_a, $group_b) = ($rig->query, $rig->groups);

sub check
{
	my ($exit, $pattern, $name, @args) = @_;
	my $r = MgCluster::tool('', 'check', '-d', $q->node(1)->connstr('postgres'), @args);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok($r->{exit} == $exit && "$r->{out}$r->{err}" =~ $pattern, $name)
	  or diag("exit code $r->{exit}\n$r->{out}$r->{err}");
	return $r->{out};
}

$q->sql(1, q{CREATE TABLE "Account" (id int PRIMARY KEY, v text);
	CREATE TABLE country (id int PRIMARY KEY, v text);
	INSERT INTO "Account" SELECT generate_series(1, 100), 'x';
	INSERT INTO country SELECT generate_series(1, 100), 'x';
	SELECT mgrepl.reference_table('country'), mgrepl.shard_table('"Account"', 'id', shards => 2);
	CREATE ROLE reader LOGIN IN ROLE pg_read_all_data});
my %shard = split /[|\n]/, $q->sql(1, 'SELECT group_name, shard_name FROM mgrepl.shards');

# ---- equal clusters ----

my $out = check(0, qr/^\d+ compared, all the same$/m, 'the whole installation is the same');
like($out, qr/^\Q$_\E in group a of postgres: the same$/m, "... including $_")
  for $shard{a}, 'public.country', 'copy of public.country', 'shard map', 'definitions';
like($out, qr/^compares \w+ \w+ in group a of postgres$/m, '... on both members');
$out = check(1, qr/^\d+ not compared: everything in group a .*only a superuser/ms,
	'another role learns that the groups were left out', '-U', 'reader');
unlike($out, qr/all the same/, '... and is not told that all is the same');

# ---- a damaged row on one member ----

my $id = $group_a->sql(1, "SELECT min(id) FROM $shard{a}");
my $locally = 'SET mgrepl.replicate = off;';
$group_a->sql(2, "$locally UPDATE $shard{a} SET v = 'damaged' WHERE id = $id");
check(6, qr/^\Q$shard{a}\E in group a of postgres: 1 rows differ.*\n  \{"id": $id\}: /m,
	'a check of the sharded table names the damaged row', '"Account"');
$group_a->sql(1, "ALTER TABLE $shard{a} OWNER TO CURRENT_USER; GRANT ALL ON $shard{a} TO shards");
check(6, qr/ 1 differ: \Q$shard{a}\E in group a/, '... also if another role owns the shard');
$group_a->sql(1, "ALTER TABLE $shard{a} OWNER TO shards");
$group_a->sql(2, "$locally UPDATE $shard{a} SET v = 'x' WHERE id = $id");

# ---- a reference copy ----

$group_b->sql(1, q{UPDATE country SET v = 'y' WHERE id = 7; DELETE FROM country WHERE id = 8});
$out = check(6, qr/ 1 differ: copy of public.country in group b of postgres$/m,
	'a differing copy is found', 'country');
like($out, qr/^  \{"id": 7\}: other values in the group\n  \{"id": 8\}: missing in the group$/m,
	'... with its rows');
$group_b->sql(1, q{UPDATE country SET v = 'x' WHERE id = 7; INSERT INTO country VALUES (8, 'x')});

# A writer's uncommitted or committing rows are no difference.
my $script = PostgreSQL::Test::Utils::tempdir() . '/update.sql';
PostgreSQL::Test::Utils::append_to_file($script, 'UPDATE country SET v = random() WHERE id = 1');
my $writer = IPC::Run::start([ qw(pgbench -n -T 600 -f), $script, $q->node(2)->connstr('postgres') ],
	'<', '/dev/null', '>&', '/dev/null');
$q->wait_sql(1, q{SELECT v <> 'x' FROM country WHERE id = 1});
check(0, qr/all the same/, 'a reference table is compared while another node writes it', 'country')
  for 1 .. 3;
$writer->kill_kill;

# ---- the map ----

my ($schema) = $shard{a} =~ /^(\w+)/;
$group_b->sql(1, qq{ALTER TABLE $shard{b} RENAME TO gone; SET ROLE shards; CREATE SCHEMA $schema;
	CREATE TABLE $shard{a} PARTITION OF "Account" FOR VALUES WITH (MODULUS 2, REMAINDER 0)});
$out = check(6, qr/^shard map in group b of postgres: 2 shards differ$/m, 'the map is compared');
like($out, qr/^  \Q$shard{b}\E: missing$/m, 'a missing shard is named');
like($out, qr/^  \Q$shard{a}\E: the map has it in another group$/m, '... and so is a stray one');

$group_b->node(1)->stop;
check(1, qr/^1 not compared: everything in group b of postgres$/m, 'a stopped group is named',
	'"Account"');
$group_b->start_node(1);

done_testing();
