# A node that loses an inconsistency vote rebuilds itself and keeps its old data.  Each obstacle
# leaves it INCONSISTENT with a reason, and the number of attempts is limited across crashes.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file run_command slurp_file);
use Test::More;

MgLogs::expect(
	qr/the cluster lacks transactions/,
	qr/mgrepl: verification of/,
	qr/mgrepl: could not verify/,
	qr/mgrepl: snapshot:/);

# One member has to serve alone, so the quorum must shrink.
my $c = MgCluster->new(
	nodes => 3,
	quorum => 'members',
	conf => $MgCluster::transfer_conf,
	setup => <<'SQL');
CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0);
INSERT INTO t SELECT generate_series(1, 20);
SQL
my $data = $c->node(3)->data_dir;
my $dir = PostgreSQL::Test::Utils::tempdir();
my $reason = q{SELECT value FROM mgrepl.status WHERE name = 'node_state_reason'};

append_to_file("$dir/held", <<"SH");
#!/bin/bash
mkdir -p "\$MGREPL_SST_DATADIR"
touch "$dir/started"
exec tail -f /dev/null
SH
chmod 0755, "$dir/held";

sub configure
{
	my (%settings) = @_;
	$c->node(3)->append_conf('postgresql.conf',
		join '', map { "mgrepl.$_ = '$settings{$_}'\n" } sort keys %settings);
	$c->node(3)->reload;
	return;
}

sub diverge
{
	my ($id) = @_;
	$c->sql(3, "SET mgrepl.replicate = off; DELETE FROM t WHERE id = $id;"
		  . "INSERT INTO t VALUES (-$id)");
	$c->sql(1, "UPDATE t SET n = 1 WHERE id = $id");
	$c->wait_sql(3, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'INCONSISTENT');
	return;
}

sub reports
{
	my ($pattern, $name) = @_;
	$c->wait_sql(3, "SELECT ($reason) ~ 'automatic rebuild: .*$pattern'");
	is($c->status(3, 'node_state'), 'INCONSISTENT', $name);
	return;
}

sub kept { return glob "$data/pgsql_tmp.mgrepl_kept.*" }

sub attempts
{
	return join ',', slurp_file($c->node(3)->logfile) =~ /starting\ attempt\ (\d)/gx;
}

is($c->sql(3, q{SELECT boot_val FROM pg_settings WHERE name = 'mgrepl.auto_rebuild'}),
	'on', 'it is on by default');

# ---- obstacles, which cost no attempt ----
my $state_file = "$data/pgsql_tmp.mgrepl/node.state";
my $as_member = slurp_file($state_file);
diverge(1);
$c->wait_size(2, 1, 2);
$c->node(2)->stop;
unlike($c->sql(3, $reason), qr/automatic/x, 'with the setting off, nothing is tried');

configure(auto_rebuild => 'on', sst_method => 'none');
reports('Set mgrepl.sst_method', 'a method that cannot replace data');
like($c->sql(3, $reason), qr/^writeset\ \d+\ cannot\ be\ applied/x, 'the cause is still shown');

configure(sst_method => 'basebackup');
reports('2 members must confirm .* but 1 did', 'one member is no majority');

# The next obstacle must be in place before this one is removed, or a retry starts the copy.
configure(sst_conninfo => 'user=no_such_role');
$c->start_node(2);
$c->wait_synced(2);
configure();
reports('"no_such_role" does not exist.*Set mgrepl.sst_conninfo', 'wrong credentials');

my @sparse = map { $c->node($_)->data_dir . '/sparse' } 1, 2;
my ($free_kb) = (run_command([ 'df', '-Pk', $data ]))[0] =~ /(\d+)\s+\d+%/x;
for my $file (@sparse)
{
	append_to_file($file, '');
	truncate $file, 1024 * (2 * $free_kb + 1_000_000) or BAIL_OUT("truncate: $!");
}
configure(sst_conninfo => "user=$MgCluster::superuser");
reports('the copy needs .* Free some space', 'too little disk space');

my @old = map { "$data/pgsql_tmp.mgrepl_kept.$_" } 1, 2;
mkdir for @old;
configure(sst_method => "$dir/held");
reports('kept copies .* Move or remove', 'too many kept copies');
unlink @sparse;
is(attempts(), '', 'no attempt was used up');

# ---- a crash during the copy ----
rmdir $old[1];
MgCluster::wait_for('the copy to start', sub { -e "$dir/started" });
reports('copying', 'the status shows the copy');
$c->kill_node(3);

# As if the node had also crashed before it learned that it has left.
truncate $state_file, 0 or BAIL_OUT("truncate: $!");
append_to_file($state_file, $as_member);
$c->node(3)->append_conf('postgresql.conf', "mgrepl.sst_method = 'basebackup'\n");
$c->start_node(3);

# A reload ends the backoff.
$c->wait_sql(3, "SELECT ($reason) ~ 'automatic rebuild' OR ($reason) !~ 'cannot be applied'");
configure();
$c->wait_synced(3, 120);
is(attempts(), '1,2', 'the node resumes after a crash, and has counted the first attempt');
$c->same_content('it is rebuilt');
ok(rmdir $old[0], 'an earlier kept copy was not removed');
is(scalar(() = kept()), 1, 'the old data is kept');

my ($kept) = kept();
my $old_rows;
truncate "$kept/$_", 0 for 'postgresql.conf', 'postgresql.auto.conf';
IPC::Run::run([ qw(postgres --single -D), $kept, 'postgres' ],
	'<', \'SELECT min(id) FROM t', '>&', \$old_rows);
like($old_rows, qr/min\ =\ "-1"/x, 'and has the row that only this node had');

# ---- the limit outlasts the new data, and a restart ----
configure(sst_method => '/bin/false');
diverge(2);
MgCluster::wait_for('the backoff', sub { $c->sql(3, $reason) =~ /was\ recent|stopped/x });
configure();
reports('stopped after 3 attempts', 'a node that keeps failing stops');
$c->node(3)->append_conf('postgresql.conf', "mgrepl.sst_method = 'basebackup'\n");
$c->node(3)->restart;
reports('stopped after 3 attempts', 'also after a restart');
is(attempts(), '1,2,3', 'there was no further attempt');
$c->command(3, 'SELECT mgrepl.rebuild()');
$c->wait_synced(3, 120);

# ---- turning the setting off cancels a copy ----
unlink "$dir/started";
configure(sst_method => "$dir/held");
diverge(3);
MgCluster::wait_for('the copy to start', sub { -e "$dir/started" });
is(attempts(), '1,2,3,1', 'mgrepl.rebuild() has reset the count');
configure(auto_rebuild => 'off');
$c->wait_sql(3, 'SELECT phase FROM mgrepl.transfer_progress', 'failed');
is($c->sql(3, 'SET mgrepl.dirty_reads = on; SELECT min(id) FROM t'), -3, 'the data is unchanged');

# ---- so does mgrepl.leave(), until the operator calls mgrepl.rebuild() ----
unlink "$dir/started";
configure(auto_rebuild => 'on');
MgCluster::wait_for('the copy to start', sub { -e "$dir/started" });
$c->command(3, 'SELECT mgrepl.leave()');
$c->wait_sql(3, 'SELECT phase FROM mgrepl.transfer_progress', 'failed');
configure();
reports('no member address is known.*mgrepl.rebuild', 'mgrepl.leave() stops the rebuild');
$c->node(3)->restart;
reports('no member address is known.*mgrepl.rebuild', 'also after a restart');
is(attempts(), '1,2,3,1,2', 'no further copy was started');
$c->ends_as(3 => 'INCONSISTENT');

done_testing();
