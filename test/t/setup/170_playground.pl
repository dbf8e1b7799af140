# mgreplctl makes a cluster from nothing, tells its nodes what to do, and reads the
# writeset log of a server that runs or not.

use strict;
use warnings;

use File::Temp qw(tempdir);
use IPC::Run;
use MgCluster;
use Test::More;

MgLogs::expect_outage();

# The blank must survive the settings, the connection strings and the printed commands.
my $dir = tempdir('/tmp/mgp XXXXXX', CLEANUP => 0);
my $port;

sub tool
{
	my (@args) = @_;
	my %r = (out => '', err => '');
	IPC::Run::run([ 'mgreplctl', @args ], '<', '/dev/null', '>', \$r{out}, '2>', \$r{err}, IPC::Run::timeout(MgCluster::limit_s(300)));
	$r{exit} = $? >> 8;
	return \%r;
}

sub node { my ($i, @args) = @_; return tool(@args, '-h', $dir, '-p', $port + $i - 1, '-U', 'postgres'); }

sub sql
{
	my ($i, $sql) = @_;
	my ($out, $err) = ('', '');
	IPC::Run::run([ 'psql', '-XAtq', '-h', $dir, '-p', $port + $i - 1, '-U', 'postgres', '-c', $sql ], '<', '/dev/null', '>', \$out, '2>', \$err);
	chomp $out;
	return $err eq '' ? $out : $err;
}

END
{
	local $?;
	tool('playground', '--stop', $dir) if -d $dir;
}

my $r = tool('playground', '--nodes=2', $dir);
is($r->{exit}, 0, 'two nodes run') or diag("$r->{out}$r->{err}");
($port) = $r->{out} =~ /psql -h .+ -p (\d+)/ or BAIL_OUT($r->{out});
my ($printed) = $r->{out} =~ /^  (psql .*)$/m;
is(scalar(qx{$printed -XAtc 'SELECT 1'}), "1\n", 'the printed psql command works in a shell');
like($r->{out}, qr/PGPASSFILE='\Q$dir\E'\/pgpass\n.* --stop '\Q$dir\E'$/, 'the others are quoted too');
is(tool('playground', "$dir/a${_}b")->{exit}, 2, "a directory with $_ is refused") for qw(' " $), ',';
is(tool('playground', $dir)->{exit}, 5, 'its directory is not used again');

is(sql(2, 'SHOW mgrepl.databases'), '*', 'all databases are replicated');
is(sql(1, 'CREATE TABLE t (id int PRIMARY KEY, v text)'), '', 'a table is made on one');
my $before = sql(1, "SELECT value FROM mgrepl.status WHERE name = 'committed_seqno'");
is(sql(1, "INSERT INTO t SELECT g, 'x' FROM generate_series(1, 10) g"), '', 'and filled');
my $seqno = sql(1, "SELECT value FROM mgrepl.status WHERE name = 'committed_seqno'");
is(sql(2, "SELECT mgrepl.wait_for_seqno($seqno, 60000)"), 't', 'the other one has it');
is(sql(2, "UPDATE t SET v = 'y' WHERE id < 4"), '', 'rows change on the other');

like(node(1, 'desync', 'on')->{out}, qr/^n1 is DONOR$/, 'a node is kept out of the flow');
like(node(1, 'desync', 'off')->{out}, qr/^n1 is SYNCED$/, 'and comes back');
is(node(1, 'desync')->{exit}, 2, 'desync is told on or off');
like(node(2, 'leave')->{out}, qr/^n2 is OPEN$/, 'a node leaves');
is(node(1, 'bootstrap')->{exit}, 1, 'a member cannot begin a cluster');

my $watch = '';
my $run = IPC::Run::start([ 'mgreplctl', 'status', '--watch=0.05', '-h', $dir, '-p', $port, '-U', 'postgres' ], '<', '/dev/null', '>', \$watch);
MgCluster::wait_for('the status, twice', sub { $run->pump_nb; return 2 <= (() = $watch =~ /^state +SYNCED$/mg) });
$run->signal('INT');
$run->finish;
pass('the status is watched');

sql(2, 'SELECT mgrepl.rebuild()');
MgCluster::wait_for('a copy of the other one', sub { return PostgreSQL::Test::Utils::slurp_file("$dir/n2.log") =~ /snapshot: copied from "n1"/ });
MgCluster::wait_for('its start', sub { return sql(2, "SELECT value FROM mgrepl.status WHERE name = 'node_state'") eq 'SYNCED' });
is(sql(2, 'SELECT count(*) FROM t'), 10, 'a node can be rebuilt');

# ---- the log ----
for my $how ('of a server that runs', 'of one that does not')
{
	local $ENV{PGUSER} = 'postgres';
	my $in = $how =~ /runs/ ? ' in postgres' : '';
	$r = tool('log', "$dir/n1");
	like($r->{out}, qr/^\d+  members: n1 \(leader\), n2$/m, "$how: members");
	like($r->{out}, qr/^    postgres${in}: CREATE TABLE t /m, "$how: a statement");

	# Background verification can commit right before or after the INSERT.
	my $possible = join '|', $before + 1 .. $seqno;
	like($r->{out}, qr/^(?:$possible)  \d{4}-\d\d-\d\d [\d:]+  n1, \d+ bytes\n    public\.t${in}: INSERT 10$/m, "$how: rows");
	like($r->{out}, qr/  n2, \d+ bytes\n    public\.t${in}: UPDATE 3$/m, "$how: those of another node");
	$r = tool('log', "--from=$seqno", "--to=$seqno", "$dir/n1");
	is(scalar(() = $r->{out} =~ /^\d/mg), 1, "$how: one seqno");
	$r = tool('log', '--table=t', "$dir/n1");
	is(scalar(() = $r->{out} =~ /^\d/mg), 2, "$how: what concerns a table");
	is(tool('log', '--table=other', "$dir/n1")->{exit}, 1, "$how: nothing");
	IPC::Run::run([ 'pg_ctl', '-D', "$dir/n1", '-m', 'immediate', '-w', 'stop' ], '>', '/dev/null') if $how =~ /runs/;
}
is(tool('log', '/tmp')->{exit}, 1, 'no log');

is(tool('playground', '--stop', '/tmp')->{exit}, 5, 'what is no playground is left alone');
is(tool('playground', '--stop', $dir)->{exit}, 0, 'it is stopped');
ok(!-e $dir, '... and removed');

done_testing();
