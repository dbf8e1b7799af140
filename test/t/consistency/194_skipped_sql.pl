# The SQL of a skipped writeset repeats its changes.  Most of these transactions would be refused
# rather than skipped, so each is committed, stored as if it had been skipped, and undone.

use strict;
use warnings;

use Carp;
use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

MgLogs::expect(qr/the cluster lacks transactions/);

my $c = MgCluster->new(nodes => 1, calm => 1, setup => <<'SQL');
CREATE ROLE "o'w""ner";
CREATE EXTENSION ltree;
SQL
my $log_dir = $c->node(1)->data_dir . '/pgsql_tmp.mgrepl';
mkdir "$log_dir/set-aside";

my $odd = qq{"s ""x"."t\n'; DROP TABLE plain; --"};
my $setup = <<"SQL" . <<'SQL';
SET client_min_messages = warning;
DROP SCHEMA IF EXISTS "s ""x", s CASCADE;
CREATE SCHEMA "s ""x" AUTHORIZATION "o'w""ner";
CREATE TABLE $odd ("select" text PRIMARY KEY, "a\\b :c" text);
INSERT INTO $odd VALUES (E'k''\\\\', 'old'), ('gone', NULL);
SQL
CREATE SCHEMA s;
SET search_path = s, public;
CREATE TYPE mood AS ENUM ('a''b', 'c');
CREATE DOMAIN moody AS mood;
CREATE TYPE pair AS (x int, y text);
CREATE TABLE plain (id int PRIMARY KEY, v text);
INSERT INTO plain VALUES (1, 'a'), (2, 'b'), (3, 'c');
CREATE TABLE child (id int REFERENCES plain ON DELETE CASCADE DEFERRABLE, n int PRIMARY KEY);
INSERT INTO child VALUES (3, 1);
CREATE TABLE audit (what text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
	AS 'BEGIN INSERT INTO s.audit VALUES (TG_OP); RETURN NULL; END';
CREATE TRIGGER note AFTER INSERT ON plain FOR EACH ROW EXECUTE FUNCTION note();
CREATE TABLE types (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, gone int,
	twice int GENERATED ALWAYS AS (id * 2) STORED, b bytea, f float8, d date, ts timestamptz,
	i interval, a text[], m mood, p pair, r numrange, j jsonb, rc regclass, bits bit(3));
ALTER TABLE types DROP gone;
INSERT INTO types (f) VALUES (1);
CREATE TABLE odd_key (l ltree, m moody, c char(3), v int, PRIMARY KEY (l, m, c));
INSERT INTO odd_key VALUES ('a.b', 'c', 'xy', 0), ('a.b', 'c', 'x', 0);
CREATE TABLE keyless (j json, n numeric, p pair);
INSERT INTO keyless VALUES ('{}', 1.0, NULL), ('{}', 1.00, NULL), ('{}', 1.00, NULL),
	(NULL, 2, NULL), (NULL, 2, (NULL, NULL));
CREATE TABLE wide (id int PRIMARY KEY, n int, big text);
ALTER TABLE wide ALTER big SET STORAGE EXTERNAL;
INSERT INTO wide VALUES (1, 0, repeat('x', 10000));
CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE part1 PARTITION OF parted FOR VALUES IN (1);
CREATE TABLE part2 PARTITION OF parted DEFAULT;
INSERT INTO parted VALUES (1);
CREATE TABLE bare ();
SELECT lo_unlink(oid) FROM pg_largeobject_metadata;
SQL

sub store
{
	my ($seqno, $bytes) = @_;
	open my $file, '>:raw', "$log_dir/set-aside/$seqno" or croak $!;
	print {$file} $bytes;
	close $file or croak $!;
	return;
}

# Returns the seqno and the log entry (host/log/segment.h) of the transaction.
sub commit_and_store
{
	my ($sql) = @_;
	my $from = $c->status(1, 'committed_seqno');
	$c->sql(1, "SET search_path = s, public; BEGIN; $sql; COMMIT");
	my $log = join '', map { slurp_file($_) } glob "$log_dir/*.seg";

	# Reservations and sequence blocks have seqnos, too.  Each transaction here uses table plain.
	for my $seqno (reverse $from + 1 .. $c->status(1, 'committed_seqno'))
	{
		my $packed = pack 'Q<', $seqno;
		$log =~ /MGLR(.{4}).{8}\Q$packed\E/gsx or croak "seqno $seqno is not in the log";
		my $entry = substr $log, pos $log, unpack 'V', $1;
		pos $log = 0;
		next if $entry !~ /plain/x;
		store($seqno, $entry);
		return ($seqno, $entry);
	}
	croak 'the transaction has no writeset';
}

sub contents
{
	return $c->sql(1, <<'SQL');
SELECT format('SELECT %L, %L, array_agg(t::text ORDER BY t::text) FROM ONLY %s t',
	oid::regclass, relowner::regrole, oid::regclass)
FROM pg_class WHERE relkind IN ('r', 'm') AND relnamespace::regnamespace::text IN ('s', '"s ""x"')
ORDER BY oid::regclass::text \gexec
SELECT oid, md5(lo_get(oid)) FROM pg_largeobject_metadata
SQL
}

# The settings of both sessions must not matter.
my $reading = "SET DateStyle = 'SQL, DMY'; SET extra_float_digits = -5;"
  . 'SET IntervalStyle = sql_standard; SET search_path = s;';
my $running = ($c->major < 19 ? 'SET standard_conforming_strings = off; ' : '')
  . "SET array_nulls = off; SET DateStyle = 'SQL, MDY'; SET search_path = '';";

sub script { return $c->sql(1, "$reading SELECT mgrepl.skipped_writeset_sql($_[0])") }

sub repeats
{
	my ($name, $sql) = @_;
	$c->sql(1, $setup);
	my $before = contents();
	my ($seqno) = commit_and_store($sql);
	my $after = contents();
	$c->sql(1, $setup);
	ok($after ne $before && contents() eq $before, "$name: changed and undone");

	my $script = script($seqno);
	note($script);
	$c->node(1)->safe_psql('postgres', "$running\n$script");
	is(contents(), $after, "$name: the script repeats it");
	return $script;
}

my $script = repeats('rows', <<"SQL" . <<'SQL');
UPDATE $odd SET "a\\b :c" = E'''); DROP TABLE s.plain; --\\n\\\\q\\n\\\\' WHERE "select" <> 'gone';
DELETE FROM $odd WHERE "select" = 'gone';
INSERT INTO $odd VALUES ('', E'\\u00e9 \$\$ :USER'), ('NULL', NULL);
SQL
UPDATE plain SET id = 9 WHERE id = 1;
UPDATE plain SET id = 1 WHERE id = 2;
UPDATE plain SET id = 2 WHERE id = 9;
DELETE FROM plain WHERE id = 3;
INSERT INTO plain VALUES (4, 'fires a trigger');
UPDATE types SET f = 'NaN';
INSERT INTO types OVERRIDING SYSTEM VALUE VALUES (70, DEFAULT, '\x005c27', 0.1::float8 + 0.2,
	'2020-03-04', '2020-03-04 05:06+07', '-1 day +2 hours', '[0:2]={NULL,"NULL","a\\\""}',
	'a''b', (1, '"),'), '[1.50,)', '{"a": "\\"}', 'plain', '101');
UPDATE odd_key SET v = 1 WHERE c = 'xy';
DELETE FROM keyless WHERE ctid = (SELECT max(ctid) FROM keyless WHERE n::text = '1.00');
UPDATE keyless SET j = '[]' WHERE p::text = '(,)';
UPDATE wide SET n = 1;
INSERT INTO plain VALUES (90, repeat('compressed', 1000));
UPDATE parted SET id = 2;
INSERT INTO bare DEFAULT VALUES;
SELECT lo_from_bytea(4711, decode(repeat('0030', 1500), 'hex'));
NOTIFY "a b", 'it''s';
SELECT pg_logical_emit_message(true, 'p', 'm')
SQL
like($script, qr/^\QUPDATE ONLY s.wide SET n = '1' WHERE id = '1'::integer;\E$/mx, 'an UPDATE');
like($script, qr/\Q WHERE l OPERATOR(public.=) \E/x, 'a key is compared by its own operator');
like($script, qr/^\QNOTIFY "a b", 'it''s';\E$/mx, 'a notification');
like($script, qr/^\Q-- Not repeated: a logical\E/mx, 'a comment for what is left out');
unlike($script, qr/replay_skipped_part/x, 'all rows are written out');

$script = repeats('DDL', <<'SQL');
TRUNCATE child;
INSERT INTO child VALUES (1, 2);
ALTER TABLE wide ADD r float8 DEFAULT random();
CREATE MATERIALIZED VIEW mv AS SELECT id FROM plain;
SET LOCAL ROLE "o'w""ner";
SET LOCAL search_path = "s ""x";
SET LOCAL DateStyle = 'SQL, DMY';
CREATE TABLE made (id int, d date DEFAULT '03/04/2020' -- a comment
, v text DEFAULT '\');
INSERT INTO made VALUES (1)
SQL
like($script, qr/^TRUNCATE\ .*child/mx, 'TRUNCATE is a statement');
is($c->sql(1, 'INSERT INTO "s ""x".made VALUES (2) RETURNING d, v'),
	'2020-04-03|\\', 'DDL runs with its settings');

# ---- the table has changed ----
$c->sql(1, $setup);
my ($seqno, $entry) = commit_and_store(
	qq{UPDATE plain SET v = 'new' WHERE id = 1; INSERT INTO $odd VALUES (E'x\\nSELECT 1/0;', 'y')});
my $run = "SELECT mgrepl.skipped_writeset_sql($seqno) \\gexec";
$c->sql(1, $setup);
$c->sql(1, "ALTER TABLE s.plain ADD later int; UPDATE s.plain SET later = 5; DROP TABLE $odd");
$script = script($seqno);
like($script, qr/^--\ INSERT\ .*\Q new ('x\x0aSELECT 1\E.*'y'\)$/mx, 'values of a dropped table');
like($script, qr/^\QUPDATE ONLY s.plain SET v = 'new'\E/mx, 'the other table is still SQL');
is($c->try(1, $script)->{sqlstate}, '42P01', 'the script fails without the table');
is($c->sql(1, 'SELECT v FROM s.plain WHERE id = 1'), 'a', 'and changes nothing');
$c->sql(1, qq{CREATE TABLE $odd ("select" text, "a\\b :c" numeric)});
$c->refuses(1, $run, '55000', qr/table\ /x, 'or with another column type');
$c->sql(1, qq{ALTER TABLE $odd ALTER "a\\b :c" TYPE text});
$c->sql(1, $run);
is($c->sql(1, "SELECT v, later, (SELECT count(*) FROM $odd) FROM s.plain WHERE id = 1"),
	'new|5|1', 'it works with a re-created table, and keeps an added column');

# ---- bad input ----
my $flipped = $entry;
substr $flipped, -1, 1, chr(1 ^ ord substr $entry, -1);
my %damaged = (9001 => '', 9002 => substr($entry, 0, -1), 9003 => $flipped, 9004 => "$entry\0",
	9005 => "\xff" x 200);
for my $number (sort keys %damaged)
{
	store($number, $damaged{$number});
	$c->refuses(1, "SELECT mgrepl.skipped_writeset_sql($number)", 'XX001', qr/is\ damaged/x,
		"damaged file $number is rejected");
}
is($c->sql(1, 'SELECT count(bytes), count(error) FROM mgrepl.skipped_writesets'),
	'3|5', 'the view lists good and damaged files');
$c->refuses(1, 'SELECT mgrepl.skipped_writeset_sql(-1)', '42704', qr/no\ skipped/x, 'no such file');
$c->refuses(1, "SELECT mgrepl.replay_skipped_part($seqno, $_)", '22023', qr/no\ part/x, "part $_")
  for 0, 3;

is($c->try(1, q{SET ROLE "o'w""ner"; TABLE mgrepl.skipped_writesets})->{sqlstate},
	'42501', 'the view is not public');
$c->sql(1, q{GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA mgrepl TO "o'w""ner"});
$c->refuses(1, qq{SET ROLE "o'w""ner"; SELECT mgrepl.$_}, '42501', qr/must\ be\ superuser/x,
	"$_ is for superusers, despite a GRANT")
  for "skipped_writeset_sql($seqno)", "replay_skipped_part($seqno, 1)";

done_testing();
