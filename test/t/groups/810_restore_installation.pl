# mgreplctl backs up a sharded installation, and restores it from archives that end at different times.

use strict;
use warnings;

use File::Copy ();
use MgInstallation qw(backup_of archive_of cluster_option create add_group back_up checkpoint
  archive_all commands_in run_on);
use MgJoin qw(ends must port sockets sql stop);
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
my @all = qw(q a b);
my %cluster = map { $_ => cluster_option($_) } @all;
my @plan = (qw(restore --installation), @cluster{qw(a q b)});
my $books = 'SELECT sum(balance), sum(abs(balance - 1000)), (SELECT count(*) FROM entry) FROM account';

# Each transfer writes in all three clusters.
sub transfer
{
	my ($n) = @_;
	return sql('q', (q{UPDATE account SET balance = balance + CASE WHEN id = 1 THEN -19 ELSE 1 END;
		INSERT INTO entry DEFAULT VALUES}) x $n);
}

# Counts the archived commits after a mark with PostgreSQL's own reader.
sub commits_after
{
	my ($name, $mark, $first, $last) = @_;
	my ($out) = run_command([ 'pg_waldump', '-p', archive_of($name), $first, $last ]);

	$out =~ s/.*RESTORE_POINT $mark$//ms or BAIL_OUT("$name has no mark $mark");
	return scalar(() = $out =~ /desc: COMMIT/g);
}

# Overwrites a page header of a WAL file while the test runs.
sub with_damage
{
	my ($path, $test) = @_;
	File::Copy::copy($path, "$dir/saved") or BAIL_OUT("$path: $!");
	open my $file, '+<', $path or BAIL_OUT("$path: $!");
	seek $file, 24_576 + 8, 0;
	print {$file} 'damage';
	close $file or BAIL_OUT("$path: $!");
	$test->();
	return File::Copy::copy("$dir/saved", $path) || BAIL_OUT("$path: $!");
}

# Switches the WAL file 16 bytes before its end, so that the record continues in the next one.
sub split_switch
{
	my ($name) = @_;
	return sql($name, q{DO $$ DECLARE room int; BEGIN LOOP
		room := 1048576 - (pg_current_wal_insert_lsn() - '0/0') % 1048576;
		EXIT WHEN room = 16;
		PERFORM pg_logical_emit_message(false, 'f',
			repeat('x', CASE WHEN room > 280 THEN (room - 280) / 2 ELSE room - 68 END));
		END LOOP; PERFORM pg_switch_wal(); END $$});
}

sub list
{
	my ($name, @options) = @_;
	unlink "$dir/$name.list";
	append_to_file("$dir/$name.list", must(qw(restore --checkpoints), '--backup=' . backup_of($name),
			'--archive=' . archive_of($name), @options));
	return "--cluster=$dir/$name.list";
}

create('q');
add_group($_) for qw(a b);
sql('q', 'CREATE TABLE account (id int PRIMARY KEY, balance int)',
	'CREATE TABLE entry (id serial PRIMARY KEY)',
	q{SELECT mgrepl.shard_table('account', 'id', shards => 2)},
	'INSERT INTO account SELECT generate_series(1, 20), 1000');

# ---- backups ----
ends([ qw(backup -h), sockets(), '-p', port('q'), '--target=' . backup_of('q') ],
	5, qr/no rows of sharded tables.*--groups-backed-up/s, 'a query node alone is not backed up');
my $result = back_up('q');
is($result->{exit}, 0, '... but with its groups');
my @backups = commands_in($result->{out});
is(scalar @backups, 2, '... and prints a command for each group');
like(run_on('a', "$backups[0] -- --no-sync"), qr/This cluster is a node group/, 'a group names its part');
my $too_early = checkpoint();
run_on('b', "$backups[1] -- --no-sync");
my %first = map { $_ => archive_all($_) } @all;
ends(\@plan, 5, qr/no global checkpoint in common.*group "b" .* has none after its backup/s,
	'a checkpoint from before a backup is not proposed');

# ---- archives that end at different times ----
my $filler = q{SELECT FROM pg_logical_emit_message(false, 'filler', repeat('x', 2500000))};
sql('b', $filler);
my $early_file = sql('b', 'SELECT pg_walfile_name(pg_current_wal_lsn() - 1100000)');
transfer(2);
my $older = checkpoint();
my $time = sql('q', 'SELECT now()');
transfer(3);
my $common = checkpoint();
my $expected = sql('q', $books);
transfer(4);
my $unconfirmed = checkpoint(undef, unconfirmed => 1);
my %last = (a => archive_all('a'));
my $later = checkpoint();
split_switch('b');
sql('b', $filler);
my $late_file = sql('b', 'SELECT pg_walfile_name(pg_current_wal_lsn() - 1100000)');
transfer(5);
$last{q} = archive_all('q');
transfer(6);
checkpoint();
$last{b} = archive_all('b');
stop($_) for @all;

my %dropped = map { $_ => commits_after($_, $common, $first{$_}, $last{$_}) } @all;
ok($dropped{a} >= 4 && $dropped{q} >= 9 && $dropped{b} >= 15, 'the archives have later transfers');
my $span = qr/, in the \d+[.]\d s until 2\d{3}-[^,\n]*\n/;
my $loss = join '.*', map { /^q/ ? "the query cluster: $dropped{q}$span" : qq{"$_" [^:]*: $dropped{$_}$span} } @all;

$result = MgCluster::tool('', @plan);
like($result->{out}, qr/all clusters have is $common, from .*$loss/s,
	'restore proposes the last common checkpoint, and reports what each cluster loses');
like("$result->{exit} $result->{err}", qr/^5 .*needs your consent.*--mark=$common[.]/s,
	'without consent, it refuses');
is(scalar(() = commands_in($result->{out})), 0, '... and prints no command');
ends([ @plan, "--time=$time" ], 5, qr/all clusters have is $older,/, '--time limits the proposal');
ends([ @plan, "--time=$time", "--mark=$older" ], 0, qr/--in-place .*--mark=$older/, '... can stay');
ends([ @plan, '--time=2027-03-01 14:30:00' ], 2, qr/not a time with a zone/, '... and needs a zone');
ends([ @plan, "--mark=$_" ], 5, qr/not all clusters .* can be recovered to checkpoint "$_"/,
	"checkpoint $_ cannot be accepted") for $too_early, $unconfirmed, $later;

# ---- wrong or damaged input ----
my @form = qw(restore --installation);
ends([ @form, @cluster{qw(q a)} ], 5, qr/group "b" of database "postgres" is missing/,
	'a missing group is noticed');
ends([ @form, @cluster{qw(a b)} ], 5, qr/none of the backups is of a query cluster/,
	'so is a missing query cluster');
ends([ @form, @cluster{qw(q a a)} ], 5, qr/second backup of the same cluster/,
	'one group cannot stand for another');
ends([ @form, @cluster{qw(q b)}, '--dropped-group=a' ], 5, qr/all clusters have is $later,/,
	'a dropped group needs no backup');
ends([ @form, @cluster{qw(q a)}, '--cluster=' . backup_of('b') . ',' . archive_of('a') ], 5,
	qr/does not belong to the node/, "another node's archive is refused");
ends([ @plan, '--in-place' ], 2, qr/restores nothing itself/, 'the plan takes no options for a server');

with_damage(archive_of('b') . "/$early_file",
	sub { ends(\@plan, 5, qr/have is $common,/, 'the search reads only the end of an archive') });
with_damage(archive_of('b') . "/$late_file",
	sub { ends(\@plan, 5, qr/WAL file $late_file is damaged/, '... where it notices damage') });
rename archive_of('b') . "/$early_file", "$dir/away" or BAIL_OUT("$early_file: $!");
ends(\@plan, 5, qr/no global checkpoint in common/, 'checkpoints after a gap are not proposed');
rename "$dir/away", archive_of('b') . "/$early_file" or BAIL_OUT("$early_file: $!");

my @recycled = map { archive_of('a') . '/' . substr($last{a}, 0, 16)
	  . sprintf('%08X', hex(substr $last{a}, 16) + $_) } 1 .. 3;
File::Copy::copy(archive_of('a') . "/$last{a}", $_) or BAIL_OUT("$_: $!") for @recycled;
ends(\@plan, 5, qr/have is $common,/, 'recycled files at the end of an archive are skipped');
unlink @recycled;

system_or_bail(qw(gzip -1), map { archive_of('b') . "/$_" } $early_file, $late_file);
ends(\@plan, 5, qr/have is $common,/, 'compressed files are searched too');

# ---- archives on separate machines ----
ends([ @form, map { list($_, '--count=1') } @all ], 5, qr/in common.*omits older checkpoints/s,
	'lists that are too short are reported');
my @lists = map { list($_) } @all;
append_to_file("$dir/part", slurp_file("$dir/b.list") =~ s/^OLDER.*\n//mr);
ends([ @form, @lists[ 0, 1 ], "--cluster=$dir/part" ], 5, qr/not a whole list/,
	'a truncated list is refused');
my $steps = must(@form, @lists, "--mark=$common");
like($steps, qr/$loss/s, 'lists give the same loss');
is_deeply([ commands_in($steps) ], [ commands_in(must(@plan, "--mark=$common")) ], '... and commands');

# ---- the restore ----
my @commands = commands_in($steps);
my %said = map { $all[$_] => run_on($all[$_], $commands[$_]) } 0 .. $#all;
like($said{q}, qr/This is the query cluster.*attach_group\('a'\).*attach_group\('b'\)/s,
	'the restore of the query cluster prints the remaining steps');
like($said{a}, qr/This is a node group/, 'that of a group names its part');
unlike(join('', values %said), qr/warning/, 'a restore to a checkpoint gives no warning');
sql('q', $steps =~ /^  (SELECT .*)$/mg);
MgCluster::wait_for('the resolver', sub { sql('q', 'SELECT count(*) FROM mgrepl.in_doubt') == 0 });
is(sql('q', $books), $expected, 'the printed commands restore exactly the transfers of the checkpoint');
transfer(1);
like(sql('q', $books), qr/^20000[|]\d+[|]6$/, 'the installation accepts transfers');

archive_all('a');
ends(\@plan, 5, qr/have is $common,.*"a" [^\n]*: $dropped{a}, [^\n]*a new timeline/s,
	'a later timeline is reported, but not read');

done_testing();
