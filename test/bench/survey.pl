# test/bench/survey.pl - each feature and command at two sizes, beside standalone PostgreSQL.
#
# `make bench-survey` runs it through bench.pl.  survey_features.pl and survey_commands.pl have the
# rows.  Each row runs once at a tenth of its size, and once at its full size.  The results are JSON
# lines, and a table on the standard error: the rows over their time limit, and then the others by
# their ratio.  A row with a wrong result has no time, and fails the benchmark at its end.
#
#   BENCH_PART='^setval ^check/'  the rows whose names match one of these regular expressions
#   BENCH_SIZE=1                  multiplies all sizes
#   BENCH_LIMIT=10                seconds after which a row is ended

use strict;
use warnings;

use List::Util  qw(any max);
use Time::HiRes qw(sleep time);

my $limit_s = $ENV{BENCH_LIMIT} || 10;
my $factor  = $ENV{BENCH_SIZE}  || 1;
my $poll_s  = 0.005;

# The rows by name.  Each has a result for its small size, followed by one for its full size.
my %results;

sub survey_is_chosen
{
	my ($name) = @_;
	return any { $name =~ /$_/ } split ' ', $ENV{BENCH_PART} || '.';
}

sub survey_sizes
{
	my ($size) = @_;
	my $small = max(1, int($size * $factor / 10));
	return ($small, 10 * $small);
}

# The files are in memory, and the roles of the nodes must not change on a busy machine.  The waits
# that give clients time to move are off.
sub survey_conf
{
	my ($is_node) = @_;
	my $conf = "wal_level = logical\nwal_init_zero = off\nautovacuum = off\njit = off\n"
	  . "max_prepared_transactions = 300\nwal_retrieve_retry_interval = 20ms\n"
	  . "max_slot_wal_keep_size = 8GB\nlisten_addresses = '127.0.0.1'\n";

	return $conf if !$is_node;
	return $conf . "mgrepl.leader_follows_writer = off\nmgrepl.verify_interval = 0\n"
	  . "mgrepl.suspect_timeout = 10s\nmgrepl.inactive_timeout = 30s\n"
	  . "mgrepl.drain_grace = 0\nmgrepl.leave_delay = 10ms\n";
}

sub survey_file_text
{
	my ($path, $offset) = @_;

	open my $file, '<', $path or return '';
	seek $file, max(0, $offset // 0), 0;
	my $text = do { local $/ = undef; <$file> };
	close $file;
	return $text // '';
}

# The options with which a client program connects to a server.
sub survey_login
{
	my ($server) = @_;
	return ('-h', $ENV{BENCH_WORK}, '-p', $server->{port}, '-U', 'postgres');
}

# ---- time limits ----

# The limit of the present measurement, and the time at which it expires.
my ($allowed_s, $deadline);

sub survey_check_deadline
{
	die "over $allowed_s\n" if defined $deadline && time > $deadline;
	return;
}

sub survey_wait
{
	my ($is_done) = @_;

	until ($is_done->())
	{
		survey_check_deadline();
		sleep $poll_s;
	}
	return;
}

# Returns the seconds that $work takes.  It must wait only through the functions of this file,
# which die after $limits times BENCH_LIMIT.
sub survey_time
{
	my ($work, $limits) = @_;
	my $began = time;

	$allowed_s = $limit_s * ($limits // 1);
	$deadline  = $began + $allowed_s;
	$work->();
	undef $deadline;
	return time - $began;
}

# Runs a program of the installation, or one with an absolute path, and returns its output.  A
# leading array lists the acceptable exit codes.
sub survey_program
{
	my (@command) = @_;
	my @codes  = ref $command[0] ? @{ shift @command } : 0;
	my $log    = "$ENV{BENCH_WORK}/commands.log";
	my $offset = -s $log;
	my $rest_s = defined $deadline ? max(0.001, $deadline - time) : 0;

	$command[0] =~ s{^(?!/)}{$ENV{MG_BIN}/};
	waitpid spawn('timeout', '--kill-after=1', $rest_s, @command), 0;
	my $status = $?;

	survey_check_deadline();
	my $output = survey_file_text($log, $offset);
	die "@command:\n", substr($output, -1000), "\n" if !any { $status == $_ << 8 } @codes;
	return $output;
}

# As session_ask(), but ends psql at the time limit.
sub survey_ask
{
	my ($session, $sql) = @_;

	return session_ask($session, $sql, sub {
		kill 'TERM', $session->{pid} if defined $deadline && time > $deadline;
		survey_check_deadline();
	});
}

# Waits until these nodes of one cluster have applied all that any has committed.
sub survey_catch_up
{
	my (@monitors) = @_;
	my $position   = "SELECT value FROM mgrepl.status WHERE name = 'committed_seqno'";
	my $seqno      = max map { session_ask($_, $position) } @monitors;

	for my $monitor (@monitors)
	{
		survey_wait(sub { session_ask($monitor, "SELECT mgrepl.wait_for_seqno($seqno, 100)") eq 't' });
	}
	return;
}

# ---- results ----

# Calls $measure, which returns seconds or dies.  Returns the seconds, "over N" or "failed".
sub survey_attempt
{
	my ($name, $measure) = @_;
	my $seconds = eval { $measure->() };

	undef $deadline;
	return $seconds       if defined $seconds;
	return $@ =~ s/\n//r if $@ =~ /^over /;
	die "ended by a signal\n" if $@ =~ /^ended by a signal/;
	print STDERR "$name: $@";
	return 'failed';
}

sub is_seconds { my ($value) = @_; return defined $value && $value =~ /^\d/; }

sub seconds_text
{
	my ($value) = @_;
	return is_seconds($value) ? sprintf('%.3f', $value) : $value;
}

# A dividend that has reached the time limit gives a lower bound.
sub quotient_text
{
	my ($dividend, $divisor) = @_;

	return '-' if !is_seconds($divisor) || $dividend eq 'failed';
	return sprintf is_seconds($dividend) ? '%.1f' : '>%.1f', ($dividend =~ s/^over //r) / $divisor;
}

sub survey_figures
{
	my ($name) = @_;
	my ($small, $full) = @{ $results{$name} }[ 0, -1 ];
	my $growth = sub { $full == $small ? '-' : quotient_text(map { $_->{ $_[0] } } $full, $small) };

	return (
		row              => $name,
		size             => $full->{size},
		mgrepl_s         => seconds_text($full->{mgrepl}),
		reference_s      => seconds_text($full->{reference}),
		ratio            => quotient_text(@$full{qw(mgrepl reference)}),
		growth           => $growth->('mgrepl'),
		reference_growth => $growth->('reference'),
		reference        => $full->{against});
}

# %result has the size, the outcomes of survey_attempt() for "mgrepl" and "reference", and the name
# of the reference as "against".
sub survey_record
{
	my ($name, %result) = @_;

	push @{ $results{$name} }, \%result;
	print json(figure => 'survey', survey_figures($name));
	return;
}

sub measure_survey
{
	return if !compare_is_chosen('survey');
	local $SIG{PIPE} = 'IGNORE';
	survey_features();
	survey_commands();
	die "BENCH_PART selects no row\n" if !%results;

	my @rows   = map { +{ survey_figures($_) } } sort keys %results;
	my $rank   = sub { is_seconds($_[0]{mgrepl_s}) ? $_[0]{ratio} =~ s/^-$/0/r : 9**9**9 };
	my @failed = grep { any { $_ eq 'failed' } map { @$_{qw(mgrepl reference)} } @{ $results{$_} } }
	  sort keys %results;

	print_columns([qw(row size mgrepl_s reference_s ratio growth reference_growth reference)],
		sort { $rank->($b) <=> $rank->($a) } @rows);
	die "these rows have failed: @failed\n" if @failed;
	return;
}

1;
