# MgPairs::Differences - the differences from one server that the generated pairs accept.
#
# An entry has:
#
#   manual      words of docs/reference/compatibility.md that list the difference
#   reason      why the cluster differs
#   dimensions  if present, only pairs with one of these dimensions can have the difference
#   case        a pair that must have the difference, so that the entry fails when it is obsolete;
#               if the difference depends on timing, the reason names a test of it instead
#   explains    returns true if the entry explains the cluster's outcome
#
# The function gets the pair, the cluster's outcome, the outcome on one server, and a function that
# returns other outcomes there; see MgPairs::Runner::variants().

package MgPairs::Differences;

use strict;
use warnings;

use List::Util qw(all any);
use MgPairs::Ddl;
use MgPairs::Isolation;
use MgPairs::Keyless;
use MgPairs::Rows qw(in_block shape share_values);
use MgPairs::Runner;

sub _same
{
	my ($one, $other, @parts) = @_;

	@parts = qw(held meeting later end rows) if !@parts;
	return MgPairs::Runner::text_of($one, @parts) eq MgPairs::Runner::text_of($other, @parts);
}

sub _only_waits
{
	my ($got, $expected) = @_;
	return $got->{waits} && _same($got, $expected);
}

# After a wait that one server does not have, the second session can see the holder's changes.
sub _waits_then_continues
{
	my ($got, $expected, $one_server) = @_;

	return $got->{waits}
	  && (_same($got, $expected) || any { _same($got, $one_server->($_)) } 'holder second', 'patient');
}

# Returns true if NOWAIT or SKIP LOCKED behaves as if the holder had started with one of these locks.
sub _finds_locked
{
	my ($pair, $got, $one_server, @locks) = @_;

	return "@{ $pair->{meeting} }" =~ /NOWAIT|SKIP LOCKED/ && any {
		_same($got, $one_server->("first SELECT FROM $_"), qw(held waits meeting later end rows))
	} @locks;
}

# Returns true if the committed transactions have the results of a serial execution.  NOWAIT and
# SKIP LOCKED also reveal the locks of a holder that fails.
sub _is_serializable
{
	my ($got, $one_server) = @_;
	my @holder = $got->{end} eq 'COMMIT'        ? qw(held later) : ();
	my @other  = $got->{meeting} =~ /; COMMIT$/ ? 'meeting'      : ();
	my @variants =
		@holder && @other ? ('holder second', 'second holder')
	  : @holder           ? 'holder'
	  : @other            ? ('second', 'ROLLBACK')
	  :                     '';

	return any { _same($got, $one_server->($_), @holder, @other, 'rows') } @variants;
}

sub _deadlocks
{
	my ($outcome) = @_;
	return MgPairs::Runner::text_of($outcome) =~ /ERROR 40P01/;
}

sub _fails_to_serialize
{
	my ($outcome) = @_;
	return MgPairs::Runner::text_of($outcome) =~ /ERROR 40001/;
}

# Returns true if the second session has found an existing value without a wait.  If the holder frees
# that value only in its later statements, the second session counts as the earlier transaction.
sub _finds_kept_value
{
	my ($pair, $got, $expected, $one_server) = @_;
	my $skips   = "@{ $pair->{meeting} }" =~ /DO NOTHING/;
	my $refuses = sub { return $skips && $_[0]{meeting} =~ /ERROR 40001/; };

	return 0 if $got->{waits} || !($skips || $got->{meeting} =~ /ERROR (?:23505|23P01)/);
	return 0 if !_same($got, $one_server->('ROLLBACK'), 'meeting');
	return 1 if _same($got, $expected) || $refuses->($expected);
	return 0 if !$pair->{later};
	my $before = $one_server->('held only');

	return (_same($got, $before, 'meeting') || $refuses->($before))
	  && _same($got, $one_server->('second holder'));
}

# Returns true if the holder has skipped a row before its node applied the second session's write.
sub _skips_before_apply
{
	my ($pair, $got, $expected, $one_server) = @_;

	return $pair->{later} && "@{ $pair->{later} }" =~ /DO NOTHING/
	  && "@{ $pair->{meeting} }" =~ /INSERT|COPY| SET / && !$got->{waits} && !$expected->{waits}
	  && $expected->{later} eq 'ERROR 40001' && _same($got, $one_server->('holder second'));
}

# Returns true if the holder can reference a partitioned parent that the second session has written.
sub _references_later_parent
{
	my ($pair) = @_;

	return $pair->{shape}{name} eq 'fk_partitioned'
	  && "@{ $pair->{later} // [] }" =~ /(?:INTO|UPDATE) child/
	  && "@{ $pair->{meeting} }" =~ /(?:INTO|COPY|UPDATE|DELETE FROM) t /;
}

# Returns true if the holder's check of a foreign key has failed before its node applied the second
# session's write.  One server checks children and partitioned parents with the latest snapshot.
sub _checks_before_apply
{
	my ($pair, $got, $expected, $one_server) = @_;
	my ($later, $meeting) = map { "@{ $_ // [] }" } @$pair{qw(later meeting)};
	my $finds_child = $later =~ /DELETE| SET (?:id|u) / && $meeting =~ /(?:DELETE FROM|UPDATE) child/;

	return $pair->{begin} =~ /REPEATABLE READ|SERIALIZABLE/ && !$got->{waits}
	  && (($finds_child && $got->{later} eq 'ERROR 40001')
		|| (_references_later_parent($pair) && $got->{later} =~ /^ERROR (?:23503|40001)/))
	  && _same($got, $expected, qw(held waits meeting))
	  && _same($got, $one_server->('second'), 'rows');
}

my $weak_select = qr/DO SELECT (?:FOR KEY SHARE|WHERE|RETURNING)/;

# Returns true if the second session has selected a row that the holder updates, as if it ran first.
sub _selects_kept_value
{
	my ($pair, $got, $expected, $one_server) = @_;

	return "@{ $pair->{meeting} }" =~ $weak_select && "@{ $pair->{held} }" =~ / SET /
	  && !$got->{waits} && $expected->{waits} && _same($got, $one_server->('second holder'));
}

# Returns true if the holder has selected a row before its node applied the second session's update.
sub _selects_updated_row
{
	my ($pair, $got, $expected, $one_server) = @_;

	return $pair->{later} && "@{ $pair->{later} }" =~ $weak_select
	  && "@{ $pair->{meeting} }" =~ / SET / && !$got->{waits} && !$expected->{waits}
	  && $expected->{later} eq 'ERROR 40001' && _same($got, $one_server->('holder second'));
}

# Returns true if the outcome is that of one server with FOR SHARE.  If that is a deadlock, its
# victim depends on timing.
sub _acts_as_share
{
	my (undef, $got, undef, $one_server) = @_;
	my $shared = $one_server->('shared');

	return _same($got, $shared, qw(held waits meeting later end rows))
	  || (_deadlocks($got) && _deadlocks($shared));
}

my $serializable = 'BEGIN ISOLATION LEVEL SERIALIZABLE';

# Returns true if the first statements can add a unique value that the others free.
sub _adds_freed_value
{
	my (@lists) = @_;
	my ($adder, $other) = map { "@{ $_ // [] }" } @lists;

	return $adder =~ /INSERT|COPY| SET (?:id|u) / && $other =~ /DELETE| SET (?:id|u) /
	  && share_values($other, $adder);
}

# Returns true if only the second session's COMMIT fails, after a wait for a holder that has written.
sub _second_follows_lock
{
	my ($pair, $got, $expected, $one_server) = @_;
	my $holder = join ';', map { @{ $_ // [] } } @$pair{qw(held later)};

	return $pair->{meeting}[0] eq $serializable && $holder =~ /INSERT|COPY|DELETE| SET /
	  && $got->{waits} && $got->{end} eq 'COMMIT'
	  && ($got->{waits} == $expected->{waits} || $pair->{shape}{name} eq 'overlap')
	  && $got->{meeting} eq $expected->{meeting} =~ s/; COMMIT$/; ERROR 40001/r
	  && _same($got, $one_server->('holder'), qw(held later end rows));
}

# Returns true if only the holder's COMMIT fails, after it has taken a lock of the second session.
sub _holder_follows_lock
{
	my ($pair, $got, undef, $one_server) = @_;
	my $conflicts_by_table = $pair->{shape}{name} eq 'overlap'
	  && all { "@{ $_ // [] }" =~ /INSERT|COPY|DELETE| SET / } @$pair{qw(later meeting)};

	return $pair->{begin} eq $serializable
	  && ($conflicts_by_table || _references_later_parent($pair)
		|| _adds_freed_value(@$pair{qw(later meeting)}))
	  && !$got->{waits} && $got->{meeting} =~ /; COMMIT$/ && $got->{end} eq 'ERROR 40001'
	  && _same($got, $one_server->('ROLLBACK'), qw(held waits meeting later rows));
}

our @entries = (
	{
		manual => 'finds a value that the open transaction neither adds nor frees',
		reason => 'The check waits only for writers of the value.  The row exists after either end.',
		case   => {
			shape   => shape('primary'),
			held    => ['UPDATE t SET v = 1 WHERE id = $1 + 1'],
			meeting => ['INSERT INTO t (id) VALUES ($1 + 1)'] },
		explains => sub { return _finds_kept_value(@_) || _skips_before_apply(@_); },
	},
	{
		manual => 'A multi-row statement that is going to fail',
		reason => 'A statement requests the locks of its next rows together, before it checks one.',
		case   => {
			shape   => shape('unique'),
			held    => ['SELECT * FROM t WHERE id = $1 + 2 FOR UPDATE'],
			meeting => in_block('UPDATE t SET u = $1 + 2 WHERE id > $1') },
		explains => sub {
			my ($pair, $got, $expected) = @_;
			return "@{ $pair->{meeting} }" =~ /id > |[)], [(]/ && $got->{meeting} =~ /ERROR 23/
			  && _only_waits($got, $expected);
		},
	},
	{
		manual => 'the same value of a deferrable unique constraint',
		reason => 'A unique value is locked when it is written, because the check sees only one node.',
		case   => {
			shape   => shape('deferred'),
			held    => ['INSERT INTO t (id, u) VALUES ($1 + 3, $1 + 3)'],
			meeting => in_block('INSERT INTO t (id, u) VALUES ($1 + 4, $1 + 3)') },
		explains => sub {
			my ($pair, $got, $expected) = @_;
			return $pair->{shape}{name} =~ /^(?:postponed|deferred)$/ && _only_waits($got, $expected);
		},
	},
	{
		manual => 'holds a duplicate under a deferred unique constraint',
		reason => 'The duplicate locks the value, so the existing row cannot give it up in time.',
		case   => {
			shape   => shape('deferred'),
			held    => ['INSERT INTO t (id, u) VALUES ($1 + 3, $1 + 1)'],
			meeting => in_block('DELETE FROM t WHERE id = $1 + 1') },
		explains => sub {
			my ($pair, $got) = @_;
			return $pair->{shape}{name} eq 'deferred' && $got->{waits}
			  && ($got->{end} eq 'ERROR 23505 t_u_key' || $got->{meeting} =~ /; ERROR 40001$/);
		},
	},
	{
		manual => 'even where PostgreSQL waits in spite of the option',
		reason => 'One server ignores the option when it follows an update to a locked version.',
		case   => {
			shape   => shape('primary'),
			held    => [ 'UPDATE t SET v = 1 WHERE id = $1 + 1', 'DELETE FROM t WHERE id = $1 + 1' ],
			meeting => ['SELECT * FROM t WHERE id = $1 + 1 FOR KEY SHARE SKIP LOCKED'] },
		explains => sub {
			my ($pair, $got, $expected, $one_server) = @_;
			my @rows = ('t', (map { "t WHERE id % 10 = $_" } 1, 2), $pair->{shape}{has_child} ? 'child' : ());

			return $expected->{waits} && "@{ $pair->{meeting} }" =~ /FOR KEY SHARE (?:NOWAIT|SKIP)/
			  && join(';', @{ $pair->{held} }) =~ / SET .*;.*(?:DELETE|FOR UPDATE| SET (?:id|u) )/s
			  && _finds_locked($pair, $got, $one_server, map { "$_ FOR UPDATE" } @rows);
		},
	},
	{
		dimensions => ['do_select'],
		manual => 'returns the last committed version of the row',
		reason => 'Without a lock that conflicts with updates, it waits only for writers of the value.',
		case   => {
			shape   => shape('primary'),
			held    => ['UPDATE t SET v = 1 WHERE id = $1 + 1'],
			meeting => ['INSERT INTO t (id) VALUES ($1 + 1) ON CONFLICT (id) DO SELECT RETURNING *'] },
		explains => sub { return _selects_kept_value(@_) || _selects_updated_row(@_); },
	},
	{
		dimensions => ['exclusion'],
		manual => 'the rows are equal in the columns that it compares with `=`',
		reason => 'A lock name is a hash, which cannot express that two ranges overlap.',
		case   => {
			shape   => shape('booking'),
			held    => ['INSERT INTO t (id, u) VALUES ($1 + 3, $1 + 3)'],
			meeting => in_block('INSERT INTO t (id, u) VALUES ($1 + 7, $1 + 3)') },
		explains => sub {
			my ($pair, $got, @others) = @_;
			return $pair->{shape}{name} =~ /^booking/ && _waits_then_continues($got, @others)
			  && share_values("@{ $pair->{held} }", "@{ $pair->{meeting} }");
		},
	},
	{
		dimensions => ['exclusion'],
		manual => 'Conflict by table',
		reason => 'A constraint without an equality operator has no value to hash.',
		case   => {
			shape   => shape('overlap'),
			held    => ['INSERT INTO t (id, u) VALUES ($1 + 3, $1 + 3)'],
			meeting => in_block('INSERT INTO t (id, u) VALUES ($1 + 4, $1 + 4)') },
		explains => sub {
			my ($pair, $got, @others) = @_;
			return $pair->{shape}{name} eq 'overlap' && _waits_then_continues($got, @others);
		},
	},
	{
		dimensions => ['maintenance'],
		manual => 'whatever the order of the indexes',
		reason => 'All nodes lock values in one order, although maintenance reorders the indexes of one.',
		case   => {
			shape         => shape('unique'),
			alters_schema => 1,
			maintenance   => [ 2, 'REINDEX INDEX CONCURRENTLY t_pkey' ],
			held          => ['INSERT INTO t (id, u) VALUES ($1 + 3, $1 + 3)'],
			meeting       => in_block('INSERT INTO t (id, u) VALUES ($1 + 4, $1 + 3)'),
			later         => ['INSERT INTO t (id, u) VALUES ($1 + 4, $1 + 4)'] },
		explains => sub {
			my (undef, $got, undef, $one_server) = @_;
			return _deadlocks($got) && _deadlocks($one_server->('unmaintained'));
		},
	},
	{
		dimensions => ['keyless'],
		manual => '`FOR KEY SHARE` acts as `FOR SHARE`',
		reason => 'An update renames such a row, so a lock that permitted updates would lose it.',
		case   => {
			shape   => shape('keyless_updated'),
			held    => ['SELECT * FROM t WHERE id = $1 + 1 FOR KEY SHARE'],
			meeting => in_block('UPDATE t SET v = 1 WHERE id = $1 + 1') },
		explains => \&_acts_as_share,
	},
	{
		dimensions => [qw(ddl roles operators)],
		manual => 'Two migrations name the same object',
		reason => 'Other nodes repeat DDL, so its names must resolve there as they did at first.',
		case   => {
			shape         => shape('teams'),
			alters_schema => 1,
			held          => ['CREATE TABLE fresh_a ()'],
			meeting       => ['CREATE TABLE fresh_a ()'] },
		explains => sub {
			my ($pair, $got, @others) = @_;
			return (any { !/INSERT/ } MgPairs::Ddl::related_to_waiter($pair, $got))
			  && _waits_then_continues($got, @others);
		},
	},
	{
		dimensions => [qw(ddl roles operators)],
		manual => 'Two migrations name the same object',
		reason => 'The statement waits before it looks for the name, not in the index of a catalog.',
		case   => {
			shape         => shape('teams'),
			alters_schema => 1,
			held          => ['CREATE TABLE fresh_a ()'],
			meeting       => in_block('DROP TABLE IF EXISTS fresh_a', 'CREATE TYPE fresh_a AS ()') },
		explains => sub {
			my ($pair, $got, $expected) = @_;
			my $meeting = $got->{meeting} =~ s/ERROR (?:42P07|42710|42723)/duplicate/r;

			return $got->{waits} && $got->{waits} == $expected->{waits}
			  && $meeting eq $expected->{meeting} =~ s/ERROR 23505 pg_\w+_index/duplicate/r
			  && _same($got, $expected, qw(held later end rows));
		},
	},
	{
		dimensions => [qw(ddl roles operators)],
		manual => 'a change of an object that their table depends on',
		reason => 'A row must fit the definitions under which other nodes apply it.',
		case   => {
			shape         => shape('teams'),
			alters_schema => 1,
			held          => [q{ALTER TYPE mood_a RENAME VALUE 'bad' TO 'sad'}],
			meeting       => [q{INSERT INTO diary_a VALUES (1, 'good')}] },
		explains => sub {
			my ($pair, $got, @others) = @_;
			return (any { /INSERT/ && !/INSERT.*INSERT|ADD VALUE/ }
				  MgPairs::Ddl::related_to_waiter($pair, $got))
			  && _waits_then_continues($got, @others);
		},
	},
	{
		dimensions => [qw(ddl roles operators)],
		manual => 'fails because its object does not exist',
		reason => 'A missing object has no dependents to reserve, so the statement reserves more.',
		case   => {
			shape         => shape('teams'),
			alters_schema => 1,
			held          => ['DROP FUNCTION price_a()'],
			meeting       => in_block('DROP TABLE diary_b', 'DROP TABLE diary_b') },
		explains => sub {
			my ($pair, $got, $expected) = @_;
			my $at = $got->{waits} - 1;

			return _only_waits($got, $expected)
			  && $pair->{meeting}[$at] =~ /^(?:DROP|ALTER FUNCTION|ALTER TABLE|ALTER TYPE)/
			  && (split /; /, $got->{meeting})[$at] =~ /^ERROR (?:42P01|42704|42883)/;
		},
	},
	{
		dimensions => ['roles'],
		manual => 'waits for the migrations that use it',
		reason => 'Other nodes repeat DDL as its role, which must have the same privileges there.',
		case   => {
			shape         => shape('teams'),
			alters_schema => 1,
			held          => ['GRANT team_a TO app'],
			meeting       => ['DROP TABLE diary_b'] },
		explains => sub {
			my ($pair, $got, @others) = @_;
			my $waiter = $pair->{meeting}[ $got->{waits} - 1 ];

			return $waiter !~ /INSERT/ && "@{ $pair->{held} } $waiter" =~ / TO app/
			  && _waits_then_continues($got, @others);
		},
	},
	{
		dimensions => ['operators'],
		manual => 'exclude other DDL',
		reason => 'An expression can use an operator or a cast without naming it.',
		case   => {
			shape         => shape('teams'),
			alters_schema => 1,
			held          => ['CREATE CAST (code_a AS text) WITH INOUT'],
			meeting       => ['DROP TABLE diary_b'] },
		explains => sub {
			my ($pair, $got, @others) = @_;
			return MgPairs::Ddl::meet_at_operators($pair, $got) && _waits_then_continues($got, @others);
		},
	},
	{
		dimensions => ['lockers'],
		manual => 'by which rows are locked',
		reason => 'The name of the index is part of the name of each row lock.',
		case   => {
			shape         => shape('numbered'),
			alters_schema => 1,
			held          => ['SELECT id FROM t WHERE id = $1 + 1 FOR UPDATE'],
			meeting       => ['ALTER INDEX t_pkey RENAME TO renamed'] },
		explains => sub {
			my ($pair, $got, $expected, $one_server) = @_;
			my $both = "@{ $pair->{held} } " . $pair->{meeting}[ $got->{waits} - 1 ];

			return "@{ $pair->{held} }" =~ /RENAME/ && "@{ $pair->{meeting} }" =~ /NOWAIT/
			  && _same($got, $one_server->('first LOCK t IN EXCLUSIVE MODE'))
			  if !$got->{waits};
			return $both =~ /RENAME/ && $both =~ / FOR |LOCK t /
			  && _waits_then_continues($got, $expected, $one_server);
		},
	},
	{
		dimensions => ['isolation'],
		manual => 'changes what a concurrent one on another node reads',
		reason => 'Certification fails at one dependency.  One server waits for a second one.',
		case   => {
			shape   => shape('indexed'),
			begin   => $serializable,
			held    => [ 'SELECT * FROM t WHERE u = $1 + 3', 'UPDATE t SET v = 1 WHERE id = $1 + 1' ],
			meeting => [ $serializable, 'INSERT INTO t (id, u) VALUES ($1 + 3, $1 + 3)', 'COMMIT' ] },
		explains => sub {
			my ($pair, $got, undef, $one_server) = @_;
			return MgPairs::Isolation::both_serializable($pair) && _fails_to_serialize($got)
			  && MgPairs::Isolation::may_conflict($pair) && _is_serializable($got, $one_server);
		},
	},
	{
		dimensions => ['isolation'],
		manual => 'One server would fail a SERIALIZABLE transaction',
		reason => 'A node learns of other nodes\' reads at the commit, and by value, not by page.',
		case   => {
			shape => shape('primary'),
			begin => $serializable,
			held  => ['SELECT * FROM t WHERE id = $1 + 3'],
			later => ['INSERT INTO t (id) VALUES ($1 + 3)'],
			meeting => [
				$serializable, 'SELECT * FROM t WHERE id = $1 + 4',
				'INSERT INTO t (id) VALUES ($1 + 4)', 'COMMIT' ] },
		explains => sub {
			my ($pair, $got, $expected, $one_server) = @_;
			return MgPairs::Isolation::both_serializable($pair) && _fails_to_serialize($expected)
			  && _is_serializable($got, $one_server);
		},
	},
	{
		dimensions => ['isolation'],
		manual => 'takes a lock that conflicts with a writer that another node has committed since its snapshot',
		reason => 'A writeset has one position for all its keys, and the reads need the snapshot.',
		case   => {
			shape   => shape('primary'),
			held    => ['DELETE FROM t WHERE id = $1 + 1'],
			meeting => [ $serializable, 'INSERT INTO t (id) VALUES ($1 + 1)', 'COMMIT' ] },
		explains => sub { return _second_follows_lock(@_) || _holder_follows_lock(@_); },
	},
	{
		dimensions => ['isolation'],
		manual => 'a foreign key check misses a commit that is not yet applied here',
		reason => 'Only the statement that takes the snapshot waits for current data; see test 844.',
		explains => \&_checks_before_apply,
	},
);

1;
