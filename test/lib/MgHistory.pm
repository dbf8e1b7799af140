# MgHistory - records transactions that read through a secondary index, and finds their anomalies.
#
# Each row of the table "items" belongs to a bucket, and is changed at most once: it is inserted,
# deleted, moved to another bucket, or updated in place.  The table "changes" names the transaction
# that did it.  So a read of a bucket shows for each change of that bucket whether it was visible.

package MgHistory;

use strict;
use warnings;

use List::Util qw(shuffle uniq);
use MgBank;
use Test::More;
use Time::HiRes qw(time);

my $buckets = 1000;
my $rows = 4;       # in each bucket at first
my $window = 8;     # buckets that are in use at one time
my $clients = 6;

our $tables = <<'SQL';
CREATE TABLE items (id int PRIMARY KEY, bucket int NOT NULL, changed bool NOT NULL DEFAULT false);
CREATE INDEX by_bucket ON items (bucket);
CREATE TABLE changes (id int, writer text, old_bucket int, new_bucket int);
SQL

# ---- the workload ----

sub _one_of { my @choices = @_; return $choices[ rand @choices ]; }

# The results are collected in a setting, because a client only gets that of the last statement.
sub _read
{
	my ($bucket) = @_;
	my $where = _one_of("bucket = $bucket", "bucket = ${bucket}::bigint", "bucket IN (-1, $bucket)",
		"id = 0 OR bucket = $bucket", "bucket = (SELECT $bucket)");

	return <<"SQL";
SELECT set_config('history.reads', concat(current_setting('history.reads'), ' $bucket=',
	(SELECT string_agg(id || '/' || changed, ',') FROM items WHERE $where)), true);
SQL
}

sub _write
{
	my ($name, $new_id, $bucket, $other) = @_;
	my $id = 1 + $bucket * $rows + int rand $rows;
	my $row = "id = $id AND NOT changed";
	my $change = _one_of(
		("INSERT INTO items VALUES ($new_id, $bucket, true) RETURNING id, NULL::int, bucket") x 2,
		"DELETE FROM items WHERE $row RETURNING id, bucket, NULL::int",
		map { "UPDATE items SET changed = true, bucket = $_ WHERE $row RETURNING id, $bucket, $_" }
		  $bucket, $other);

	return "WITH c (id, old_bucket, new_bucket) AS ($change) "
	  . "INSERT INTO changes SELECT id, '$name', old_bucket, new_bucket FROM c;";
}

# Returns a label and the SQL.  The label is the name, with a "+" if a row is certain to be written.
sub _transaction
{
	my ($level, $number, $base) = @_;
	my @some = map { ($base + $_) % $buckets } shuffle 1 .. $window;
	my $sql = "SET TRANSACTION ISOLATION LEVEL $level; SET LOCAL history.reads = '';";

	$sql .= _read($_) for @some[ 0 .. rand 2 ];
	$sql .= _write("t$number", -2 * $number - $_, _one_of(@some), _one_of(@some))
	  for grep { rand() < 0.6 } 0, 1;
	return ("t$number" . ($sql =~ /INSERT INTO items/ ? '+' : ''),
		"$sql SELECT current_setting('history.reads')");
}

# Fills the tables again, and starts the clients.
sub start
{
	my ($class, $c, $level) = @_;
	my $self = bless { cluster => $c, level => $level, bank => MgBank->new($c) }, $class;
	my $from = time;

	$c->sql(1, <<"SQL");
TRUNCATE items, changes;
INSERT INTO items SELECT i, (i - 1) / $rows FROM generate_series(1, $buckets * $rows) i;
ANALYZE items;
SQL
	$c->settle;
	for my $client (1 .. $clients)
	{
		$self->{bank}->start('history', 0.01,
			sub { _transaction($level, $_[0] * $clients + $client, int 4 * (time - $from)) });
	}
	return $self;
}

sub wait_more
{
	my ($self, $count) = @_;
	return $self->{bank}->wait_more('history', $count);
}

# Stops the clients and loads the changes.  All nodes must be running.
sub stop
{
	my ($self) = @_;
	my $c = $self->{cluster};

	$self->{bank}->stop;
	$c->settle;
	for my $line (split /\n/x, $c->sql(1, 'TABLE changes'))
	{
		my %change;

		@change{qw(id writer old new)} = split /[|]/x, $line, 4;
		push @{ $self->{changes} }, \%change;
		push @{ $self->{of_bucket}{$_} }, \%change for uniq grep { $_ ne '' } @change{qw(old new)};
	}
	return $self;
}

# ---- the checks ----

# Returns the reads of all committed transactions.  "rows" maps an id to its column "changed".
sub _reads
{
	my ($self) = @_;
	my @reads;

	for my $answer ($self->{bank}->succeeded('history'))
	{
		my $step = 0;

		for my $read (split ' ', $answer->{text})
		{
			my ($bucket, $found) = split /=/x, $read, 2;

			push @reads, {
				reader => $answer->{label} =~ s/[+]//xr, step => ++$step, bucket => $bucket,
				rows => { split m{[,/]}x, $found } };
		}
	}
	return @reads;
}

sub _is_visible
{
	my ($change, $read) = @_;
	my $changed = $read->{rows}{ $change->{id} };

	return $change->{new} eq $read->{bucket} ? ($changed // '') eq 'true' : !defined $changed;
}

# Returns the events that must follow each event.  At SERIALIZABLE a transaction is one event.  At
# REPEATABLE READ its snapshot precedes its commit, and at READ COMMITTED each read has a snapshot.
sub _order
{
	my ($self, $level) = @_;
	my %after;

	for my $read ($self->_reads)
	{
		my ($reader, $step) = @$read{qw(reader step)};
		my $snapshot = $level eq 'SERIALIZABLE' ? $reader
		  : $level eq 'REPEATABLE READ' ? "$reader.1" : "$reader.$step";

		$after{$snapshot}{$reader} = 1 if $snapshot ne $reader;
		$after{ "$reader." . ($step - 1) }{$snapshot} = 1 if $level eq 'READ COMMITTED';
		for my $change (grep { $_->{writer} ne $reader } @{ $self->{of_bucket}{ $read->{bucket} } })
		{
			my @pair = ($snapshot, $change->{writer});

			@pair = reverse @pair if _is_visible($change, $read);
			$after{ $pair[0] }{ $pair[1] } = 1;
		}
	}
	return \%after;
}

# Returns the events that lie on a cycle or after one, under the rules of this isolation level.
sub in_cycles
{
	my ($self, $level) = @_;
	my $after = $self->_order($level);
	my %waits_for;

	$waits_for{$_}++ for map { keys %$_ } values %$after;
	my @free = grep { !$waits_for{$_} } keys %$after;
	while (defined(my $first = shift @free))
	{
		push @free, grep { --$waits_for{$_} == 0 } keys %{ $after->{$first} // {} };
	}
	return grep { $waits_for{$_} } sort keys %waits_for;
}

# Returns a line for each anomaly that no isolation level allows.
sub _faults
{
	my ($self) = @_;
	my %has_written = map { $_->{writer} => 1 } @{ $self->{changes} };
	my (%times, @faults);

	$times{ $_->{id} }++ for @{ $self->{changes} };
	push @faults, map { "row $_ was changed twice" } grep { $times{$_} > 1 } keys %times;
	for my $read ($self->_reads)
	{
		my ($found, $first) = ($read->{rows}, 1 + $read->{bucket} * $rows);

		push @faults, map { "$read->{reader} saw a change of row $_ that was not committed" }
		  grep { !$times{$_} && ($found->{$_} // 'true') eq 'true' }
		  uniq keys %$found, $first .. $first + $rows - 1;
	}
	push @faults, map { "$_ was acknowledged and is lost" } grep { !$has_written{$_} }
	  map { $_->{label} =~ /(.+)[+]/x } $self->{bank}->succeeded('history');
	push @faults, map { "$_ got 40001 and is committed" } grep { $has_written{$_} }
	  map { $_->{label} =~ /(\w+)/x }
	  grep { $_->{state} eq '40001' } $self->{bank}->failed('history');
	return @faults;
}

# Tests that the history has no anomaly which its isolation level forbids.
sub check
{
	my ($self, $name) = @_;
	my @events = $self->in_cycles($self->{level});

	note(scalar $self->{bank}->succeeded('history'), " commits\n",
		$self->{bank}->errors('history'));
	is(join("\n", $self->_faults), '', "$name: no dirty read, lost update or false answer");
	is(scalar @events, 0, "$name: no cycle of dependencies")
	  or diag(join ' ', splice @events, 0, 50);
	return;
}

1;
