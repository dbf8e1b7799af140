# The search for global checkpoints reads past a WAL record that a crash has cut short.  The flag
# that marks the place has another value from PostgreSQL 19 on.

use strict;
use warnings;

use MgCluster;
use MgInstallation qw(backup_of archive_of create add_group back_up checkpoint archive_all);
use MgJoin qw(data ends sql start stop);
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

create('q');
add_group('a');
is(back_up('a')->{exit}, 0, 'the group has a backup');
my $before = checkpoint();
archive_all('a');

# The record fills the rest of one file.  The next file has its end, and is lost in the crash.  The
# message is not replicated, because a node that has lost a flushed commit would not start.
my $first = sql('a', 'CHECKPOINT', 'SELECT pg_walfile_name(pg_current_wal_insert_lsn())');
my $lost = sql('a', 'SET mgrepl.replicate = off',
	q{SELECT pg_walfile_name(pg_logical_emit_message(true, 'f', repeat('x', 1100000)))});
sql('a', 'SET mgrepl.replicate = off', 'CREATE TEMP TABLE flushed ()');
MgCluster::wait_for("file $first", sub { -e archive_of('a') . "/$first" });
stop('a');
unlink data('a') . "/pg_wal/$lost" or BAIL_OUT("$lost: $!");
start('a');
MgCluster::wait_for('the group', sub { eval { sql('a', 'SELECT node_state FROM mgrepl.stat_node') eq 'SYNCED' } });
my $after = checkpoint();
my $last = archive_all('a');
stop($_) for qw(q a);

like((run_command([ 'pg_waldump', '-p', archive_of('a'), $first, $last ]))[0], qr/OVERWRITE_CONTRECORD/,
	'the archive has a record without an end');
ends([ qw(restore --checkpoints), '--backup=' . backup_of('a'), '--archive=' . archive_of('a') ], 0,
	qr/^(?=.*\b$before\b)(?=.*\b$after\b)/s, 'the checkpoints on both sides of it are listed');

done_testing();
