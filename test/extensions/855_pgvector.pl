# pgvector: its types and indexes, with writes on every node and a failover.

use strict;
use warnings;

use MgExtensions;
use Test::More;

my $c = MgExtensions->create;
$c->install(2, 'vector');

# The origin chooses the values, so a node that computed them again would differ.
$c->sql(1, q{
	CREATE FUNCTION random_vector(n int) RETURNS vector LANGUAGE sql
		RETURN (SELECT array_agg(random()) FROM generate_series(1, n))::vector;
	CREATE TABLE items (id bigserial PRIMARY KEY, node int, v vector(8) DEFAULT random_vector(8),
		half halfvec(8) GENERATED ALWAYS AS (v::halfvec(8)) STORED, sparse sparsevec(8));
	CREATE INDEX items_hnsw ON items USING hnsw (v vector_l2_ops)});

sub write_on
{
	my (@nodes) = @_;
	$c->sql($_, qq{
		INSERT INTO items (node) SELECT $_ FROM generate_series(1, 60);
		UPDATE items SET v = random_vector(8) WHERE id % 7 = $_;
		UPDATE items SET sparse = v::sparsevec WHERE sparse IS NULL;
		DELETE FROM items WHERE id = (SELECT min(id) FROM items)}) for @nodes;
	return;
}

write_on($c->members);
$c->sql(2, 'CREATE INDEX items_ivfflat ON items USING ivfflat (v vector_cosine_ops) WITH (lists = 3)');

# ---- concurrent builds, while all nodes write ----

my $script = PostgreSQL::Test::Utils::tempdir() . '/write.sql';
PostgreSQL::Test::Utils::append_to_file($script, q{
	INSERT INTO items (node, sparse) VALUES (0, random_vector(8)::sparsevec);
	UPDATE items SET v = random_vector(8) WHERE id = (SELECT min(id) FROM items);
});
my @loads = map { $c->pgbench_start($_, '-f', $script, qw(-T 3600 -R 3)) } $c->members;
$c->wait_sql(1, 'SELECT count(*) > 5 FROM items WHERE node = 0', 't');
$c->sql(3, 'CREATE INDEX CONCURRENTLY items_half ON items USING hnsw (half halfvec_l2_ops)');
$c->sql(1, 'CREATE INDEX CONCURRENTLY items_sparse ON items USING hnsw (sparse sparsevec_l2_ops)');
$c->sql(2, q{CREATE INDEX CONCURRENTLY items_cast ON items
	USING ivfflat ((v::halfvec(8)) halfvec_cosine_ops) WITH (lists = 3)});
$c->sql(3, 'REINDEX INDEX CONCURRENTLY items_hnsw');
is_deeply([ map { @{ MgCluster::pgbench_stop($_) }{qw(failed aborted)} } @loads ],
	[ (0) x 6 ], 'no write fails during the concurrent builds');

# With these settings, a search visits the whole index, so its result is exact.
my $exhaustive = 'SET enable_seqscan = off; SET hnsw.ef_search = 1000; SET ivfflat.probes = 3;';
my %orders = (
	items_hnsw    => q{v <-> '[1,0,1,0,1,0,1,0]'},
	items_ivfflat => q{v <=> '[1,0,1,0,1,0,1,0]'},
	items_half    => q{half <-> '[1,0,1,0,1,0,1,0]'},
	items_sparse  => q{sparse <-> '{1:1,3:1}/8'},
	items_cast    => q{v::halfvec(8) <=> '[1,0,1,0,1,0,1,0]'});

sub check_neighbors
{
	my ($when) = @_;
	for my $index (sort keys %orders)
	{
		my $query = "SELECT $orders{$index} FROM items ORDER BY 1 LIMIT 20";

		is(scalar(grep { $c->sql($_, "$exhaustive EXPLAIN $query") =~ /using $index / } $c->members),
			3, "$when: all nodes use $index");
		$c->everywhere("$exhaustive $query", $c->sql(1, "SET enable_indexscan = off; $query"),
			"$when: $index finds the nearest neighbors");
	}
	return;
}

check_neighbors('after the builds');

# ---- large values, a table without a key, and a vector as the key ----

$c->sql(3, q{
	CREATE TABLE large (n int, v vector(16000), half halfvec(4000), sparse sparsevec(1000000000));
	CREATE INDEX ON large USING hnsw (half halfvec_ip_ops);
	CREATE TABLE keyed (v vector(2) PRIMARY KEY, n int)});
$c->sql($_, qq{
	INSERT INTO large SELECT $_, v, subvector(v, 1, 4000), '{$_:1.5,1000000000:-1}/1000000000'
		FROM random_vector(16000) v, generate_series(1, 3);
	INSERT INTO keyed VALUES ('[0,1]', 1) ON CONFLICT (v) DO UPDATE SET n = keyed.n + 1})
  for $c->members;
$c->sql(1, 'UPDATE large SET n = 20 WHERE n = 2');
$c->sql(2, 'UPDATE large SET v = v + v WHERE n = 3');
$c->sql(3, 'DELETE FROM large WHERE ctid = (SELECT min(ctid) FROM large WHERE n = 1)');
$c->everywhere('SELECT count(*), sum(n), count(DISTINCT v), min(vector_dims(v)) FROM large',
	'8|71|3|16000', 'one of several identical large rows is deleted');
$c->everywhere('TABLE keyed', '[0,1]|3', 'an upsert finds its vector');

# These two vectors are equal, but their bytes differ.
my ($first, $later) = map { $c->session($_) } 1, 2;
$first->run(q{BEGIN; INSERT INTO keyed VALUES ('[0,2]', 1);});
$later->start(q{INSERT INTO keyed VALUES ('[-0,2]', 2);});
my @outcomes = ($first->run('COMMIT;'), $later->finish);
is(scalar(grep { $_->{ok} } @outcomes), 1, 'only one of two equal keys commits');
$_->quit for $first, $later;

# ---- failover ----

$c->fail_over($c->main->leader(1), sub { write_on(@_); $c->sql($_[0], 'VACUUM items') });
write_on($c->members);
check_neighbors('after a failover');
$c->agree('at the end');

done_testing();
