# MgLedger - sharded accounts, a counted load of transfers between them, and the audit of both.
#
#   MgLedger::create($query_cluster);
#   my $ledger = MgLedger->start($query_cluster);
#   $ledger->goes_on;
#   $ledger->audit('title');

package MgLedger;

use strict;
use warnings;

use List::Util qw(shuffle);
use MgBank;
use MgCluster;
use Test::More;

our $shards = 4;

my ($accounts, $balance) = (200, 1000);
my $total = $accounts * $balance;
my @transfers = qw(inside across repeatable);
my @kinds = (@transfers, qw(sum statement));
my $repeatable = 'BEGIN ISOLATION LEVEL REPEATABLE READ';
my $loads = 0;

# The SQLSTATEs after which the outcome of a commit is unknown, and those that ask for a retry
my $unknown = qr/^(?:08|57P0[12])/;
my $transient = qr/^(?:08|40|53|57|55P03|25006)/;

# A query node that a mishap keeps out of its cluster tells its clients to use another node.
my $stays_out = qr/ 55000 ERROR: +this node cannot start replication:/;

sub create
{
	my ($q) = @_;

	return $q->sql(1, <<"SQL");
CREATE TABLE account (id int PRIMARY KEY, balance bigint NOT NULL);
CREATE TABLE entry (account int REFERENCES account, transfer text, amount int);
INSERT INTO account SELECT generate_series(1, $accounts), $balance;
BEGIN;
SELECT mgrepl.shard_table('account', 'id', shards => $shards);
COMMIT;
SQL
}

# Maps each group to the accounts that it has now.
sub _accounts_by_group
{
	my ($q) = @_;
	my %lists = split /[|\n]/, $q->sql(1, <<"SQL");
SELECT group_name, string_agg(id::text, ' ' ORDER BY id)
FROM generate_series(1, $accounts) id JOIN mgrepl.shards ON shard = mgrepl.shard_of(id, shard_count)
WHERE table_name = 'account'::regclass GROUP BY 1
SQL

	return map { $_ => [ split ' ', $lists{$_} ] } keys %lists;
}

# Returns the label and the SQL of a transfer between an account of each of two lists.
sub _transfer
{
	my ($label, $begin, @lists) = @_;
	my ($low, $high) = sort { $a <=> $b } map { $_->[ rand @$_ ] } @lists;
	my $amount = (1 + int rand 50) * (rand() < 0.5 ? -1 : 1);

	return ($label, "$begin;
		UPDATE account SET balance = balance - $amount WHERE id = $low;
		UPDATE account SET balance = balance + $amount WHERE id = $high;
		INSERT INTO entry VALUES ($low, '$label', - $amount), ($high, '$label', $amount);
		COMMIT");
}

# Two statements read the total, so it is exact only if they share one snapshot of all groups.
sub _sum
{
	return ('', "$repeatable;
		SELECT set_config('ledger.even', sum(balance)::text, false) FROM account WHERE id % 2 = 0;
		SELECT set_config('ledger.odd', sum(balance)::text, false) FROM account WHERE id % 2 = 1;
		COMMIT;
		SELECT current_setting('ledger.even')::int + current_setting('ledger.odd')::int");
}

# One statement at READ COMMITTED compares both tables.  Its result begins with the query node's
# release, because 1.7 could show a part of a transaction to it.
sub _statement
{
	return ('', "SELECT set_config('ledger.release', value, false) FROM mgrepl.status WHERE name = 'version';
		SELECT concat_ws(' ', current_setting('ledger.release'), sum(n), count(*) FILTER (WHERE n <> $balance))
		FROM (SELECT id, sum(balance) AS n FROM (SELECT id, balance FROM account
			UNION ALL SELECT account, - amount FROM entry) x GROUP BY id) y");
}

# Starts clients that transfer inside a group, across groups, and across groups at REPEATABLE READ,
# and two that read the total.  They are spread over the query nodes.
sub start
{
	my ($class, $q) = @_;
	my $self = bless { q => $q, bank => MgBank->new($q), load => ++$loads }, $class;
	my %by_group = _accounts_by_group($q);
	my @lists = @by_group{ sort keys %by_group };
	my $clients = 0;
	my $start = sub {
		my ($kind, $begin, $choose) = @_;
		my $prefix = "$self->{load}." . ++$clients;

		$self->{bank}->start($kind, 0.2, sub { _transfer("$prefix.$_[0]", $begin, $choose->()) });
	};

	$start->(inside => 'BEGIN', sub { ($lists[ rand @lists ]) x 2 });
	$start->(across => 'BEGIN', sub { (shuffle @lists)[ 0, 1 ] }) for 1, 2;
	$start->(repeatable => $repeatable, sub { (shuffle @lists)[ 0, 1 ] });
	$self->{bank}->start(sum => 0.5, \&_sum);
	$self->{bank}->start(statement => 0.5, \&_statement);
	$self->goes_on;
	return $self;
}

# Waits until each kind of client has succeeded again.
sub goes_on
{
	my ($self) = @_;

	$self->{bank}->wait_more($_, 1) for @kinds;
	return;
}

sub stop { my ($self) = @_; return $self->{bank}->stop; }

# Stops the load, and tests the books and every answer that the clients got.
sub audit
{
	my ($self, $title) = @_;
	my ($q, $bank) = @$self{qw(q bank)};

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$self->stop;
	note($bank->errors(@kinds));
	$q->wait_sql(1, 'SELECT count(*) FROM mgrepl.in_doubt', 0);

	my @acknowledged = map { $_->{label} } map { $bank->succeeded($_) } @transfers;
	my @refused = map { $_->{label} } grep { $_->{state} !~ $unknown } map { $bank->failed($_) } @transfers;
	my @sums = map { $_->{text} } $bank->succeeded('sum');
	my @statements = map { $_->{text} =~ /^(?!1\.7 )\S+ (.*)/ } $bank->succeeded('statement');
	my %is_whole = split /[|\n]/, $q->sql(1, "$repeatable;
		SELECT transfer, count(*) = 2 AND sum(amount) = 0 FROM entry GROUP BY transfer");

	is($q->sql(1, "$repeatable; SELECT count(*), sum(balance) FROM account"),
		"$accounts|$total", "$title: the total is exact");
	is(join(' ', grep { $_ ne $total } @sums), '', "$title: so were " . @sums . ' totals under load');
	is(join(', ', grep { $_ ne "$total 0" } @statements),
		'', "$title: " . @statements . ' statements at READ COMMITTED saw whole transfers');
	is(join(' ', grep { !$is_whole{$_} } @acknowledged),
		'', "$title: none of " . @acknowledged . ' acknowledged transfers is lost');
	is(join(' ', grep { $is_whole{$_} } @refused), '', "$title: no refused transfer took effect");
	is(join(' ', grep { $is_whole{$_} ne 't' } keys %is_whole), '', "$title: none is split or repeated");
	is($q->sql(1, "$repeatable; SELECT id FROM (SELECT id, $balance - balance AS n FROM account
			UNION ALL SELECT account, amount FROM entry) x GROUP BY id HAVING sum(n) <> 0"),
		'', "$title: each balance matches its entries");
	is(join("\n", grep { (split)[3] !~ $transient && !/$stays_out/ } split /\n/, $bank->errors(@kinds)),
		'', "$title: all errors were transient");
	return;
}

1;
