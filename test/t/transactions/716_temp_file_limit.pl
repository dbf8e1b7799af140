# temp_file_limit applies to a query's own files, but not to those that only mgrepl writes.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1,
	conf => "temp_file_limit = 1MB\nwork_mem = 64kB\nmgrepl.capture_mem = 64kB\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY, body text)');
my $load = 'INSERT INTO t SELECT g, repeat(md5(g::text), 32) FROM generate_series(%d, %d) g';
my $sort = 'SELECT count(*) FROM (SELECT * FROM t WHERE id <= %d ORDER BY body OFFSET 0) s';

sub result_of
{
	my ($sql) = @_;
	my $result = $c->try(1, $sql);

	return $result->{ok} ? 'success' : $result->{sqlstate};
}

is(result_of(sprintf $load, 1, 3000), 'success', 'a writeset can exceed the limit');
is(result_of('UPDATE t SET body = upper(body)'), 'success', 'so can the rows that await their locks');
is(result_of(sprintf "BEGIN; $load; $sort; COMMIT", 3001, 6000, 200),
	'success', 'the writeset leaves the whole limit to a sort');
is(result_of(sprintf "BEGIN; UPDATE t SET body = lower(body); $sort; COMMIT", 6000),
	'53400', 'the limit still applies to a sort');
$c->wait_sql(1, 'SELECT count(*) FROM pg_ls_tmpdir()', 0);
$c->same_content('the other node has applied the writesets');

done_testing();
