# Beside a member of release 1.6, narrow keys for types and functions let no conflict through, and
# a new label of an enum still waits for writers.  It stops waiting when the upgrade is complete.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must outcome);
use MgRelease;
use Test::More;

my $c = MgRelease->new('1.6')->cluster(nodes => 3, mode => 'transparent', calm => 1, setup => q{
SET check_function_bodies = off;
CREATE TYPE state AS ENUM ('new');
CREATE TABLE orders (id serial PRIMARY KEY, s state);
CREATE TABLE t (id int);
CREATE TYPE pair AS (a int, b int);
CREATE TABLE pairs (p pair);
CREATE SCHEMA north;
CREATE SCHEMA south;
CREATE FUNCTION north.rate() RETURNS int IMMUTABLE RETURN 1;
CREATE FUNCTION south.price() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT rate()'});

sub upgrade
{
	my ($i) = @_;

	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	return MgRelease::wait_for_all($c);
}

# Returns the outcome of $second on node $j, while $first is open on node $i.
sub beside
{
	my ($i, $first, $j, $second) = @_;
	my $open = $c->session($i);

	must($open, "BEGIN; $first");
	my $outcome = outcome($c->try($j, "BEGIN; SET LOCAL lock_timeout = 1000; $second; ROLLBACK"));
	must($open, 'ROLLBACK');
	$open->quit;
	return $outcome;
}

upgrade($_) for 2, 3;
is($c->status(1, 'version'), '1.6', 'node 1 runs release 1.6');

my $label   = q{ALTER TYPE state ADD VALUE 'paid'};
my $write   = q{INSERT INTO orders (s) VALUES ('new')};
my $replace = 'CREATE OR REPLACE FUNCTION north.rate() RETURNS int IMMUTABLE RETURN 2';

for (
	[ $label,   $write ],
	[ $replace, 'SET LOCAL search_path = north, public; ALTER TABLE t ADD c int DEFAULT south.price()' ],
	[ $replace, 'ALTER FUNCTION south.price SET search_path = north' ],
	[ 'CREATE OPERATOR === (function = int4eq, leftarg = int, rightarg = int)', 'ALTER TABLE t ADD c int' ],
	[ 'ALTER TYPE pair DROP ATTRIBUTE b', 'CREATE VIEW v AS SELECT (p).b FROM pairs' ])
{
	my ($new, $old) = @$_;

	is(beside(1, $old, 2, $new), '55P03', "$new waits for 1.6");
	is(beside(2, $new, 1, $old), '55P03', "and in 1.6, $old waits for it");
}

for my $i (1, 2)
{
	$c->sql($i, "ALTER TYPE state ADD VALUE 'from $i'");
	$c->sql(3, "INSERT INTO orders (s) VALUES ('from $i')");
}

upgrade(1);
$c->main->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
ok(MgCluster::wait_for('the end of the upgrade', sub {
	$c->sql(1, $write);
	return beside(1, $write, 2, $label) eq '';
}), 'after the upgrade, a new label does not wait for a writer');

$c->same_content('the nodes are equal');
done_testing();
