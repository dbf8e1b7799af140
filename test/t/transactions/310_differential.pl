# Runs generated workloads against one server and against the cluster, in all forms (MgForms) and
# lengths.  The cluster must send no error or warning that the server does not, and have the same
# answers, totals and logical stream.  It must also pass amcheck, and have taken each of its shortcuts.
#
# FIRST, LENGTHS, and SEEDS or MINUTES choose the workloads.  A seed fixes the statements, but not
# their timing.

use strict;
use warnings;

use List::Util qw(first max sum);
use MgClients;
use MgCluster;
use MgCompare;
use MgLocks qw(must);
use MgSeed;
use MgStream;
use MgWorkload;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

MgCluster::use_small_pieces();

my ($first, $seeds, $minutes) = ($ENV{FIRST} || MgSeed::init(), $ENV{SEEDS} || 10, $ENV{MINUTES});

# The short timeout lets many ordinary waits reach the deadlock detector.
my $conf = "max_prepared_transactions = 20\ndeadlock_timeout = 200ms\nclient_min_messages = error\n";

# In a cluster, this limits the advisory locks that a prepared transaction keeps.
$conf .= "max_locks_per_transaction = 128\n";

my $plain = MgCluster->lone_server(without_library => 1, conf => "wal_level = logical\n$conf");

$MgWorkload::major = $plain->major;
my $cluster = MgCluster->new(mode => 'transparent', calm => 1,
	conf => $MgStream::conf . $conf);
$_->sql(1, 'CREATE ROLE app LOGIN') for $plain, $cluster;
MgStream::create($_) for $plain, $cluster;

sub waits
{
	my ($c) = @_;
	my $sessions = q{SELECT pid, backend_type, wait_event, pg_blocking_pids(pid), left(query, 70)
		FROM pg_stat_activity WHERE xact_start IS NOT NULL OR wait_event_type = 'Lock'};

	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	return join "\n", (map { ("node $_:", $c->sql($_, $sessions)) } $c->all),
	  $c->size > 1 ? $c->sql(1, 'SELECT * FROM mgrepl.locks ORDER BY granted, locktype DESC LIMIT 50') : ();
}

# Returns { messages, answers, totals, streams }.
sub run_workload
{
	my ($c, $workload) = @_;

	$c->sql(1, 'DROP SCHEMA IF EXISTS app CASCADE');
	$c->sql(1, "BEGIN; CREATE SCHEMA AUTHORIZATION app; SET ROLE app; $MgWorkload::schema $workload->{setup} COMMIT");
	$workload->{on_start}->() if $c->size > 1 && $workload->{on_start};
	my ($messages, $answers) = MgClients::run(MgCluster::limit_s(30), sub { "$workload->{title}\n" . waits($c) },
		map { +{ %$_, conninfo => $c->node($c->size > 1 ? $_->{node} : 1)->connstr('postgres') . ' user=app' } }
		  @{ $workload->{clients} });
	$workload->{on_end}->() if $c->size > 1 && $workload->{on_end};
	return {
		messages => $messages,
		answers  => $answers,
		totals   => [ split /[|]/, $c->sql($c->size, "SET ROLE app; $MgWorkload::totals") ],
		streams  => [ map { [ MgStream::transactions($c, $_) ] } $c->all ] };
}

# Returns the tables and operations of each transaction, where these do not depend on timing.
# A migration's backfill does: it updates the rows that exist at that moment.
sub shapes
{
	my @transactions = @_;
	my @shapes = sort grep { $_ ne '' }
	  map { join ', ', /^table app[.]((?:account|entry|cart|audit|ticket): \w+)/mg }
	  grep { !/prefix: backfill/ } @transactions;
	return \@shapes;
}

# Compares two lists of texts.  A text can have megabytes, so only the first difference is shown.
sub same
{
	my ($got, $expected, $name) = @_;
	my $i = first { ($got->[$_] // '') ne ($expected->[$_] // '') } 0 .. max($#$got, $#$expected);

	return pass($name) if !defined $i;
	my @texts = map { $_->[$i] // '' } $got, $expected;
	my ($common) = ("$texts[0]" ^ "$texts[1]") =~ /^(\0*)/;
	my @excerpts = map { "item $i: " . substr $_, max(0, length($common) - 200), 400 } @texts;
	return is($excerpts[0], $excerpts[1], $name);
}

sub compare
{
	my ($workload) = @_;
	my ($one, $all) = map { run_workload($_, $workload) } $plain, $cluster;
	my ($title, $allowed, $messages) = ($workload->{title}, $one->{messages}, $all->{messages});

	is(join('', map { MgCompare::damage($cluster, $_) } $cluster->all), '', "$title: the indexes have all rows");
	is(join('', map { $allowed->{$_} } grep { $_ ne 'sign_up ERROR 23505' } sort keys %$allowed),
		'', "$title: valid on one server");
	is(join('', map { "$_: $messages->{$_}" } grep { !$allowed->{$_} } sort keys %$messages),
		'', "$title: no other error or warning on the cluster")
	  or return;
	same($all->{$_}, $one->{$_}, "$title: the same $_") for qw(answers totals);
	same((map { shapes(@{ $_->{streams}[0] }) } $all, $one), "$title: the transactions of one server");
	same($all->{streams}[ $_ - 1 ], $all->{streams}[0], "$title: the same changes on node $_") for 2, 3;
	return;
}

# To save time, the default run has all lengths only for the workload with all kinds of transactions.
sub lengths_of
{
	my ($seed) = @_;

	return split ' ', $ENV{LENGTHS} if $ENV{LENGTHS};
	return @MgWorkload::lengths if $ENV{SEEDS} || $minutes || MgWorkload::has_all_kinds($seed);
	return 'natural';
}

sub total { my ($name) = @_; return sum map { $cluster->status($_, $name) } $cluster->all; }

sub check_shortcuts
{
	# Escalations and excess rows occur only during the upgrade from 1.7, which test 972 covers.
	my @names = split /\n/, $cluster->sql(1, q{SELECT name FROM mgrepl.status
		WHERE name ~ '^shortcut_' AND name NOT IN ('shortcut_escalation', 'shortcut_excess_rows')});

	ok(@names > 0, 'the shortcuts have counters');
	push @names, 'wal_writer_deferrals' if $cluster->sql(1, 'SHOW server_version_num') < 170_000;
	for my $name (@names)
	{
		my $count = total($name);
		ok($count > 0, "$name was taken ($count times)");
	}
	return;
}

# All clients use one follower, which takes the leadership over while they run.  A load in another
# database bridges the gaps between the workloads, and a table lock there prevents a transfer in them.
sub compare_with_sole_writer
{
	my $main = $cluster->main;
	my $writer = $cluster->leader(1) % 3 + 1;
	my $script = $cluster->node($writer)->basedir . '/insert.sql';
	my $gate = $main->session($writer);

	$main->sql(1, 'CREATE TABLE filler (n int); CREATE TABLE gate ()');
	append_to_file($script, "INSERT INTO filler VALUES (1);\n");
	must($gate, 'BEGIN; LOCK TABLE gate');
	my $load = $main->pgbench_start($writer, '-f', $script, '-R', 200, '-T', 3600);
	MgCluster::wait_for('sustained load', sub { must($gate, 'SELECT count(*) FROM filler') >= 700 });
	for (my $seed = $first; $seed < $first + 3 && $cluster->leader($writer) != $writer; $seed++)
	{
		my $workload = MgWorkload::generate($seed, 'natural');

		$workload->{title} .= ', sole writer';
		$workload->{on_start} = sub { must($gate, 'COMMIT') };
		$workload->{on_end} = sub { must($gate, 'BEGIN; LOCK TABLE gate') };
		$_->{node} = $writer for @{ $workload->{clients} };
		compare($workload);
	}

	# Migrations or a busy machine can postpone the transfer beyond these workloads.
	note 'transfers during the workloads: ', sum map { $cluster->status($_, 'writer_transfers') } $cluster->all;
	must($gate, 'COMMIT');
	MgCluster::wait_for('the sole writer to lead', sub { $cluster->leader($writer) == $writer });
	my $result = MgCluster::pgbench_stop($load);
	is($result->{aborted} + $result->{failed}, 0, 'the leadership has followed the sole writer');
	$gate->quit;
	return;
}

# This comes first, because each transfer lengthens the wait for the next.
compare_with_sole_writer() if !$ENV{LENGTHS};

my $started = time;
my $is_complete = 0;

$cluster->sql($_, 'SELECT mgrepl.stat_reset()') for $cluster->all;
for (my $seed = $first; $minutes ? time < $started + 60 * $minutes : $seed < $first + $seeds; $seed++)
{
	compare(MgWorkload::generate($seed, $_)) for lengths_of($seed);
	$is_complete ||= MgWorkload::has_all_kinds($seed) && !$ENV{LENGTHS};
}

# Any transaction can be estimated as expensive, and that must not change its result.
my $preapplied = MgWorkload::generate($first, 'natural');
$preapplied->{title} .= ', pre-applied';
$cluster->sql(1, 'ALTER ROLE app SET mgrepl.preapply_min_duration = 0');
$cluster->settle;
compare($preapplied);

# A run that repeats selected workloads cannot take every shortcut.
check_shortcuts() if $is_complete;

$plain->node(1)->stop;
done_testing();
