# MgOperator - the operator of a cluster of MgLayout.
#
# The operator starts servers, and otherwise recovers only by running what doctor prints.

package MgOperator;

use strict;
use warnings;

use parent qw(MgLayout);

use Carp;
use File::Path qw(remove_tree);
use HTTP::Tiny;
use JSON::PP qw(decode_json);
use List::Util qw(any uniq);
use Test::More;
use Text::ParseWords qw(shellwords);
use Time::HiRes qw(time);

# The operator gives the cluster this long to recover by itself, and repeats doctor as often.
my $doctor_interval_s = 3;

# The cluster can change after doctor has run, so a step is wrong only after this many failures.
my $attempts = 3;

sub new
{
	my ($class, @arguments) = @_;
	my $self = $class->SUPER::new(@arguments);

	$self->recover;
	return $self;
}

# ---- observations ----

# Is its HTTP endpoint paused?  Only the pause of a whole machine does that.
sub is_paused
{
	my ($self, $i) = @_;
	my $suspended = $self->{suspended}{$i} // {};

	return %$suspended && any { $suspended->{$_} } $self->children($i, qr/mgrepl http/);
}

sub _get
{
	my ($self, $i, $path) = @_;

	return {} if $self->is_paused($i);
	return HTTP::Tiny->new(timeout => 2, proxy => undef, http_proxy => undef)
	  ->get('http://127.0.0.1:' . $self->http_port($i) . $path);
}

sub is_healthy { my ($self, $i) = @_; return $self->_get($i, '/health')->{success}; }

sub metrics { my ($self, $i) = @_; return $self->_get($i, '/metrics')->{content} // ''; }

# The data of the status page of node $i, or undef
sub page
{
	my ($self, $i) = @_;
	my $reply = $self->_get($i, '/status.json');

	return $reply->{success} ? decode_json($reply->{content}) : undef;
}

# The codes that server $i shows, for any node.  Some mishaps leave only HTTP, and others only SQL.
sub conditions
{
	my ($self, $i) = @_;
	my $page = $self->page($i);

	return map { $_->{condition} } @{ $page->{conditions} } if $page;
	return split /\n/, $self->peek($i, 'SELECT condition FROM mgrepl.conditions') // '';
}

sub wait_condition
{
	my ($self, $code) = @_;
	return MgCluster::wait_for("condition $code",
		sub { any { $_ eq $code } map { $self->conditions($_) } $self->all }, 30);
}

sub serves
{
	my ($self, $i) = @_;
	return $self->responds($i) && ($self->page($i) // {})->{writable};
}

# The result of a query that may fail or hang, or undef
sub peek
{
	my ($self, $i, $sql) = @_;
	my $result = $self->responds($i) && eval { $self->try($i, $sql, timeout => 1) };

	return $result && $result->{ok} ? $result->{out} : undef;
}

# Records in {fewest_votes} the lowest total of votes with which any node has accepted writes.
sub count_votes
{
	my ($self) = @_;

	for my $i ($self->members)
	{
		my $votes = $self->peek($i, q{SELECT sum(weight) FROM mgrepl.voters
			WHERE NOT EXISTS (SELECT FROM mgrepl.conditions
				WHERE is_self AND 'writes' = ANY (forbids))}) or next;
		$self->{fewest_votes} = $votes if $votes < ($self->{fewest_votes} // 'inf');
	}
	return;
}

# ---- doctor ----

sub doctor
{
	my ($self, $i) = @_;
	return $self->finish($self->launch($i, qw(mgreplctl doctor)))->{output};
}

sub _launch_step
{
	my ($self, $i, $text) = @_;

	return $self->launch($i, shellwords($text)) if $text =~ /^mgreplctl /;
	return $self->launch_sql($i, $text);
}

# Returns the steps of a report as [node, command].  One that can lose commits is declined, unless
# "NODE: COMMAND" matches a pattern in {consents}.
sub _steps_in
{
	my ($self, $report) = @_;
	my @steps;

	while ($report =~ /^((?:  warning: .*\n)*)  run on n(\d): (.*)$/mg)
	{
		my ($warnings, $i, $text) = ($1, $2, $3);

		next if $warnings =~ /can lose acknowledged commits/ &&
		  !any { "n$i: $text" =~ $_ } @{ $self->{consents} };
		push @steps, [ $i, $text ];
	}
	return @steps;
}

# doctor cannot run on an arbitrator, and refers to its status instead.
sub _ask_arbitrator
{
	my ($self) = @_;
	my $judge = $self->{judge};

	return if ($judge->status->{reason} // '') !~ /restart it with an empty data_dir/;
	note('the arbitrator restarts with an empty data_dir');
	$judge->stop;
	remove_tree($judge->dir, { keep_root => 1 });
	$judge->start;
	return;
}

# Returns the steps of the first node that prints any.  After one node, only those with a condition
# of their own are asked.  The next call begins at another node.  {on_report} sees each report.
sub _ask_doctor
{
	my ($self) = @_;
	my @members = $self->members;
	my $first = $self->{asked}++;
	my $has_asked;

	for my $i (map { $members[ ($first + $_) % @members ] } 0 .. $#members)
	{
		my $conditions = $self->peek($i, 'SELECT count(*) FROM mgrepl.conditions WHERE is_self');
		next if !defined $conditions || $has_asked++ && !$conditions;
		my $report = $self->doctor($i);
		$self->_ask_arbitrator if $self->{judge} && $report =~ /mgrepl-arbitrator --status/;
		$self->{on_report}->($i, $report) if $self->{on_report};
		my @steps = $self->_steps_in($report);
		return @steps if @steps;
	}
	return;
}

# A step may have to wait for the end of a command that a mishap has started.
sub _count_failure
{
	my ($self, $step) = @_;
	my $text = $step->{text};

	return if $step->{output} =~ /another command is running/ && @{ $self->{commands} };
	$self->{failures}{$text} = $step->{ok} ? 0 : ($self->{failures}{$text} // 0) + 1;
	$self->{wrong_steps}{$text} = $step->{output} if $self->{failures}{$text} >= $attempts;
	return;
}

# Runs the steps of $plan in order, and drops the rest after a failure.  Does not wait, and returns
# true while a step is running.
sub _advance
{
	my ($self, $plan) = @_;

	if (my $step = $plan->{running})
	{
		return 1 if !$self->is_finished($step);
		$self->_count_failure($step);
		delete $plan->{running};
		%$plan = (has_failed => 1) if !$step->{ok};
	}
	my $next = shift @{ $plan->{steps} } or return 0;
	$plan->{running} = $self->_launch_step(@$next);
	return 1;
}

# Follows doctor before the causes are known.  A step that waits for their removal is left running.
sub follow_doctor
{
	my ($self) = @_;

	for (1 .. $attempts)
	{
		my $plan = { steps => [ $self->_ask_doctor ] };
		last if !eval { MgCluster::wait_for('the steps', sub { !$self->_advance($plan) }, 5) };
		last if !$plan->{has_failed};
	}
	return;
}

# Returns and forgets the printed steps that have kept failing, with their output.
sub wrong_steps
{
	my ($self) = @_;
	my $wrong = delete $self->{wrong_steps} // {};

	delete $self->{failures};
	return map { "$_: $wrong->{$_}" } sort keys %$wrong;
}

# Waits until a remedy that doctor prints on node $i contains this text.
sub await_advice
{
	my ($self, $i, $text) = @_;

	return MgCluster::wait_for("doctor on node $i to advise: $text", sub {
		return 1 if index($self->doctor($i), $text) >= 0;
		MgCluster::think_time(1);
		return 0;
	}, 20);
}

# Some remedies name alternatives instead of a step, because only the operator knows what is
# intended.  This runs one of them, as doctor prints it on node $i.
sub choose
{
	my ($self, $i, $text) = @_;

	$self->await_advice($i, $text);
	return $self->finish($self->_launch_step($i, $text));
}

# ---- recovery ----

sub _is_well
{
	my ($self, $i, @allowed) = @_;
	my %allowed = map { $_ => 1 } @allowed;
	my $page = $self->page($i);

	return $page && $page->{health} eq 'SYNCED' &&
	  !any { !$allowed{ $_->{condition} } } @{ $page->{conditions} };
}

sub _are_on_one_branch
{
	my ($self, @nodes) = @_;
	my $sql = q{SELECT value FROM mgrepl.status WHERE name = 'branch'};

	return 1 == uniq map { $self->peek($_, $sql) // "unknown on $_" } @nodes;
}

# Waits until all commands have ended, and the nodes that are not kept down have no condition.
sub recover
{
	my ($self) = @_;
	my @nodes = grep { !$self->{kept_down}{$_} } $self->members;
	my @allowed = @nodes < $self->{data_nodes} ? qw(absent silent no_spare_vote) : ();
	my $due = time + $doctor_interval_s;
	my $plan = {};

	my $is_recovered = sub {
		my $is_following = $self->_advance($plan);
		my @running = grep { !$self->is_finished($_) } @{ [ @{ $self->{commands} } ] };

		return 1 if !$is_following && !@running &&
		  !(any { !$self->_is_well($_, @allowed) } @nodes) && $self->_are_on_one_branch(@nodes);
		return 0 if time < $due;
		$self->count_votes;
		if (!@running)
		{
			$self->boot($_) for @nodes;
		}
		$plan = { steps => [ $self->_ask_doctor ] } if !$is_following;
		$due = time + $doctor_interval_s;
		return 0;
	};
	return if eval { MgCluster::wait_for('the cluster to recover', $is_recovered) };
	my $error = $@;
	$self->show_conditions;
	croak $error;
}

sub show_conditions
{
	my ($self) = @_;
	my $sql = 'SELECT node, condition, detail FROM mgrepl.conditions';

	diag("node $_ shows:\n" . ($self->peek($_, $sql) // 'nothing')) for $self->members;
	diag("still running: $_->{text}\n$_->{output}") for @{ $self->{commands} };
	return;
}

1;
