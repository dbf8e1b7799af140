# SKIP LOCKED sends no candidates until all members are upgraded, because 1.6 cannot read them.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must);
use MgRelease;
use Test::More;

my $c = MgRelease->new('1.6')->cluster(
	nodes => 3,
	mode  => 'transparent',
	calm  => 1,
	setup => q{
CREATE TABLE job (id int PRIMARY KEY);
CREATE TABLE traffic (id serial PRIMARY KEY);
INSERT INTO job SELECT generate_series(1, 50)});

sub upgrade
{
	my ($i) = @_;

	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	return MgRelease::wait_for_all($c);
}

# Node 2 takes a job while node 1 holds the first five.
sub take_job
{
	my $holder = $c->session(1);

	must($holder, 'BEGIN; SELECT FROM job WHERE id <= 5 FOR UPDATE');
	my $id = $c->sql(2, 'DELETE FROM job WHERE id = '
		  . '(SELECT id FROM job ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id');
	must($holder, 'COMMIT');
	$holder->quit;
	return $id;
}

upgrade(2);
is(take_job(), 6, 'beside release 1.6, a worker gets the first free job');
is($c->status(2, 'shortcut_first_free'), 0, '... without candidates');

upgrade($_) for 1, 3;
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
MgCluster::wait_for(
	'the end of the upgrade',
	sub {
		$c->sql(1, 'INSERT INTO traffic DEFAULT VALUES');
		!grep { -e $c->node($_)->data_dir . '/pg_stat/mgrepl.upgrading' } $c->all;
	});
is(take_job(), 7, 'after the upgrade, it gets the next');
ok($c->status(2, 'shortcut_first_free') > 0, '... with candidates');
$c->same_content('the nodes are equal');

done_testing();
