# The library compares and repairs rows like the SQL functions of release 1.6.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

MgLogs::expect(qr/local\ changes\ are\ not\ recorded/x);

my $tables = <<'SQL';
CREATE TYPE mood AS ENUM ('good', 'it''s "bad"');
CREATE DOMAIN code AS varchar(5);
CREATE FUNCTION who() RETURNS int LANGUAGE plpgsql IMMUTABLE
	AS $$ BEGIN RAISE NOTICE 'runs as %', current_user; RETURN 0; END $$;
CREATE TABLE keyed (m mood, c code, at timestamptz, what regclass, PRIMARY KEY (m, c, at));
INSERT INTO keyed SELECT m, 'a', 'epoch', 'keyed' FROM unnest(enum_range(NULL::mood)) m;
CREATE INDEX ON keyed (c) WHERE length(c) > who();
ALTER TABLE keyed OWNER TO team;
CREATE TYPE pair AS (n int, moods mood[]);
CREATE TYPE size AS ENUM ('small');
CREATE FUNCTION as_json(size) RETURNS json RETURN to_json(1);
CREATE CAST (size AS json) WITH FUNCTION as_json;
CREATE TABLE nested (p pair, s size, PRIMARY KEY (p, s));
INSERT INTO nested SELECT (g, '{good}')::pair, 'small' FROM generate_series(1, 3) g;
CREATE TABLE keyless AS SELECT g / 3.0::float8 AS f, '\x00'::bytea AS b
	FROM generate_series(1, 3) g;
SQL
my $c = MgRelease->new('1.6')->cluster(nodes => 3, calm => 1,
	conf => "listen_addresses = '127.0.0.1'\n", setup => "CREATE ROLE team; $tables");
$c->sql(1, 'CREATE DATABASE shop');
$c->in('shop')->sql(1, $tables);
$c->settle;

$c->node(3)->stop;
MgRelease::upgrade($c, 3);
MgRelease::wait_for_all($c);
is($c->sql(3, q{SELECT extversion FROM pg_extension WHERE extname = 'mgrepl'}), '1.6',
	'node 3 has only the new library');
is(join(' ', $c->try(3, q{SELECT mgrepl.table_hash('keyed')})->{err} =~ /runs as (\w+)/), 'team',
	'... which is enough to hash a table as its owner');

my $keys = q{SELECT mgrepl.check_rows('nested', 1, among => '["0"]')};
is($c->sql(3, $keys), $c->sql(1, $keys), 'both releases write nested keys and casts alike');

for my $wrong (2, 3)
{
	$_->sql($wrong, q{SET mgrepl.replicate = off; UPDATE keyed SET c = 'b';
		DELETE FROM keyless WHERE f = 1}) for $c, $c->in('shop');
	my $r = MgCluster::tool('', qw(check --repair -h 127.0.0.1 -d postgres -p), $c->node(3)->port,
		'-U', $MgCluster::superuser);

	is(join(' ', $r->{exit}, $r->{out} =~ /(\d+ rows repaired on \w+)/g),
		join(' ', 0, map { "$_ rows repaired on n$wrong" } 4, 1, 4, 1),
		"both releases agree on what node $wrong needs") or diag($r->{out}, $r->{err});
}

done_testing();
