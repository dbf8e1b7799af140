# Moving in from another server under load, as docs/admin/migration.md describes it.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file run_command);
use Test::More;

MgLogs::expect(qr/published tables are larger/);

my $conf = "wal_level = logical\nwal_retrieve_retry_interval = 300ms\nmax_replication_slots = 20\n";
my $tables = 'CREATE TABLE early (id serial); CREATE TABLE big (id serial PRIMARY KEY, n int, v text);';
my $source = MgCluster->lone_server(name => 'source', without_library => 1, conf => $conf);
my $conninfo = $source->node(1)->connstr('postgres');
$source->sql(1, qq{$tables INSERT INTO big (n, v) SELECT 0, repeat('x', 1000) FROM generate_series(1, 2000);
	CREATE PUBLICATION early FOR TABLE early; CREATE PUBLICATION move FOR TABLE big});
my $script = "$PostgreSQL::Test::Utils::tmp_check/move.sql";
append_to_file($script, "\\set id random(1, 3)\nBEGIN; INSERT INTO early DEFAULT VALUES;\n"
	  . "UPDATE big SET n = n + 1 WHERE id = :id; INSERT INTO big (n) VALUES (1); COMMIT;\n");
my $load = $source->pgbench_start(1, '-f', $script, '-R', 10, '-T', 600);

# The first node subscribes before there is a cluster, and the second copies its catalogs.
my $c = MgCluster->new(nodes => 1, conf => "$MgCluster::transfer_conf\n${conf}mgrepl.max_ws_size = 1MB\n",
	setup => qq{$tables CREATE SUBSCRIPTION early CONNECTION \$\$$conninfo\$\$ PUBLICATION early;
	DO 'BEGIN WHILE NOT EXISTS (SELECT FROM early) LOOP PERFORM pg_sleep(0.05); END LOOP; END'});
$c->join_by_snapshot($c->add_lone);
is($c->sql(2, 'SELECT subenabled, subslotname FROM pg_subscription'), 'f|', "the joiner's copy is disabled");
$c->sql(2, 'DROP SUBSCRIPTION early');

my $subscribe = "CREATE SUBSCRIPTION move CONNECTION \$\$$conninfo\$\$ PUBLICATION move";
like($c->try(1, "$subscribe WITH (enabled = false)")->{err},
	qr/larger than mgrepl.max_ws_size: public.big/, 'a table that is too large for one copy is reported');
$c->sql(1, 'DROP SUBSCRIPTION move');

my $holder = $source->node(1)->background_psql('postgres', replication => 'database');
my $snapshot = (split /\|/, $holder->query_safe('CREATE_REPLICATION_SLOT move LOGICAL pgoutput'))[2];
my ($dump) = run_command(
	[ 'pg_dump', '--data-only', "--snapshot=$snapshot", '--rows-per-insert=500', '-t', 'big', $conninfo ]);
$holder->quit;
$c->node(1)->safe_psql('postgres', "SET session_replication_role = replica;\n$dump");

# Clients write the same rows on both nodes, and must not undo the subscription's updates.
append_to_file("$script.rival", "\\set id random(1, 3)\nUPDATE big SET n = n WHERE id = :id;\n");
my @rivals = map { $c->pgbench_start($_, '-f', "$script.rival", '-R', 50, '-T', 600) } $c->all;
$c->sql($_, "$subscribe WITH (create_slot = false, copy_data = false)") for $c->all;
my $rows = $source->sql(1, 'SELECT count(*) FROM big');
$c->wait_sql(2, "SELECT count(*) > $rows FROM big", 't');

# The cut-over
MgCluster::pgbench_stop($_) for $load, @rivals;
my $end = $source->sql(1, 'SELECT pg_current_wal_lsn()');
$source->wait_sql(1, "SELECT bool_and(confirmed_flush_lsn >= '$end') FROM pg_replication_slots", 't');
$c->sql(1, $source->sql(1, q{SELECT format('SELECT setval(%L, %s);', format('%I.%I', schemaname, sequencename),
	last_value) FROM pg_sequences WHERE last_value IS NOT NULL}));
$c->sql(2, 'ALTER SUBSCRIPTION move DISABLE; ALTER SUBSCRIPTION move SET (slot_name = NONE); DROP SUBSCRIPTION move');
$c->sql(1, 'DROP SUBSCRIPTION move; DROP SUBSCRIPTION early');
$c->settle;
for my $table (qw(early big))
{
	my $sql = "SELECT count(*), md5(string_agg(t::text, '' ORDER BY id)) FROM $table t";
	is($c->sql($_, $sql), $source->sql(1, $sql), "node $_ has table $table") for $c->all;
}
my $highest = $source->sql(1, 'SELECT max(id) FROM big');
cmp_ok($c->sql($_, 'INSERT INTO big DEFAULT VALUES RETURNING id'), '>', $highest, "node $_ continues the sequence")
  for $c->all;
is($source->sql(1, 'SELECT count(*) FROM pg_replication_slots'), 0, 'no slot remains');

done_testing();
