# Beside a member of release 1.6, sequences, row locks and statements about roles keep the keys
# that its sessions and appliers rely on.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must outcome);
use MgRelease;
use Test::More;

my $c = MgRelease->new('1.6')->cluster(nodes => 3, mode => 'transparent', calm => 1, setup => q{
CREATE ROLE leaver; CREATE ROLE heir; CREATE ROLE unused;
CREATE TABLE orders (id serial PRIMARY KEY);
CREATE TABLE product (id int PRIMARY KEY, price int);
CREATE TABLE booking (id int);
INSERT INTO product VALUES (1, 0);
ALTER TABLE booking OWNER TO leaver});

$c->node(2)->stop;
MgRelease::upgrade($c, 2);
MgRelease::wait_for_all($c);
is($c->status(1, 'version'), '1.6', 'node 1 runs release 1.6');
my %session = ('1.6' => $c->session(1), '1.7' => $c->session(2));

for (
	[ 'TRUNCATE orders RESTART IDENTITY', q{SET mgrepl.mode = optimistic; SELECT nextval('orders_id_seq')} ],
	[
		'CREATE INDEX ON product (price)',
		'BEGIN; SELECT FROM product FOR UPDATE; INSERT INTO booking VALUES (1); COMMIT'
	],
	[ 'REASSIGN OWNED BY leaver TO heir', 'SET ROLE leaver; SELECT lo_create(0)' ],
	[ 'REASSIGN OWNED BY leaver TO heir', 'SET mgrepl.mode = optimistic; INSERT INTO booking VALUES (1)' ],
	[ q{CREATE TABLE fresh (r regrole[] DEFAULT '{unused}')}, 'DROP ROLE unused' ])
{
	my ($held, $sql) = @$_;

	for ([ '1.6', '1.7' ], [ '1.7', '1.6' ])
	{
		my ($holder, $waiter) = @$_;

		# Restarting the sequence discards the blocks, so that nextval() needs an allocation.
		must($session{$holder}, 'SET lock_timeout = 0; ALTER SEQUENCE orders_id_seq RESTART');
		$c->settle;
		must($session{$holder}, "BEGIN; $held");
		must($session{$waiter}, 'SET lock_timeout = 500');
		is(outcome($session{$waiter}->run($sql)), '55P03',
			"in $waiter, $sql waits for $held in $holder");
		must($session{$holder}, 'ROLLBACK');
		must($session{$waiter}, 'RESET ROLE; RESET mgrepl.mode');
	}
}

must($session{'1.7'}, 'SET lock_timeout = 0; REASSIGN OWNED BY leaver TO heir; DROP OWNED BY heir');
$c->settle;
is($c->sql($_, q{SELECT to_regclass('booking') IS NULL}), 't', "node $_ has applied both statements")
  for $c->all;

done_testing();
