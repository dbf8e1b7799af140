# From PostgreSQL 19 on, a subscription copies sequence values.  They must reach all nodes.

use strict;
use warnings;

use MgCluster;
use Test::More;

plan skip_all => 'needs PostgreSQL 19' if MgCluster::installed_major() < 19;

MgLogs::expect(qr/could not copy (all )?sequence/);

my $conf    = "wal_retrieve_retry_interval = 300ms\n";
my $objects = 'CREATE TABLE t (id serial PRIMARY KEY); CREATE SEQUENCE unused START 7;
	CREATE SEQUENCE "it\'s" INCREMENT -1;';
my $source = MgCluster->lone_server(name => 'source', without_library => 1, conf => $conf);
my $c = MgCluster->new(nodes => 2, mode => 'transparent', calm => 1, conf => $conf,
	setup => "$objects CREATE SEQUENCE other INCREMENT 2");
my $from    = sprintf 'CONNECTION $$%s$$ PUBLICATION p', $source->node(1)->connstr('postgres');
my $unready = q{SELECT string_agg(srrelid::regclass::text, ' ') FROM pg_subscription_rel
	WHERE srsubstate <> 'r'};

sub is_copied
{
	my ($sequence, $name) = @_;
	my $sql = "SELECT last_value, is_called FROM $sequence";
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	$c->settle;
	return is_deeply([ map { $c->sql($_, $sql) } $c->all ], [ ($source->sql(1, $sql)) x 2 ], $name);
}

$source->sql(1, qq{$objects CREATE SEQUENCE other; SELECT nextval('other'), nextval('"it''s"');
	INSERT INTO t SELECT FROM generate_series(1, 5000);
	CREATE PUBLICATION p FOR ALL TABLES, ALL SEQUENCES});

# Node 2 has a block of low values, which the copy must end.
$c->sql(2, q{SELECT max(nextval('t_id_seq')) FROM generate_series(1, 100)});
$c->sql(1, "SET client_min_messages = warning; CREATE SUBSCRIPTION s $from");
$c->wait_sql(1, $unready, 'other');
$c->wait_log(1, qr/could not copy sequence "public.other"/);
is_copied($_, "sequence $_ is copied to all nodes") for 't_id_seq', 'unused', q{"it's"};
cmp_ok($c->sql(2, q{SELECT nextval('t_id_seq')}), '>', 5000, 'the other node continues from there');

$c->sql(2, 'ALTER SEQUENCE other INCREMENT 1');
$c->wait_sql(1, $unready, '');
is_copied('other', 'a sequence is copied once its definition matches');

$c->sql(2, "CREATE SUBSCRIPTION s $from WITH (create_slot = false, copy_data = false, enabled = false)");
$source->sql(1, q{SELECT setval('t_id_seq', 900000); INSERT INTO t DEFAULT VALUES});
$c->sql(1, 'ALTER SUBSCRIPTION s REFRESH SEQUENCES');
$c->wait_sql(1, $unready, '');
is_copied('t_id_seq', 'REFRESH SEQUENCES');

$c->sql(2, 'CREATE SEQUENCE later');
$source->sql(1, q{CREATE SEQUENCE later; SELECT setval('later', 42, false)});
$c->sql(1, 'ALTER SUBSCRIPTION s REFRESH PUBLICATION');
$c->wait_sql(1, $unready, '');
is_copied('later', 'REFRESH PUBLICATION');

# Node 2 does not know the new sequence, but can still continue the subscription.
$c->sql(1, 'ALTER SUBSCRIPTION s DISABLE');
$c->sql(2, 'ALTER SUBSCRIPTION s ENABLE');
$source->sql(1, 'INSERT INTO t DEFAULT VALUES');
ok($c->wait_sql(1, 'SELECT count(*) FROM t', 5002), 'another node continues with the rows');

$c->sql(1, 'CREATE EXTENSION postgres_fdw; CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw');
$c->refuses(1, $_, '0A000', qr/cannot use a foreign server/, $_)
  for 'ALTER SUBSCRIPTION s SERVER far', 'CREATE SUBSCRIPTION u SERVER far PUBLICATION p';
$c->sql(2, 'ALTER SUBSCRIPTION s DISABLE');
$c->same_content('the nodes are equal');
done_testing();
