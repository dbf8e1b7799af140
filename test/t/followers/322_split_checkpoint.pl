# mgreplctl new-identity rewrites a shutdown checkpoint that crosses into the next WAL segment.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $node = PostgreSQL::Test::Cluster->new('split');
$node->init(allows_streaming => 1, extra => ['--wal-segsize=1']);
$node->append_conf('postgresql.conf', 'autovacuum = off');

# A background process can write a record between the padding and the shutdown.
MgCluster::wait_for('a checkpoint in the last 96 bytes of a segment', sub {
	$node->start;
	$node->safe_psql('postgres', q{DO $$ BEGIN
		WHILE (pg_current_wal_insert_lsn() - '0/0') % 1048576 < 1048576 - 96 LOOP
			PERFORM pg_logical_emit_message(false, '', '');
		END LOOP; END $$});
	$node->stop;
	my ($control) = run_command([ 'pg_controldata', $node->data_dir ]);
	return $control =~ /^Latest checkpoint location:.*FFF[A-F].$/m;
});

command_ok([ 'mgreplctl', 'new-identity', '-D', $node->data_dir ], 'a new identity is requested');
$node->append_conf('postgresql.conf', "shared_preload_libraries = 'mgrepl'\nmgrepl.http_port = 0\n"
	  . "mgrepl.listen_address = '127.0.0.1:" . PostgreSQL::Test::Cluster::get_free_port() . "'");
$node->start;
cmp_ok($node->safe_psql('postgres', 'SELECT timeline_id FROM pg_control_checkpoint()'),
	'>', 2, 'the server starts on a new timeline');
$node->safe_psql('postgres', 'CREATE TABLE t AS SELECT 1');
$node->stop('immediate');
$node->start;
is($node->safe_psql('postgres', 'TABLE t'), 1, 'and recovers from that checkpoint');

done_testing();
