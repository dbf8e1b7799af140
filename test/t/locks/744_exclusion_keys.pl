# An exclusion constraint, or a key WITHOUT OVERLAPS, conflicts between nodes by the columns that it
# compares with their types' equality.  No statement is retried, so a missing wait shows as 40001.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\n",
	setup => q{
CREATE EXTENSION btree_gist;
CREATE TYPE wing AS ENUM ('east', 'west');
CREATE TABLE booking (room int, during int4range, EXCLUDE USING gist (room WITH =, during WITH &&));
CREATE TABLE late (wing wing, during int4range, EXCLUDE USING gist (during WITH &&, wing WITH =));
CREATE TABLE named (room text, during int4range, is_live bool DEFAULT true,
	EXCLUDE USING gist (lower(room) WITH =, during WITH &&) WHERE (is_live));
CREATE TABLE hashed (price numeric, EXCLUDE USING hash (price WITH =));
CREATE TABLE lossy (host inet, EXCLUDE USING gist (host WITH =));
CREATE TABLE cage (cage int, animal text, EXCLUDE USING gist (cage WITH =, animal WITH <>));
CREATE TABLE slot (during int4range, EXCLUDE USING gist (during WITH &&));
CREATE TABLE paid (price money, EXCLUDE (price WITH =));
CREATE FUNCTION parity_equal(int, int) RETURNS bool IMMUTABLE STRICT RETURN $1 % 2 = $2 % 2;
CREATE FUNCTION parity_hash(int) RETURNS int IMMUTABLE STRICT RETURN $1 % 2;
CREATE SCHEMA parity;
CREATE OPERATOR parity.= (FUNCTION = parity_equal, LEFTARG = int, RIGHTARG = int,
	COMMUTATOR = OPERATOR(parity.=));
CREATE OPERATOR CLASS parity_ops FOR TYPE int USING hash AS
	OPERATOR 1 parity.=, FUNCTION 1 parity_hash(int);
CREATE TABLE odd (n int, EXCLUDE USING hash (n parity_ops WITH OPERATOR(parity.=)))});
my ($watcher, $one, $two) = map { $c->session($_) } 1, 1, 2;

# Node 1 runs $held in a transaction, and node 2 runs $meets.  Both then commit.  Any request can
# be listed as waiting for a moment, so one that should pass has to end before the holder does.
sub meet
{
	my ($held, $meets, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	must($one, "BEGIN; $held");
	must($two, 'BEGIN');
	my $waited = 0;
	if ($expected =~ /^passes/) { $two->start("SET LOCAL lock_timeout = '30s'; $meets"); }
	else                        { $waited = start_waiting($watcher, $two, $meets); }
	my $first = $waited ? outcome($one->run('COMMIT')) : '';
	my $got = outcome($two->finish) . outcome($two->run('COMMIT'));
	if (!$waited)
	{
		$c->settle;
		$first = outcome($one->run('COMMIT'));
	}
	return is(join(' ', $waited ? 'waits' : 'passes', grep { $_ ne '' } $first, $got),
		$expected, $name);
}

sub inserts
{
	my ($table, @rows) = @_;
	return map { "INSERT INTO $table VALUES ($_)" } @rows;
}

meet(@$_) for (
	[ inserts('booking', "1, '[1,5)'", "2, '[1,5)'"), 'passes',      'different rooms' ],
	[ inserts('booking', "3, '[1,5)'", "3, '[4,9)'"), 'waits 23P01', 'the same room' ],
	[ inserts('booking', ("NULL, '[1,5)'") x 2), 'passes', 'NULL conflicts with nothing' ],
	[   'DELETE FROM booking WHERE room = 1', inserts('booking', "1, '[2,3)'"),
		'waits', 'a deletion frees its room'
	],
	[   'UPDATE booking SET room = 4 WHERE room = 2', inserts('booking', "4, '[2,3)'"),
		'waits 23P01', 'an update takes its new room'
	],
	[   'UPDATE booking SET room = 5 WHERE room = 4', inserts('booking', "4, '[2,3)'"),
		'waits', '... and frees its old one'
	],
	[   inserts('booking', "6, '[1,5)'"),
		"INSERT INTO booking VALUES (6, '[2,3)') ON CONFLICT DO NOTHING RETURNING room",
		'waits', 'DO NOTHING skips the row after its wait'
	],
	[ inserts('late', "'east', '[1,5)'", "'west', '[1,5)'"), 'passes', 'an enum in a later column' ],
	[ inserts('late', "'east', '[5,9)'", "'east', '[6,7)'"), 'waits 23P01', '... with one label' ],
	[ inserts('named', "'a', '[1,5)'", "'b', '[1,5)'"), 'passes',      'an expression' ],
	[ inserts('named', "'c', '[1,5)'", "'C', '[1,5)'"), 'waits 23P01', '... with equal results' ],
	[ inserts('named', "'d', '[1,5)'", "'d', '[1,5)', false"), 'passes', 'a predicate' ],
	[ inserts('hashed', '1',   '2'),    'passes',      'a hash index' ],
	[ inserts('hashed', '3.0', '3.00'), 'waits 23P01', 'equal values with different bytes' ],
	[   inserts('lossy', "'2001:db8::1'", "'2001:db8::2'"),
		'passes', 'an applier spares a row that only a lossy index takes for equal'
	],
	[ inserts('cage', "1, 'lion'", "2, 'zebra'"), 'passes',      'a column compared with <>' ],
	[ inserts('cage', "3, 'lion'", "3, 'zebra'"), 'waits 23P01', '... is not part of the key' ],
	[ inserts('slot', "'[1,5)'", "'[4,9)'"), 'waits 23P01', 'a constraint without an equality' ],
	[ inserts('paid', 1, 1), 'waits 23P01', 'a type without a hash function' ],
	[ inserts('odd',  1, 3), 'waits 23P01', 'another operator with the name =' ]);

$c->one_gives_way(
	'optimistic sessions in one room',
	inserts('booking', "7, '[1,5)'", "7, '[4,9)'"),
	'SELECT count(*) - 1 FROM booking WHERE room = 7');

must($one, 'SET mgrepl.mode = optimistic');
meet(inserts('booking', "8, '[1,5)'", "9, '[1,5)'"), 'passes', 'beside an optimistic session');
meet(inserts('booking', "10, '[1,5)'", "10, '[4,9)'"), 'passes 40001', '... in the same room');
must($one, 'RESET mgrepl.mode');

SKIP:
{
	skip 'WITHOUT OVERLAPS needs PostgreSQL 18', 8 if must($one, 'SHOW server_version_num') < 180_000;

	must($one, q{
CREATE TABLE stay (room int, during int4range, guest text,
	PRIMARY KEY (room, during WITHOUT OVERLAPS));
CREATE TABLE meal (room int, during int4range,
	FOREIGN KEY (room, PERIOD during) REFERENCES stay (room, PERIOD during));
INSERT INTO stay SELECT room, '[1,9)' FROM generate_series(1, 5) room});
	my $lock = 'SELECT FROM stay WHERE room = 1 FOR UPDATE';

	meet(@$_) for (
		[ inserts('stay', "11, '[1,5)'", "12, '[1,5)'"), 'passes',      'WITHOUT OVERLAPS' ],
		[ inserts('stay', "13, '[1,5)'", "13, '[4,9)'"), 'waits 23P01', '... in one room' ],
		[ $lock, "UPDATE stay SET guest = 'x' WHERE room = 2", 'passes', 'a locked row' ],
		[ $lock, "UPDATE stay SET guest = 'x' WHERE room = 1", 'waits',  '... in the same room' ],
		[   'DELETE FROM stay WHERE room = 3', inserts('meal', "4, '[2,3)'"),
			'passes', 'a foreign key with a period'
		],
		[   'DELETE FROM stay WHERE room = 2', inserts('meal', "2, '[2,3)'"),
			'waits 23503', '... whose row is deleted'
		],
		[   inserts('meal', "5, '[2,3)'"), 'DELETE FROM stay WHERE room = 5',
			'waits 23503', '... keeps its row'
		]);
	is(must($one, 'SELECT count(*) FROM meal'), 2, 'only the valid references are stored');
}

$c->same_content('the nodes are equal');

done_testing();
