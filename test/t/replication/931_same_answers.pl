# Row values, frozen rows and sequence calls in C give the same answer on each node, or an error.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1);

# ---- a trigger stores a row that is older than a column with a default ----

$c->sql(1, <<'SQL');
CREATE TABLE item (id int PRIMARY KEY, n int);
INSERT INTO item VALUES (1, 1), (2, 1);
ALTER TABLE item ADD flag int DEFAULT 5;
CREATE DOMAIN items AS item[];
CREATE TYPE change AS (before item, list items);
CREATE TYPE span AS RANGE (subtype = item);
CREATE TABLE history (id int PRIMARY KEY, old item, nested change, spans span_multirange);
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	IF TG_OP = 'DELETE' THEN INSERT INTO history (id, spans) VALUES (0, span_multirange(span(OLD, NULL)));
	END IF;
	INSERT INTO history VALUES (1, OLD, ROW(OLD, ARRAY[NULL, OLD]));
	INSERT INTO history VALUES (2, OLD), (3, NULL) ON CONFLICT DO NOTHING;
	UPDATE history SET old = OLD WHERE id = 3;
	RETURN NULL; END $$ SET plpgsql.variable_conflict = use_variable;
CREATE TRIGGER keep AFTER UPDATE OR DELETE ON item FOR EACH ROW EXECUTE FUNCTION keep();
UPDATE item SET n = 2 WHERE id = 1;
SQL
$c->refuses(1, 'DELETE FROM item WHERE id = 2', '0A000', qr/range whose bound is a row/,
	'such a row is refused in a range');
$c->settle;
is($c->sql($_, 'VACUUM FULL item; SELECT h.old, nested FROM history h ORDER BY id'),
	qq{(1,1,5)|("(1,1,5)","{NULL,""(1,1,5)""}")\n(1,1,5)|\n(1,1,5)|},
	"node $_ keeps the default in stored rows")
  for $c->all;

# ---- old snapshots ----

# Returns what a transaction of each node counts, if its snapshot is older than the statements.
sub counts_after
{
	my ($sql, $table) = @_;
	my @readers = map { $c->session($_) } $c->all;
	$_->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1') for @readers;
	$c->sql(1, $sql);
	$c->settle;
	my @results = map { $_->run("SELECT count(*) FROM $table") } @readers;
	$_->quit for @readers;
	return join ' ', map { $_->{ok} ? $_->{out} : $_->{sqlstate} } @results;
}

sub load
{
	my ($freeze) = @_;
	return "COPY loaded FROM STDIN (FREEZE $freeze);\n1\n2\n\\.\n";
}

is(counts_after('BEGIN; CREATE TABLE loaded (id int); ' . load('on') . 'COMMIT', 'loaded'),
	'2 40001', 'COPY FREEZE into a new table');
is(counts_after('BEGIN; TRUNCATE loaded; ' . load('off') . 'COMMIT', 'loaded'),
	'0 0', 'an ordinary COPY');
is(counts_after('BEGIN; TRUNCATE loaded; ' . load('on') . load('on') . 'COMMIT', 'loaded'),
	'4 40001', 'COPY FREEZE after TRUNCATE');
is(counts_after('CREATE MATERIALIZED VIEW summary AS TABLE loaded', 'summary'),
	$c->major < 17 ? '0 0' : '4 4', 'a new materialized view');
is(counts_after('BEGIN; CREATE MATERIALIZED VIEW later AS TABLE loaded WITH NO DATA;
	REFRESH MATERIALIZED VIEW later; COMMIT', 'later'), '4 4', 'one that is refreshed at once');

# ---- a library that a session loads calls nextval() ----

$c->sql(1, <<'SQL');
CREATE EXTENSION autoinc;
CREATE SEQUENCE ids;
CREATE TABLE ticket (id int);
CREATE TRIGGER number BEFORE INSERT ON ticket FOR EACH ROW EXECUTE FUNCTION autoinc(id, ids);
SQL
$c->settle;
$c->sql($_, 'INSERT INTO ticket VALUES (0), (0)') for $c->all;
$c->settle;
is($c->sql(1, 'SELECT count(DISTINCT id) FROM ticket'), 4, 'autoinc gives no duplicates');

done_testing();
