# mgreplctl restore --in-place: one command on each machine restores the cluster.

use strict;
use warnings;

use MgCluster;
use MgJoin qw(data port sockets options ends must sql try_sql start stop invite init);
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
my $rows = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM t};
my $identifier = 'SELECT system_identifier FROM pg_control_system()';

sub archiving
{
	my ($name) = @_;
	mkdir "$dir/$name.archive";
	return '--set=archive_mode=on',
	  "--set=archive_command=test ! -e $dir/$name.archive/%f && cp %p $dir/$name.archive/%f";
}

sub ctl { my ($name, @args) = @_; return must(shift @args, '-h', sockets(), '-p', port($name), @args); }

sub back_up
{
	my ($name, @options) = @_;
	return ctl($name, 'backup', "--target=$dir/$name.backup", qw(-- --no-sync), @options);
}

# The arguments that restore node $name from the backup of node $from
sub restore
{
	my ($name, $from, @options) = @_;
	return [ qw(restore --in-place), '--pgdata=' . data($name), "--backup=$dir/$from.backup",
		"--archive=$dir/$from.archive", @options ];
}

# Returns the tokens that follow the printed commands, by node name.
sub tokens
{
	my ($output) = @_;
	return { $output =~ /^To add node "(\w+)".*\n.* --replace\n.*\n  (\S+)$/mg };
}

sub rejoin { my ($name, $token) = @_; return must('join', $token, '--replace', '--pgdata=' . data($name)); }
sub serves { my ($name) = @_; return MgCluster::wait_for("node $name", sub { (try_sql($name, $rows))[0] }); }
sub kept { my ($name) = @_; return scalar(() = glob data($name) . '/pgsql_tmp.mgrepl_kept.*/base'); }

sub archive_all
{
	my ($name) = @_;
	my $file = sql($name, 'SELECT pg_current_xact_id()', 'SELECT pg_walfile_name(pg_switch_wal() - 1)') =~ s/.*\n//r;
	MgCluster::wait_for("file $file", sub { -e "$dir/$name.archive/$file" });
	return $file;
}

init('a', archiving('a'), '--set=work_mem=5MB');
must('join', invite('a', 'b'), options('b'), archiving('b'), qw(--set=work_mem=6MB -- --no-sync));
must('join', invite('a', 'c'), options('c'), qw(-- --no-sync));
mkdir "$dir/space" or BAIL_OUT("space: $!");
sql('a', 'SET mgrepl.replicate = off', "CREATE TABLESPACE space LOCATION '$dir/space'");
back_up('a');
ctl('b', qw(rotate-password -d postgres));
sql('b', 'INSERT INTO t VALUES (2)', q{SELECT mgrepl.mark('good')}, 'DELETE FROM t', 'INSERT INTO t VALUES (9)');
my $identifier_of_a = sql('a', $identifier);

# ---- attempts that change nothing ----
ends([ qw(restore --in-place), '--pgdata=' . data('a') ], 5, qr/does not hold a backup/,
	'without --backup, a live node is refused');
ends(restore('a', 'a', qw(--mark=good --earlier-end)), 5, qr/cannot be used with a recovery target/,
	'--earlier-end replaces a target');

my $hba = data('c') . '/pg_hba.conf';
my $rules = slurp_file($hba);
unlink $hba;
append_to_file($hba, "host all all all reject\n$rules");
sql('c', 'SELECT pg_reload_conf()');
MgCluster::wait_for('the rule', sub { (run_command([ qw(psql -Xw -h 127.0.0.1 -p), port('c') ]))[1] =~ /rejects/ });
ends(restore('a', 'a', '--mark=good'), 5, qr/cannot close node "c".*Stop the server/s,
	'a member that cannot be closed is a reason to refuse');
unlink $hba;
append_to_file($hba, $rules);
sql('c', 'SELECT pg_reload_conf()');
is(sql('a', $rows) . sql('b', $rows), '99', '... before any node is closed');

my $work = data('a') . '/pgsql_tmp.mgrepl_restoring';
mkdir $work or BAIL_OUT("$work: $!");
ends(restore('a', 'absent', '--mark=good'), 5, qr/undoing a restore that did not finish/,
	'a restore that was killed during its copy is undone');
is(sql('a', $rows), '9', '... without a stop of the server');

my $settings = slurp_file(data('a') . '/postgresql.auto.conf');
ends(restore('a', 'a', '--mark=never'), 5, qr/\A(?!.*is closed).*has no mark.*--earlier-end/s,
	'a missing mark is noticed before any node is closed');
ends(restore('a', 'a', '--set=recovery_target_xid=4000000000'), 1,
	qr/"b" is closed.*"c" is open again.*recovery ended before.*was not replaced/s,
	'a failed recovery is an error');
is(join('', map { serves($_) } qw(a b c)), '999', '... after which all nodes serve the old data');
is(slurp_file(data('a') . '/postgresql.auto.conf'), $settings, '... with the old settings');
is_deeply([ glob(data('a') . '/pgsql_tmp.mgrepl_{kept,rest}*'), glob("$dir/space.*") ], [],
	'... and nothing is left');

# ---- to a mark ----
my $output = must(@{ restore('a', 'a', '--mark=good') });
like($output, qr/last recovered commit is from.*old data is kept.*Take a new backup/s,
	'restore reports the time, the old data, and the need of a backup');
is(sql('a', $rows, 'SHOW work_mem', 'SHOW archive_mode', $identifier), "1 2\n5MB\non\n$identifier_of_a",
	'the node has the rows of the mark, and its own configuration and identity');
like(sql('a', 'SELECT pg_tablespace_location(max(oid)) FROM pg_tablespace'), qr{^\Q$dir\E/space[.]mgrepl_},
	'its tablespace is beside the old one');
like((try_sql($_, 'INSERT INTO t VALUES (8)'))[1], qr/closed/, "node $_ accepts no commit") for qw(b c);
my $advice = q{SELECT detail ~ 'ranks higher' AND command IS NULL FROM mgrepl.conditions
	WHERE condition = 'other_branch' AND node = 'b'};
ok(MgCluster::wait_for('the old branch to be superseded', sub { sql('b', $advice) eq 't' }),
	'the restored cluster outranks the old one, which names no second way to join it');

stop('a', 'fast');
start('a');
is(serves('a'), '1 2', 'the restored node restarts, although the old cluster still has its majority');
rejoin($_, tokens($output)->{$_}) for qw(b c);
sql('c', 'INSERT INTO t VALUES (3)');
is(join('|', map { sql($_, $rows) . ' ' . kept($_) } qw(a b c)), '1 2 3 1|1 2 3 1|1 2 3 1',
	'the printed commands restore the other nodes, and each keeps its old data');

# ---- the archive has a later timeline now ----
archive_all('a');
ends(restore('a', 'a'), 5, qr/cannot reach the end of the archive.*backup_label names.*--earlier-end/s,
	'the old backup does not reach the end of the archive');

# ---- to the end, from the backup of another node ----
sql('b', 'SET mgrepl.replicate = off', 'DROP TABLESPACE space');
back_up('b', '--write-recovery-conf');    # adds standby.signal, as in the backup of a standby
sql('c', 'INSERT INTO t VALUES (4)');
stop('c');
my $source = '--source=host=' . sockets() . ' port=' . port('b');
$output = must(@{ restore('a', 'b', $source) });
is(sql('a', $rows, 'SHOW work_mem', 'SHOW mgrepl.node_name'), "1 2 3 4\n5MB\na",
	"another node's backup gives all commits, and the node keeps its name and settings");
isnt(sql('a', $identifier), sql('b', $identifier), "... but not the other node's identity");
my $last = archive_all('a');
is((reverse grep { /[0-9A-F]{24}$/ } glob "$dir/a.archive/*")[0], "$dir/a.archive/$last",
	'its new WAL sorts last in its archive');
is(join(' ', sort keys %{ tokens($output) }), 'b c', 'a stopped member is invited too');

# ---- on a new machine, after all others were lost ----
stop($_) for qw(a b);
append_to_file(data('b') . '/pg_wal/archive_status/00000001.history.ready', '');
ends(restore('b', 'b'), 5, qr/has WAL that is not archived.*--earlier-end/s,
	'a stopped node whose archive is behind needs consent to the loss');
$output = must(@{ restore('new', 'b', options('new'), '--invite=x') });
is(sql('new', $rows, 'SHOW work_mem', 'SHOW mgrepl.node_name', 'SHOW archive_mode'), "1 2 3 4\n6MB\nb\non",
	'in an empty directory, the node takes its name and settings from the backup');
must('join', tokens($output)->{x}, '--replace', options('x'), qw(-- --no-sync));
is(sql('x', $rows), '1 2 3 4', '... and a new node joins it');

done_testing();
