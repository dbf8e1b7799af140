# Writes that add data fail before a majority runs out of disk space, and space can still be freed.

use strict;
use warnings;

use Cwd;
use IPC::Run;
use MgNetns;
use MgCluster;
use Test::More;

# PostgreSQL reports this without an SQLSTATE if a session starts on a full disk.
MgLogs::expect(qr/could not write init file/);

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $c = MgCluster->new(nodes => 3, mode => 'transparent', conf => "max_prepared_transactions = 2\n", setup => q{
CREATE TABLE old (pad text);
ALTER TABLE old ALTER pad SET STORAGE external;
CREATE TABLE t (id serial PRIMARY KEY, LIKE old INCLUDING STORAGE);
});
my $top = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check);

sub disk
{
	my ($name, $mb) = @_;
	mkdir "$top/$name" or die "$name: $!";
	MgNetns::mount_disk("$top/$name", $mb);
	return "$top/$name";
}

sub move_to
{
	my ($i, $directory, $disk) = @_;
	my $path = $c->node($i)->data_dir . "/$directory";
	system('mv', $path, "$disk/moved") == 0 or die "mv $path";
	symlink "$disk/moved", $path or die "symlink $path: $!";
	return;
}

sub wait_full
{
	my ($names) = @_;
	return $c->wait_sql(1, q{SELECT coalesce(string_agg(name, ' ' ORDER BY name), 'none')
		FROM mgrepl.member_health WHERE condition = 'disk_full'}, $names);
}

sub works
{
	my ($i, $sql) = @_;
	my $r = $c->try($i, $sql);
	return ok($r->{ok}, "n$i: $sql") || diag($r->{err});
}

# Takes what is free now, but not what the node releases meanwhile.
sub fill
{
	my @disks = @_;
	for my $dir (map { "$top/$_" } @disks)
	{
		IPC::Run::run([ qw(df -B1 --output=avail), $dir ], '>', \my $free) or die "df $dir";
		MgNetns::fill_disk($dir, $free =~ /(\d+)/);
	}
	return;
}

sub wait_reserve_file
{
	my ($i) = @_;
	my $pid = $c->provider_pid($i);
	return MgCluster::wait_for("the unnamed reserve file of n$i",
		sub { grep { (readlink($_) // '') =~ m{/data$i/moved/\#} } glob "/proc/$pid/fd/*" });
}

sub rows { return "INSERT INTO $_[0] (pad) SELECT repeat('x', 100000) FROM generate_series(1, $_[1])" }
sub resumes { return ok(MgCluster::wait_for('writes', sub { $c->try(1, rows('t', 1))->{ok} }), "writes resume $_[0]") }
sub free { my @disks = @_; unlink "$top/$_/filler" or die "$_: $!" for @disks; return wait_full('none') }

# The estimate counts a committing transaction several times, which must not stop small ones.
$c->sql($_, "CREATE TABLESPACE roomy LOCATION '" . disk("roomy$_", 200) . "'") for $c->all;
$c->sql(1, 'CREATE TABLE bulk (LIKE t INCLUDING ALL) TABLESPACE roomy');
my $load = IPC::Run::start(['psql', '-Xq', '-d', $c->node(1)->connstr('postgres'), '-c', rows('bulk', 500)]);
my $beside = $c->try(1, q{DO $$ BEGIN FOR i IN 1 .. 6000 LOOP
	INSERT INTO bulk VALUES (0); ROLLBACK; EXIT WHEN count(pad) > 0 FROM bulk; PERFORM pg_sleep(0.01); END LOOP; END $$});
ok($beside->{ok}, 'small transactions can write beside a large one') or diag($beside->{err});
ok($load->finish, 'which fits, too');
$c->sql(1, 'DROP TABLE bulk');

# Node 1 has plenty of room, so only the reports of the others can stop its writers.
for my $i (2, 3)
{
	$c->node($i)->stop;
	move_to($i, 'base', disk("data$i", 70 + $i));
	move_to($i, 'pg_wal', disk('wal', 300)) if $i == 3;
	$c->start_node($i);
	$c->wait_synced($i);
	wait_reserve_file($i);
}
$c->sql(1, $_) for 'CREATE DATABASE spare', rows('old', 30), 'BEGIN;' . rows('t', 1) . "; PREPARE TRANSACTION 'p'";
$c->settle;

# A new database has sparse files until the next checkpoint.
my $spare = q{SELECT oid FROM pg_database WHERE datname = 'spare'};
$c->wait_sql($_, "SELECT EXISTS ($spare)", 't') for 2, 3;
my @spare_files = map { "$top/data$_/moved/" . $c->sql($_, $spare) } 2, 3;
$c->sql($_, 'CHECKPOINT') for 2, 3;

my $both = qr/not enough disk space on member "n[23]" \(data\), "n[23]" \(data\)/;
$c->refuses(1, rows('t', 500), '53100', $both, 'one transaction that does not fit');
$c->refuses(1, 'DO $$ BEGIN FOR i IN 1 .. 100 LOOP ' . rows('t', 5) . '; COMMIT; END LOOP; END $$', '53100', $both, 'a fast writer');
$c->settle;

# Another program takes the rest.
fill('data2', 'data3');
wait_full('n2 n3');

# That condition begins with 1 MB of room, so it can precede the reports of the filled disks.
MgCluster::wait_for('both reports', sub { $c->try(1, q{BEGIN; INSERT INTO t (pad) VALUES (''); ROLLBACK})->{err} =~ $both });
$c->refuses(1, $_, '53100', $both, "refused: $_")
  for q{INSERT INTO t (pad) VALUES ('')}, q{UPDATE t SET pad = ''}, q{SELECT lo_from_bytea(0, 'x')},
  'CREATE INDEX ON t (id)', 'CREATE DATABASE more', 'CREATE TABLE more AS TABLE t';
is($c->sql(1, q{SELECT count(*) FROM mgrepl.advice WHERE finding ~ 'disk_reserve'}), 2, 'the advice names both');
works(2, $_) for 'SELECT count(*) FROM t', q{COMMIT PREPARED 'p'}, 'DELETE FROM t WHERE id % 2 = 0', 'VACUUM old';
works(1, 'SET mgrepl.disk_reserve = 0;' . rows('t', 1));
works(3, $_) for 'TRUNCATE t', 'DROP TABLE old', 'DROP DATABASE spare';
ok(MgCluster::wait_for('removal', sub { !grep { -d } @spare_files }), 'DROP DATABASE frees the space');
resumes('after DROP');
is($c->status($_, 'apply_hindered'), 0, "the appliers of n$_ never ran out") for 2, 3;
free('data2', 'data3');

wait_reserve_file(2);
fill('data2');
wait_full('n2');
works(1, rows('t', 1));

$c->sql(2, 'ALTER SYSTEM SET mgrepl.weight = 2');
$c->node(2)->restart;
$c->wait_synced(2);
$c->wait_sql(1, q{SELECT weight FROM mgrepl.members WHERE name = 'n2'}, 2);
wait_full('n2');
$c->refuses(1, rows('t', 1), '53100', qr/member "n2" \(data\)$/m, 'half of the weight is no majority');
$c->sql(2, 'ALTER SYSTEM RESET mgrepl.weight');
$c->node(2)->restart;
$c->wait_synced(2);

fill('wal');
wait_full('n2 n3');
$c->refuses(1, rows('t', 1), '53100', qr/"n3" \(WAL\)/, 'the WAL volume counts');
unlink "$top/wal/filler" or die "filler: $!";
resumes('when a majority has room');

# Without any space, node 2 fails in the trial.
$c->settle;
rename "$top/data2/filler", "$top/data2/first" or die "filler: $!";
MgNetns::fill_disk("$top/data2");
works(1, 'CREATE TABLE late (id int PRIMARY KEY)');
works(3, rows('t', 1));
ok($c->wait_log(2, qr/not voting on a transaction .*No space left/), 'although node 2 could not apply it');
unlink "$top/data2/first" or die "filler: $!";
free('data2');
$c->wait_synced(2);

$c->sql($_, "CREATE TABLESPACE cold LOCATION '" . disk("cold$_", 8) . "'") for $c->all;
$c->sql(1, 'CREATE TABLE a (pad text) TABLESPACE cold; CREATE TABLE b (pad text UNIQUE USING INDEX TABLESPACE cold)');
$c->settle;
fill('cold2', 'cold3');
wait_full('n2 n3');
$c->refuses(1, "INSERT INTO $_ VALUES ('')", '53100', qr/"n2" \(tablespace\)/, "a full tablespace stops $_") for qw(a b);
works(1, rows('t', 1));
free('cold2', 'cold3');

$c->same_content('the nodes are equal');
done_testing();
