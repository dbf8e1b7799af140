# mgreplctl join --replace moves the former members of a restored cluster into it.
#
# Node a returns to a copy of its files.  Nodes b and c do not hear of that, and go on together.

use strict;
use warnings;

use File::Path qw(rmtree);
use MgCluster;
use MgJoin qw(data port sockets options ends must sql try_sql start stop invite init);
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

my $rows = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM t};

sub replace
{
	my ($name, $token) = @_;
	return [ 'join', $token, '--replace', '--pgdata=' . data($name) ];
}

sub await_rows
{
	my ($name) = @_;
	return MgCluster::wait_for("node $name to serve", sub { (try_sql($name, $rows))[0] });
}

# ---- the former cluster ----
init('a');
must('join', invite('a', 'b'), options('b'), qw(--set=work_mem=7MB --set=log_statement=all -- --no-sync));
ends([ 'join', invite('a', 'c'), '--replace', options('c'), qw(-- --no-sync) ],
	0, qr/copying .*node "c" is SYNCED/s, 'in a new directory, --replace is a plain join');
stop('a', 'fast');
system_or_bail(qw(cp -a), data('a'), data('a') . '.backup');
start('a');
await_rows('a');
must('rotate-password', qw(-d postgres -h), sockets(), '-p', port('b'));
stop('a', 'fast');
sql('b', 'INSERT INTO t VALUES (2)');
my $identifier = sql('b', 'SELECT system_identifier FROM pg_control_system()');

# ---- the restored cluster ----
rmtree(data('a'));
rename data('a') . '.backup', data('a') or BAIL_OUT("rename: $!");
rmtree(data('a') . '/pgsql_tmp.mgrepl');
unlink data('a') . '/pg_stat/mgrepl.last_view';    # or the former cluster would close it
append_to_file(data('a') . '/postgresql.auto.conf', "mgrepl.cluster_address = ''\n");
start('a');
sql('a', 'SELECT mgrepl.bootstrap(force => true)');
await_rows('a');
sql('a', 'INSERT INTO t VALUES (3)');
my %token = map { $_ => invite('a', $_) } qw(b c);
isnt(slurp_file(data('b') . '/mgrepl.pgpass'), slurp_file(data('a') . '/mgrepl.pgpass'),
	'the restored cluster has an older transfer password');

# ---- refusals ----
ends([ 'join', $token{b}, '--pgdata=' . data('b') ], 5, qr/holds a node.*--replace/s,
	'without --replace, a former member is refused');
ends([ qw(join --replace --donor=port=1), options('b') ], 2, qr/--replace requires a token/,
	'--replace needs a token');
ends(replace('b', $token{c}), 5, qr/requires mgrepl.node_name = 'c', but this node has 'b'/,
	"another node's token is refused");
ends(replace('a', $token{b}), 5, qr/requires mgrepl.node_name = 'b'/, '... also on the restored node');
my $replaced = $token{b};
$token{b} = invite('a', 'b');
ends(replace('b', $replaced), 3, qr/could not log in with the token/, '... and so is a replaced token');
is(sql('b', $rows) . '|' . sql('a', $rows), '1 2|1 3', 'none of that has closed a node');

# ---- a running member ----
ends(replace('b', $token{b}), 0, qr/node "b" is SYNCED\nold data is kept in ".*mgrepl_kept/,
	'a running member joins the restored cluster');
is(sql('b', $rows, 'SHOW work_mem', 'SELECT system_identifier FROM pg_control_system()'),
	"1 3\n7MB\n$identifier", '... with its rows, and with its own settings and system identifier');
is(scalar(() = glob data('b') . '/pgsql_tmp.mgrepl_kept.*/base'), 1, '... and keeps the old data');
unlike(slurp_file(data('b') . '/server.log'), qr/\Q${\ substr $token{b}, 8, 32}/,
	'... but not the token in its log');

# ---- a stopped member ----
stop('c');
append_to_file(data('c') . '/postgresql.auto.conf', "mgrepl.sst_method = none\n");
ends(replace('c', $token{c}), 1, qr/sst_method cannot replace data.*stays closed/s,
	'a stopped member is started, and its transfer fails');
like((try_sql('c', $rows))[1], qr/closed/, '... after which it does not serve its old data');
stop('c');
append_to_file(data('c') . '/postgresql.auto.conf', "mgrepl.sst_method = basebackup\n");
ends([ @{ replace('c', $token{c}) }, '--server-port=1' ], 0, qr/node "c" is SYNCED.*ignores options/s,
	'the same command then succeeds');
sql('c', 'INSERT INTO t VALUES (4)');
is(sql($_, $rows), '1 3 4', "node $_ has the rows of the restored cluster") for qw(a b c);
ok(MgCluster::wait_for('the logins', sub { sql('a', q{SELECT count(*) FROM pg_roles WHERE rolname ^@ 'mgrepl_join_'}) eq '0' }),
	'no token logs in any more');

# ---- a member of the token's cluster ----
stop('c', 'fast');
MgCluster::wait_for('node c to leave', sub { sql('a', 'SELECT count(*) FROM mgrepl.members') == 2 });
my $unused = invite('a', 'c');
start('c');
await_rows('c');
ends(replace('c', $unused), 5, qr/is a member of the token's cluster already/, 'a member is refused');

done_testing();
