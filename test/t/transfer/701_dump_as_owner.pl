# A join by dump and "mgreplctl add-database" run no user's code as a superuser, on any node.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

MgLogs::expect(qr/mgrepl:\ snapshot:/x, qr/database\ "old"\ are\ not\ replicated/x);

# The owner may neither use nor create what it owns.
my $objects = <<'SQL';
SET application_name = setup;
CREATE FUNCTION note(place text, x int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
	IF current_setting('application_name') <> 'setup' THEN
		RAISE LOG 'note: % as %', place, current_user;
	END IF;
	RETURN x;
END $$;
ALTER FUNCTION note OWNER TO team;
CREATE DOMAIN amount AS int CHECK (note('domain', VALUE) > 0);
CREATE SCHEMA closed;
CREATE TABLE closed.t (id int PRIMARY KEY CHECK (note('check', id) > 0), a amount[] DEFAULT '{1}',
	twice int GENERATED ALWAYS AS (id + note('generated', 0)) STORED);
CREATE INDEX ON closed.t (id) WHERE id > note('index', 0);
CREATE TABLE closed.child (id int REFERENCES closed.t) PARTITION BY LIST ((id + note('key', 0)));
CREATE TABLE closed.part PARTITION OF closed.child DEFAULT;
INSERT INTO closed.t VALUES (1);
INSERT INTO closed.child VALUES (1);
CREATE MATERIALIZED VIEW kept AS SELECT 1::amount AS id;
CREATE INDEX ON kept (note('view', id + note('view', 0)));
ALTER TABLE closed.t OWNER TO team;
ALTER TABLE closed.child OWNER TO team;
ALTER TABLE closed.part OWNER TO team;
ALTER MATERIALIZED VIEW kept OWNER TO team;
REVOKE ALL ON closed.t FROM team;
SQL

my $c = MgCluster->new(nodes => 2, calm => 1, databases => 'postgres',
	conf => $MgCluster::transfer_conf,
	setup => "CREATE ROLE team; CREATE DATABASE old; $objects\\connect old\n$objects");

# The places that have run on a node, and in parentheses each role other than the owner.
sub notes
{
	my ($i) = @_;
	my %seen = map { s/ as team$//r =~ s/ as (.*)/ ($1)/r => 1 }
	  slurp_file($c->node($i)->logfile) =~ /LOG:\ \ (?:00000:\ )?note:\ (\w+\ as\ \w+)/gx;

	return join ', ', sort keys %seen;
}

# ---- a join ----

my $new = $c->add_lone(conf => "mgrepl.sst_method = dump\n");
$c->join_by_snapshot($new);
is(notes($new), 'check, domain, generated, index, key, view', 'the joiner runs code as its owner');
like(notes(1) . notes(2), qr/^(?=.*index)(?=.*view)[^(]*$/x, '... and so does the donor');

# ---- add-database ----

$c->alter_system($_, 'mgrepl.databases' => 'postgres,old') for $c->all;
$c->wait_sql($_, 'SHOW mgrepl.databases', 'postgres,old') for $c->all;

sub add_database
{
	MgQuery::look_away($c->node($_)) for $c->all;
	my $r = MgCluster::tool('', qw(add-database old -h 127.0.0.1 -p), $c->node(1)->port,
		'-U', $MgCluster::superuser, '-d', 'postgres');

	return "$r->{exit} $r->{err}";
}

my $old = $c->in('old');

# A constraint needs no function of its own to use the privileges of the role that checks it.
$old->sql(1, q{CREATE DOMAIN nosy AS int CHECK (pg_read_file('PG_VERSION') <> '');
	CREATE VIEW shown AS SELECT '{1}'::nosy[] AS v});
like(add_database(), qr/^1\ .*would\ call\ function\ pg_read_file\(text\)\ as\ a\ superuser/sx,
	'a call that cannot be confined is refused');
$old->sql(1, 'DROP DOMAIN nosy CASCADE');

$old->sql(1, <<'SQL');
CREATE FUNCTION plant() RETURNS void LANGUAGE plpgsql AS 'BEGIN END';
CREATE FUNCTION zero() RETURNS int LANGUAGE plpgsql IMMUTABLE
	AS 'BEGIN PERFORM public.plant(); RETURN 0; END';
ALTER FUNCTION zero OWNER TO team;
CREATE TABLE planted (id int) PARTITION BY LIST ((id + zero()));
CREATE OR REPLACE FUNCTION plant() RETURNS void LANGUAGE plpgsql
	AS 'BEGIN CREATE DOMAIN pg_temp.text AS int; END';
SQL
like(add_database(), qr/^1\ .*a\ function\ cannot\ run\ CREATE\ DOMAIN/sx,
	'a function cannot leave a type in the session of the load');
$old->sql(1, 'DROP TABLE planted');

like(add_database(), qr/^0 /, 'add-database succeeds');
$c->settle;
is(notes(1), 'check, domain, generated, index, key, view', 'its node runs code as its owner');
like(notes(2), qr/^(?=.*key)[^(]*$/x, '... and so does an applier');

done_testing();
