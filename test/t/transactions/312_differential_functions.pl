# Runs the generated scripts of one client (MgScripts) on one server and on a cluster.  Their tables
# hold user functions that query, raise and catch.  Each statement must have the same notices, error,
# IDs and order of rows, also on a node that lags and beside DDL in another database.
#
# CASES is the number of scripts, and FIRST the first seed.

use strict;
use warnings;

use Carp;
use List::Util qw(first max sum);
use MgCluster;
use MgCompare;
use MgLibpq;
use MgScripts;
use MgSeed;
use Test::More;
use Time::HiRes qw(time);

my $default_scripts = 52;
my ($first, $scripts) = ($ENV{FIRST} || MgSeed::init(), $ENV{CASES} || $default_scripts);

my ($copy_in, $fatal_error) = (4, 7);    # ExecStatusType

my $plain = MgCluster->lone_server(without_library => 1, conf => $MgScripts::conf);
my $cluster = MgCluster->new(mode => 'transparent', main => 'postgres', calm => 1, conf => $MgScripts::conf);
$_->sql(1, 'CREATE ROLE app LOGIN') for $plain, $cluster;
$cluster->sql(1, 'CREATE DATABASE other');
$cluster->settle;

# ---- sessions ----

sub message_of
{
	my ($result) = @_;
	return join ' ', map { PQresultErrorField($result, ord) // () } qw(V C M D);
}

# Returns the error, or else the command tag and the rows in their order.
sub text_of
{
	my ($result) = @_;
	my @rows;

	return message_of($result) if PQresultStatus($result) == $fatal_error;
	for my $row (0 .. PQntuples($result) - 1)
	{
		push @rows, '(' . join(',', map { PQgetvalue($result, $row, $_) } 0 .. PQnfields($result) - 1) . ')';
	}
	return join ' ', PQcmdStatus($result), @rows;
}

sub session
{
	my ($c, $node, $options) = @_;
	my $notices = [];
	my $session = { notices => $notices, results => [], names => {},
		to => PQconnectdb($c->node($c->size > 1 ? $node : 1)->connstr('postgres') . " $options"),
		receiver => MgLibpq::closure(sub { my (undef, $result) = @_; push @$notices, message_of($result); return }) };

	PQsetNoticeReceiver($session->{to}, $session->{receiver}, undef);
	return $session;
}

# Returns true if the statement that was sent has ended within that time.  Collects its results.
sub has_ended
{
	my ($session, $seconds) = @_;
	my ($from, $end) = ($session->{to}, time + $seconds);

	while (1)
	{
		PQconsumeInput($from) or croak PQerrorMessage($from);
		while (!PQisBusy($from))
		{
			my $result = PQgetResult($from) // return 1;

			if (PQresultStatus($result) == $copy_in)
			{
				PQputCopyData($from, $session->{data}, length $session->{data});
				PQputCopyEnd($from, undef);
			}
			else
			{
				push @{ $session->{results} }, text_of($result);
			}
			PQclear($result);
		}
		last if time >= $end;
		vec(my $readable = '', PQsocket($from), 1) = 1;
		select $readable, undef, undef, max(0, $end - time);
	}
	return 0;
}

# ---- appliers that lag ----

my @paused;
END { kill 'CONT', @paused; }

sub resume { return kill 'CONT', splice @paused; }

# Returns the notices and the result of the statement that was sent.  A statement that takes longer
# than $patience_s may be waiting for the paused appliers, so they continue.  No check depends on that time.
sub answer
{
	my ($session, $what, $patience_s) = @_;

	if (!has_ended($session, $patience_s // 0))
	{
		resume();
		has_ended($session, MgCluster::limit_s()) or croak "no answer to $what";
	}

	# libpq can report a deferred trigger's notice before or after the result that preceded it.
	return join '; ', map { splice @$_ } @$session{qw(notices results)};
}

sub must
{
	my ($session, $sql) = @_;

	PQsendQuery($session->{to}, $sql);
	my $answer = answer($session, $sql);
	croak "$sql: $answer" if $answer =~ /\b(?:ERROR|FATAL) /;
	return $answer;
}

# ---- DDL in another database ----

my @migrators = map { session($cluster, $_, 'dbname=other') } $cluster->all;
my ($migrator, $migrations) = (undef, 0);

sub end_migration
{
	my $answer = $migrator ? answer($migrator, 'DDL in the other database') : '';

	croak "DDL in the other database: $answer" if $answer =~ /\b(?:ERROR|FATAL) /;
	undef $migrator;
	return;
}

# Starts DDL, unless some is still running.  The nodes take turns.
sub keep_migrating
{
	return if $migrator && !has_ended($migrator, 0);
	end_migration();
	$migrator = $migrators[ $migrations % @migrators ];
	return PQsendQuery($migrator->{to}, $migrations++ % 2 ? 'DROP TABLE m' : 'CREATE TABLE m (id int)');
}

# ---- scripts ----

sub literal
{
	my ($step) = @_;
	return $step->{sql} =~ s/\$(\d+)/'$step->{values}[ $1 - 1 ]'/gr;
}

sub run_step
{
	my ($session, $protocol, $step, $patience_s) = @_;
	my ($to, $sql, $values) = ($session->{to}, @$step{qw(sql values)});
	my $names = $session->{names};

	$session->{data} = $step->{data};
	if ($protocol eq 'named' && !$names->{$sql})
	{
		$names->{$sql} = 'p' . keys %$names;
		PQsendPrepare($to, $names->{$sql}, $sql, 0, undef);
		my $answer = answer($session, $sql, $patience_s);
		if ($answer ne '')
		{
			delete $names->{$sql};
			return $answer;
		}
	}
	my @parameters = (scalar @$values, [ @$values, undef ]);
	my $is_sent = $protocol eq 'literal' ? PQsendQuery($to, literal($step))
	  : $protocol eq 'named' ? PQsendQueryPrepared($to, $names->{$sql}, @parameters, undef, undef, 0)
	  :                        PQsendQueryParams($to, $sql, $parameters[0], undef, $parameters[1], undef, undef, 0);
	$is_sent or croak "$sql: " . PQerrorMessage($to);
	return answer($session, $sql, $patience_s);
}

# Removes what may differ from an answer.  The manual lists both cases, which concern only the notices
# of functions that are not volatile.
sub comparable
{
	my ($step, $answer) = @_;
	my @early;

	# An upsert that has a duplicate in another unique index computes its index entries twice.
	$answer =~ s/^NOTICE .*; (?=ERROR 23505 duplicate key)// if $step->{sql} =~ /ON CONFLICT/;

	# A statement that locks several rows can call a scan's functions early, so only their number counts.
	push @early, $1 while $step->{locks_several} && $answer =~ s/(NOTICE 00000 early [^;]*; )//;
	return join '', $answer =~ /\bERROR / ? () : sort(@early), $answer;
}

# One server has the same three sessions, because each has its own plans and lastval().
sub connect_to
{
	my ($c) = @_;
	return { is_cluster => $c->size > 1, map { ($_ => { client => session($c, $_, 'user=app'), admin => session($c, $_, '') }) } 1 .. 3 };
}

my ($reference, $subject) = map { connect_to($_) } $plain, $cluster;

sub appliers_of
{
	my ($node) = @_;
	my $pids = must($subject->{$node}{admin}, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'mgrepl applier'});

	return [ $pids =~ /[(](\d+)/g ];
}

# Returns [ statement, answer ] for each statement of the script, and for the contents on each node.
sub run_script
{
	my ($system, $script) = @_;
	my %appliers = map { ($_ => $system->{is_cluster} ? appliers_of($_) : []) } 1 .. 3;
	my ($lagging, @answers) = (0);

	must($system->{1}{admin}, $script->{setup});
	for my $session (map { $system->{$_}{client} } 1 .. 3)
	{
		must($session, $_) for 'DISCARD ALL', "SET search_path = $script->{schema}";
		$session->{names} = {};
	}
	for my $step (@{ $script->{steps} })
	{
		kill 'STOP', @paused = @{ $appliers{ $lagging = $step->{pause} } } if $step->{pause};
		resume() if $step->{resume};
		my $node = $step->{node} // next;
		my $protocol = $script->{protocols}[ $node - 1 ];

		keep_migrating() if $system->{is_cluster} && $script->{beside_ddl};
		my $answer = run_step($system->{$node}{client}, $protocol, $step, $node == $lagging ? 0.02 : 0.2);
		push @answers, [ "node $node, $protocol: " . literal($step), comparable($step, $answer) ];
	}
	end_migration();
	for my $node (1 .. 3)
	{
		push @answers, map { [ "node $node: $_", must($system->{$node}{admin}, "SET search_path = ''; $_") ] } @{ $script->{contents} };
	}
	return \@answers;
}

my @kinds_of_answers = qw(NOTICE ERROR INSERT UPDATE DELETE);
my %count = map { ($_ => 0) } @kinds_of_answers;
my @invalid;

# Later answers follow from the first difference, so only that one is shown.  The log has the script.
sub compare
{
	my ($script) = @_;
	my ($expected, $got) = map { run_script($_, $script) } $reference, $subject;
	my $i = first { $got->[$_][1] ne $expected->[$_][1] } 0 .. $#$expected;

	for my $kind (@kinds_of_answers)
	{
		$count{$kind} += grep { $_->[1] =~ /\b$kind / } @$expected;
	}
	push @invalid, map { "$script->{title}: @$_\n" } grep { $_->[1] =~ /ERROR (?!42501)(?:42|0A|XX)/ } @$expected;
	return pass($script->{title}) if !defined $i;
	print $script->{setup}, map { "$_->[0];  -- $_->[1]\n" } @$got[ 0 .. $i ];
	fail($script->{title});
	return diag("  $got->[$i][0]\n  one server: $expected->[$i][1]\n  cluster:    $got->[$i][1]");
}

# done_testing() runs amcheck on the last scripts' tables.  A long run drops the others after the same check.
sub check_and_drop
{
	my @schemas = @_;

	$cluster->settle;
	is(MgCompare::damage($cluster, $_), '', "amcheck on node $_") for $cluster->all;
	must($_->{1}{admin}, 'DROP SCHEMA ' . join(', ', @schemas) . ' CASCADE') for $reference, $subject;
	return;
}

my @schemas;

$MgScripts::major = $plain->major;

for my $seed ($first .. $first + $scripts - 1)
{
	my $script = MgScripts::generate($seed);

	check_and_drop(splice @schemas) if @schemas == $default_scripts;
	push @schemas, $script->{schema};
	compare($script);
}
is(join('', @invalid), '', 'the generated statements are valid');

# A run that repeats a few scripts cannot cover everything.
if ($scripts >= $default_scripts)
{
	for my $name (map { "shortcut_$_" } qw(unlocked_statement stale_statement read_filter))
	{
		$count{$name} = sum map { $cluster->status($_, $name) } $cluster->all;
	}
	$count{'DDL in the other database'} = $migrations;
	cmp_ok($count{$_}, '>', 0, "$_: $count{$_}") for sort keys %count;
}

PQfinish($_->{to}) for @migrators, map { values %$_ } map { @$_{ 1 .. 3 } } $reference, $subject;
$plain->node(1)->stop;
done_testing();
