# mgreplctl rotate-key, rotate-password and uninstall, on nodes made by init and join.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;
my %port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } 1 .. 3;
my %log = map { $_ => "$PostgreSQL::Test::Utils::log_path/362_n$_.log" } 1 .. 3;
my %key_file = map { $_ => "$dir/$_/pgsql_tmp.mgrepl_key" } 1 .. 3;
local @ENV{qw(PG_CLUSTER_CONF_ROOT PGHOST PGDATABASE)} =
  ("$dir/none", PostgreSQL::Test::Utils::tempdir_short, 'postgres');
delete local @ENV{qw(PGPORT PGDATA PGUSER)};

END
{
	local $?;
	system('pg_ctl', '-D', s{/postmaster.pid$}{}r, '-m', 'immediate', '-s', 'stop')
	  for $dir ? glob "$dir/*/postmaster.pid" : ();
}

sub sql
{
	my ($i, @statements) = @_;
	return join '', run_command([ 'psql', '-XAtq', '-p', $port{$i}, map { ('-c', $_) } @statements ]);
}

sub ctl
{
	my ($i, @args) = @_;
	my $r = MgCluster::tool('', @args, $i ? "--port=$port{$i}" : ());
	return "$r->{exit} $r->{out}$r->{err}";
}

sub becomes
{
	my ($i, $query, $value) = @_;
	return MgCluster::wait_for("$query on n$i", sub { sql($i, $query) eq $value });
}

sub server { my ($i, @args) = @_; return system_or_bail('pg_ctl', '-D', "$dir/$i", '-l', $log{$i}, @args); }
sub synced { my ($i) = @_; return becomes($i, 'SELECT node_state FROM mgrepl.stat_node', 'SYNCED'); }
sub password { my ($i) = @_; return (slurp_file("$dir/$i/mgrepl.pgpass") =~ /:(\w+)$/m)[0]; }
sub keys_of { my ($i, $on) = @_; return sql($on, "SELECT line FROM mgrepl.keys WHERE name = 'n$i'"); }

sub put
{
	my ($path, $text) = @_;
	truncate $path, 0 or BAIL_OUT("$path: $!");
	return append_to_file($path, $text);
}

sub place
{
	my ($i) = @_;
	return ("--pgdata=$dir/$i", "--server-port=$port{$i}", "--log=$log{$i}",
		'--listen-address=127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port(),
		map { "--set=$_" } "unix_socket_directories=$ENV{PGHOST}", 'fsync=off', 'shared_buffers=16MB',
		'log_statement=ddl', 'mgrepl.suspect_timeout=10s', 'mgrepl.inactive_timeout=60s',
		'mgrepl.gcache_size=64MB', 'max_wal_size=64MB', 'mgrepl.transport=' . ($i == 2 ? 'plain' : 'zeromq'));
}

my @tokens = ctl(0, 'init', place(1), qw(--node-name=n1), '--invite=n2,n3,unused', qw(-- --no-sync)) =~ /(mgrepl\d:\S+)/g;
like(ctl(0, 'join', shift @tokens, place($_), qw(-- --no-sync)), qr/^0 /, "n$_ joins") or BAIL_OUT('no cluster') for 2, 3;
sql(1, 'CREATE TABLE t (id serial PRIMARY KEY, v int)', 'INSERT INTO t VALUES (0, 0)', 'CREATE ROLE app LOGIN');
like(ctl(2, 'doctor'), qr/n2: its pg_hba.conf admits no clients/, 'doctor notes that no client can connect');
like(sql(1, 'SET ROLE app', "SELECT mgrepl.$_"), qr/permission denied/, "$_ is restricted")
  for 'rotate_password()', q{next_key('', true)};

# ---- under load ----
append_to_file("$dir/load", "BEGIN;\nUPDATE t SET v = v + 1 WHERE id = 0;\nINSERT INTO t DEFAULT VALUES;\nEND;\n");
my %report;
my %load = map {
	$_ => IPC::Run::start([ qw(pgbench -n -T 900 -R 30 -f), "$dir/load", '-p', $port{$_} ], '>&', \$report{$_})
} 1 .. 3;
my $old_secret = slurp_file($key_file{3});
for my $i (1 .. 3)
{
	my $old = keys_of($i, 1);
	like(ctl($i, 'rotate-key'), qr/^0 /, "rotate-key on n$i");
	like(keys_of($i, $i % 3 + 1), qr/\A(?!\Q$old\E)\w{64} node n$i\z/, '... leaves only a new key');
}
unlike(slurp_file($log{$_}), qr/NON_PRIMARY|epoch 2/, "n$_ has kept its quorum and its leader") for 1 .. 3;
my $old = password(1);
like(ctl(2, 'rotate-password'), qr/^0 /, 'rotate-password');
isnt(password(1), $old, '... changes the file');
is(sql($_, 'SELECT count(*), max(error) FROM mgrepl.check_donors()'), '2|', "... and n$_ logs in") for 1 .. 3;
for my $i (1 .. 3)
{
	$load{$i}->signal('ALRM');
	ok($load{$i}->finish && $report{$i} =~ /failed transactions: 0 /, "no client of n$i has failed");
	note($report{$i});
}
like(join('', run_command([ 'psql', '-Xc', '', "host=127.0.0.1 port=$port{3} user=mgrepl_transfer password=$old" ])),
	qr/password authentication failed/, 'the old password is refused');
is(index(join('', sql(1, 'TABLE mgrepl_admission.nodes', 'SELECT mgrepl.fact_rows()'), map { slurp_file($_) } values %log),
		password(1)), -1, 'the new one is in no log and no row');

# ---- a crash between the steps ----
for my $steps (['announce'], [qw(announce activate)])
{
	unlike(sql(3, map { "SELECT mgrepl.rotate_key_step('$_', false)" } @$steps), qr/ERROR/, "@$steps");
	server(3, qw(-m immediate restart));
	ok(synced(3), '... and the node returns after a crash');
}
like(ctl(3, 'rotate-key'), qr/^0 /, 'the command completes the change');

# ---- an absent node ----
server(3, 'stop');
becomes(2, 'SELECT count(*) FROM mgrepl.members', 2);
like(ctl(1, 'rotate-key'), qr/^1 .*unknown to: node n3/, 'rotate-key stops for an absent node');
like(ctl(1, 'rotate-key', '--force'), qr/^0 /, '... unless forced');
like(ctl(1, 'rotate-password'), qr/^0 /, 'rotate-password does not');
my $secret = slurp_file($key_file{3});
my $strangers = q{SELECT value::int FROM mgrepl.status WHERE name = 'strangers'};
my $before = sql(2, $strangers);
put($key_file{3}, $old_secret);
server(3, 'start');
ok(becomes(2, "SELECT ($strangers) > $before", 't'), 'a replaced key is refused');
isnt(password(3), password(1), '... and gets no password');
server(3, 'stop');
put($key_file{3}, $secret);

# The logs move on, so the node needs the new password before it can read the table.
my $seqno = sql(1, q{SELECT split_part(mgrepl.gtid(), ':', 2)});
sql(1, 'CREATE TABLE filler (v text)', 'ALTER TABLE filler ALTER v SET STORAGE external');
my $gone = "SELECT value::int > $seqno FROM mgrepl.status WHERE name = 'log_first'";
MgCluster::wait_for('the logs to move on', sub {
	sql(1, q{INSERT INTO filler SELECT repeat('x', 1000000) FROM generate_series(1, 12)}, 'TRUNCATE filler');
	return sql(1, $gone) . sql(2, $gone) eq 'tt';
});
server(3, 'start');
ok(synced(3), 'the absent node returns by state transfer');
is(password(3), password(1), '... with the new password');

# ---- a lost key ----
server(3, 'stop');
becomes(1, 'SELECT count(*) FROM mgrepl.members', 2);
sql(1, q{SELECT mgrepl.expel('n3')}, 'SELECT mgrepl.rotate_password()');
is(sql(1, q{SELECT length(key) / 160 FROM mgrepl_admission.nodes WHERE name = ' password'}),
	2, 'a node that has just been expelled gets no copy of the password');
unlink($key_file{3}, "$dir/3/pgsql_tmp.mgrepl_peers") == 2 or BAIL_OUT("unlink: $!");
server(3, 'start');
ok(MgCluster::wait_for('a key', sub { -s $key_file{3} }), 'a node made by join replaces a lost key');
my ($new_token) = ctl(1, 'invite', 'n3') =~ /(mgrepl\d:\S+)/;
unlike(sql(3, "SELECT mgrepl.join('$new_token')"),
	qr/ERROR/, '... accepts a token without its peers file and the current password');
ok(synced(3), '... is a member again');
MgCluster::wait_for('a rotation', sub { ctl(1, 'rotate-password') =~ /^0 / });
is(password(3), password(1), '... and receives the next password');

# ---- uninstall ----
sql(2, 'SELECT mgrepl.leave()');
server(2, '-o', '-c shared_preload_libraries=', 'restart');
sql(2, 'CREATE ROLE mgrepl_join_mine LOGIN', 'ALTER TABLE t OWNER TO mgrepl_transfer');
append_to_file("$dir/2/pg_hba.conf", "# caf\xe9 \\x\r\nhost all +mgrepl_transfer 127.0.0.9/32 reject");
my $rest = slurp_file("$dir/2/pg_hba.conf") =~ s/\A(?:host.*mgrepl\n)+//r;
my $roles = q{SELECT rolname, rolcanlogin FROM pg_roles WHERE rolname ~ '^mgrepl' ORDER BY 1};
my $said = ctl(2, 'uninstall');
like($said, qr/^0 .*\Q$_\E/s, "uninstall lists $_")
  for '2/pgsql_tmp.mgrepl_key', '2/pgsql_tmp.mgrepl_peers', '2/mgrepl.pgpass',
  'postgresql.auto.conf', 'role mgrepl_transfer', 'record in line';
is(slurp_file("$dir/2/pg_hba.conf"), $rest, '... removes only its own lines');
is(sql(2, $roles), "mgrepl_join_mine|t\nmgrepl_transfer|f", '... and disables a login that owns a table');
is(sql(2, 'ALTER TABLE t OWNER TO app'), '', '... which stays');
like(ctl(2, 'uninstall'), qr/^0 /, 'a second run');
is(sql(2, $roles), 'mgrepl_join_mine|t', '... drops that login too');

done_testing();
