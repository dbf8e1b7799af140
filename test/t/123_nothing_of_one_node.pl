# What a node has of its own (numbers and states of indexes, caches, notes about earlier statements)
# has no part in what a statement makes there.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 3);

sub is_everywhere
{
	my ($sql, $value, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$c->settle;
	is(join(' / ', map { $c->sql($_, $sql) } $c->all), join(' / ', ($value) x $c->size), $name);
	return;
}

# ---- a table whose rows came with an earlier statement is an ordinary one for the next ----
$c->sql(1, q{CREATE TABLE e (id int NOT NULL, x int); INSERT INTO e VALUES (1), (1);
	CREATE FUNCTION no_value() RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN NULL; END'});
is($c->try(1, 'CREATE UNIQUE INDEX CONCURRENTLY e_id ON e (id)')->{sqlstate}, '23505', 'a table has an invalid index');
$c->sql(1, 'DELETE FROM e');
$c->sql(1, 'BEGIN; ALTER TABLE e ADD y int DEFAULT no_value(); ALTER TABLE e ALTER x TYPE bigint; COMMIT');
is_everywhere(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'e_id'::regclass}, 't', 'the second ALTER TABLE of a transaction builds it on all nodes');

done_testing();
