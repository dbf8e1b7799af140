# A copy of a node can be read and dumped, is called a copy, and never writes beside its original.
# The first part follows docs/admin/copies.md.

use strict;
use warnings;

use MgCluster;
use MgJoin qw(data port sockets options must sql try_sql start stop invite init);
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

sub at { my ($name) = @_; return ('-h', sockets(), '-p', port($name), '-d', 'postgres'); }

sub configure
{
	my ($name, @lines) = @_;
	return append_to_file(data($name) . '/postgresql.auto.conf', join '', map { "$_\n" } @lines);
}

# The copy keeps all settings of node a, except its port.
sub copy_a
{
	my ($name, @arguments) = @_;

	options($name);
	system_or_bail(qw(pg_basebackup --no-sync -c fast -h), sockets(), '-p', port('a'), '-D',
		data($name), @arguments);
	return configure($name, 'port = ' . port($name));
}

sub await
{
	my ($name, $query, $expected) = @_;
	return MgCluster::wait_for("$query on $name", sub { (try_sql($name, $query))[0] eq $expected });
}

sub await_condition
{
	my ($name, $code) = @_;
	return await($name,
		"SELECT count(*) FROM mgrepl.conditions WHERE is_self AND condition = '$code'", 1);
}

sub dump_orders
{
	local $ENV{PGOPTIONS} = '-c mgrepl.dirty_reads=on';
	return (run_command([ 'pg_dump', at('delayed'), qw(-t orders) ]))[0];
}

sub is_readable_copy
{
	my ($name) = @_;

	await_condition('delayed', 'duplicate');
	like(dump_orders(), qr/precious/, "$name can be dumped");
	like((try_sql('delayed', $_))[1], qr/this node is a copy/, "... is called a copy by $_")
	  for 'TABLE orders', 'DELETE FROM orders';
	my $report = MgCluster::tool('', 'doctor', at('delayed'))->{out};
	like($report, qr/it is a copy.*dirty_reads/s, '... and by doctor');
	unlike($report, qr/\bstop\b|run on/i, '... which leaves the original alone');
	return;
}

init('a');
must('join', invite('a', $_), options($_), qw(-- --no-sync)) for qw(b c);
sql('a', 'CREATE TABLE orders (id serial PRIMARY KEY, note text)');

# ---- a delayed standby ----
copy_a('backup');
copy_a('delayed', '-R');
configure('delayed', q{recovery_min_apply_delay = '1h'}, 'archive_mode = off',
	q{mgrepl.cluster_address = ''});
start('delayed');
sql('a', q{INSERT INTO orders (note) VALUES ('precious')});
my $before = sql('a', 'SELECT clock_timestamp()');
sql('a', 'DROP TABLE orders');

stop('delayed', 'fast');
configure('delayed', 'recovery_min_apply_delay = 0', "recovery_target_time = '$before'",
	'recovery_target_action = promote');
start('delayed');
await('delayed', 'SELECT pg_is_in_recovery()', 'f');
is_readable_copy('a promoted standby that cannot listen');

# ---- the dropped table returns ----
my $script = data('delayed') . '.sql';
append_to_file($script, dump_orders() . "\n");
system_or_bail(qw(psql -Xq -v ON_ERROR_STOP=1 --single-transaction), at('b'), '-f', $script);
sql('c', q{INSERT INTO orders (note) VALUES ('new')});
is(sql('a', q{SELECT string_agg(note, ' ' ORDER BY id) FROM orders}),
	'precious new', 'the table is back, with its sequence');

# ---- other machines ----
my $own = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
my %machines = (
	'its own address' => [ "mgrepl.listen_address = '$own'", q{mgrepl.key_file = ''} ],
	'no key file' => [q{mgrepl.key_file = '/nonexistent/key'}]);
for my $machine (sort keys %machines)
{
	stop('delayed', 'fast');
	configure('delayed', @{ $machines{$machine} });
	start('delayed');
	is_readable_copy("a copy with $machine");
}
stop('delayed');

# ---- a backup is forced at a member's address, and the other members return ----
my $write = 'INSERT INTO t SELECT max(id) + 1 FROM t RETURNING true';
stop($_) for qw(a b c);
start('backup');
await('backup', 'SELECT mgrepl.gtid() IS NOT NULL', 't');
await_condition('backup', 'key_unlisted');
sql('backup', 'SELECT mgrepl.bootstrap(force => true)');
await('backup', $write, 't');

start('b');
MgCluster::wait_for('the refusal',
	sub { slurp_file(data('backup') . '/server.log') =~ /refuses this node/ });
is(sql('backup', $write), 't', 'a former member without a majority does not close the copy');

configure('c', 'mgrepl.transport = plain');
start('c');
await_condition('backup', 'other_branch');
like((try_sql('backup', $write))[1], qr/not on the running branch.*it is a copy/s,
	'the copy refuses writes when its original runs');
like(MgCluster::tool('', 'doctor', at('backup'))->{out}, qr/it is a copy.*join --replace/s,
	'... and doctor says how it can return');
ok(await('b', $write, 't'), 'the original accepts writes');

# A forced bootstrap opens the copy only if the original does not answer.
like((try_sql('backup', 'SELECT mgrepl.bootstrap(force => true)', $write))[1],
	qr/the old cluster is running.*not on the running branch/s,
	'a copy that is forced beside its running original accepts no write');

stop($_) for qw(b c backup);
start('backup');
await_condition('backup', 'other_branch');
is(sql('backup', 'SET mgrepl.dirty_reads = on', 'SELECT count(*) FROM t'),
	3, 'the copy stays closed, and keeps its rows');

done_testing();
