# A backup and a compressed WAL archive that release 1.7 has written are restored, with the
# tablespace that its backup keeps outside.  WRITTEN_BY=1.7 in test 953 has more variants.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgJoin qw(port sockets options must sql stop);
use MgRelease;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

my $release = MgRelease->new('1.7');
my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
my $rows = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM t};

sub old_tool
{
	my (@arguments) = @_;
	my $result = $release->tool(@arguments);

	return is($result->{exit}, 0, "$arguments[0] of 1.7") || BAIL_OUT($result->{err});
}

mkdir "$dir/$_" or BAIL_OUT("$_: $!") for qw(archive space);
old_tool('init', options('old'), qw(--node-name=old --invite= --network=127.0.0.1/32),
	'--set=dynamic_library_path=' . $release->library_path, '--set=archive_mode=on',
	"--set=archive_command=gzip -1 <%p >$dir/new && mv $dir/new $dir/archive/%f.gz",
	qw(-- --no-sync --wal-segsize=1));
sql('old', "CREATE TABLESPACE space LOCATION '$dir/space'",
	'CREATE TABLE t (id int PRIMARY KEY) TABLESPACE space', 'INSERT INTO t VALUES (1)');
old_tool(qw(backup -h), sockets(), '-p', port('old'), "--target=$dir/backup",
	qw(-- --no-sync -T), "$dir/space=$dir/backup.space");
my $last = sql('old', 'INSERT INTO t VALUES (2)', 'SELECT pg_walfile_name(pg_switch_wal() - 1)');
MgCluster::wait_for('the archive', sub { -e "$dir/archive/$last.gz" });
stop('old');

must(qw(restore --in-place), "--backup=$dir/backup", "--archive=$dir/archive", options('new'),
	'--set=dynamic_library_path=$libdir');
is(sql('new', 'ALTER EXTENSION mgrepl UPDATE', 'INSERT INTO t VALUES (3)', $rows), '1 2 3',
	'the restored cluster has all archived commits, and can be updated');

done_testing();
