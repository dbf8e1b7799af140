# Long work delays only those whom it delays on one server.  Each case of MgLongWork holds a statement
# at a gate on one node.  Meanwhile, all nodes must answer unrelated statements in two databases, and
# those reads and writes of the statement's tables that a plain server answers.  The statement must then
# commit without long work at its seqno, and the nodes must be equal.
#
# CASES is the size of the sample, or "all".  ONLY lists names or their beginnings, in which * is any part.

use strict;
use warnings;

use List::Util qw(all any head shuffle sum0);
use MgAsync;
use MgCluster;
use MgLongWork;
use MgSeed;
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;

# A closed gate never opens by itself, so this deadline only determines how long a failure takes.
my $answer_s = MgCluster::limit_s(5);

sub selected_cases
{
	my @cases    = MgLongWork::cases();
	my @patterns = map { quotemeta =~ s{\\\*}{[^/]+}gr } split ' ', $ENV{ONLY} // '';
	my $size     = $ENV{CASES} || (@patterns ? 'all' : 14);
	my ($part, $parts) = split m{/}, $ENV{CASES_PART} || '1/1';
	my %seen;

	MgSeed::init();
	@cases = grep { my $name = $_->{name}; any { $name =~ m{^$_(?:/|$)} } @patterns } @cases if @patterns;
	return @cases[ grep { $_ % $parts == $part - 1 } keys @cases ] if $size eq 'all';

	# A sample repeats a kind only after it has taken all others.
	@cases = map { [ $seen{ $_->{name} =~ s{/.*}{}r }++, $_ ] } shuffle grep { $_->{shape} ne 'wide' } @cases;
	return head $size, map { $_->[1] } sort { $a->[0] <=> $b->[0] } @cases;
}

my @cases = selected_cases() or BAIL_OUT("no case is named $ENV{ONLY}");

# Autovacuum would stop at the gates too.
my $conf    = "autovacuum = off\njit = off\nmax_prepared_transactions = 10\n";
my $plain   = MgCluster->lone_server(without_library => 1, conf => $conf);
my $cluster = MgCluster->new(mode => 'transparent', calm => 1, conf => $conf);
$_->sql(1, "BEGIN; $MgLongWork::schema COMMIT") for $plain, $cluster, $cluster->main;

# ---- sessions and gates ----

my (%sessions, @problems);
my $names = 0;

# Starts statements in the session with this purpose, which is kept for later cases.
sub start
{
	my ($c, $i, $purpose, @statements) = @_;
	return ($sessions{"$c->{name} $c->{database} $i $purpose"} //= MgAsync->new($c, $i))->start(@statements);
}

# Records each of these sessions that fails or does not end.  Returns true if there is none.
sub expect_answers
{
	my ($c, $what, $seconds, @running) = @_;
	my $before = @problems;
	my $wait   = 'wait_event' . ($c->size > 1 ? ', (SELECT stage FROM mgrepl.activity a WHERE a.pid = pg_stat_activity.pid)' : '');

	MgAsync::finish($seconds, @running);
	for my $s (grep { $_->is_busy || $_->error } @running)
	{
		my $outcome = $s->error // 'no answer, waiting for ' . activity($c, $s->node, $wait, 'pid = ' . $s->pid);
		push @problems, sprintf '%s on %s: %.100s: %s', $what, $c->node($s->node)->name, $s->statement, $outcome;
	}
	return @problems == $before;
}

# Runs a query in a session that stays open, even on a node that is not current.
sub ask
{
	my ($c, $i, $sql) = @_;
	my ($failed, $out, $err) = MgQuery::ask($c->node($i), "SET LOCAL mgrepl.dirty_reads = on; $sql", MgCluster::limit_s());

	die "$err\n" if $failed;
	return $out;
}

sub activity
{
	my ($c, $i, $value, $condition) = @_;
	return ask($c, $i, "SELECT $value FROM pg_stat_activity WHERE $condition");
}

sub close_gate
{
	my ($c, $i, $gate) = @_;
	return append_to_file($c->node($i)->data_dir . "/gate-$gate", '');
}

sub open_gates
{
	my ($c, @nodes) = @_;
	return unlink map { glob $c->node($_)->data_dir . '/gate-*' } @nodes;
}

# Drives the long sessions until $count processes of node $i meet the condition.
sub wait_until
{
	my ($c, $i, $count, $condition, @long) = @_;

	return MgCluster::wait_for("$count with $condition on " . $c->node($i)->name, sub {
		MgAsync::poll(0, @long);
		die 'before the gate: ' . $_->statement . ': ' . $_->error . "\n" for grep { $_->error } @long;
		return activity($c, $i, 'count(*)', $condition) >= $count;
	}, 20);
}

# ---- one case ----

my $at_gate = q{wait_event = 'PgSleep'};

# Runs a template for each of the case's tables, one after the other.
sub for_each_table
{
	my ($c, $case, $template) = @_;

	return all {
		my @sql = MgLongWork::fill($case, $case->{tables}[$_], 1, $template->($case, $case->{kinds}[$_]));
		expect_answers($c, 'set-up', MgCluster::limit_s(), start($c, 1, 'set-up', @sql));
	} keys @{ $case->{kinds} };
}

# Creates the tables and starts the long statements.  Returns their sessions when node $held blocks them.
sub block
{
	my ($c, $case, $origin, $held) = @_;

	for_each_table($c, $case, \&MgLongWork::setup) or die "no tables\n";
	$c->settle if $c->size > 1;
	close_gate($c, $_, $case->{gate}) for $origin, $held;
	my @long = map {
		start($c, $origin, "long $_", q{SET mgrepl.confirm_timeout = '10min'},
			MgLongWork::fill($case, $case->{tables}[$_], $origin, MgLongWork::statements($case, $case->{kinds}[$_])))
	} keys @{ $case->{kinds} };
	wait_until($c, $origin, scalar @long, $at_gate, @long);
	return @long if $held == $origin;
	open_gates($c, $origin);

	# Some of several statements may queue for a process, but all must have been submitted.
	my $pids = join ',', map { $_->pid } @long;
	wait_until($c, $held, 1, $at_gate, @long);
	wait_until($c, $origin, scalar @long, "pid IN ($pids) AND (wait_event_type IN ('Extension', 'Lock') OR state = 'idle')", @long);
	return @long;
}

# Returns the set of the case's reads and writes that one server answers.  When another node works, the
# origin has finished the statement, so the reference then is a transaction that is about to commit.
sub answered_by_one_server
{
	my ($case) = @_;
	my %answered;

	$case = { %$case, form => 'transaction', gate => $MgLongWork::final_gate } if $case->{place} eq 'other' && !$case->{commits};
	my @long = block($plain, $case, 1, 1);
	for my $sql (MgLongWork::reads($case), MgLongWork::writes($case))
	{
		my $s = start($plain, 1, 'probe', 'SET lock_timeout = 1', MgLongWork::fill($case, $case->{tables}[0], 1, $sql));

		MgAsync::finish($answer_s, $s);
		$answered{$sql} = ($s->error // '') !~ /^55P03/ && expect_answers($plain, 'reference', 0, $s);
	}
	open_gates($plain, 1);
	expect_answers($plain, 'reference', MgCluster::limit_s(), @long);
	return %answered;
}

# Starts the statements that $choose returns on each node, in both databases.
sub start_everywhere
{
	my ($case, $purpose, $choose) = @_;
	my @started;

	for my $c ($cluster, $cluster->main)
	{
		push @started, map { start($c, $_, $purpose, MgLongWork::fill($case, "$c->{database}_" . ++$names, $_, $choose->())) } $c->all;
	}
	return @started;
}

sub long_applies
{
	return sum0 map { $cluster->status($_, 'long_applies') } $cluster->all;
}

# The definition and the rows of each relation.  The complete comparison is costly, and runs at the end.
my $relations = q{SELECT relname, pg_get_indexdef(c.oid), pg_get_expr(relpartbound, c.oid),
	(SELECT indisvalid FROM pg_index WHERE indexrelid = c.oid),
	ARRAY(SELECT (attname, atttypid::regtype, attnotnull) FROM pg_attribute
		WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum),
	ARRAY(SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = c.oid ORDER BY 1),
	CASE WHEN relkind IN ('r', 'm') THEN hash_of_rows(c.oid) END
	FROM pg_class c WHERE relnamespace = 'public'::regnamespace};

sub run_case
{
	my ($case) = @_;
	my %answered = answered_by_one_server($case);
	my $table    = $case->{tables}[0];

	# The name determines all other choices, so that ONLY repeats them.
	my $choice = unpack '%32C*', $case->{name};
	my ($origin, @others) = map { 1 + ($choice + $_) % 3 } 0 .. 2;
	my $held = $case->{place} eq 'origin' ? $origin : $others[0];
	my $long_applies = long_applies();
	my (@writers, @delayed);

	$case->{nodes} = "origin n$origin, gate on n$held";
	my @long = block($cluster, $case, $origin, $held);
	my %log_offset = map { $_ => -s $cluster->node($_)->logfile } $cluster->all;
	my @writes = MgLongWork::writes($case);
	for my $i ($case->{writer} eq 'origin' ? $origin : @others)
	{
		push @{ $answered{ $writes[$_] } ? \@writers : \@delayed },
		  start($cluster, $i, "writer $_", MgLongWork::fill($case, $table, $i, $writes[$_]))
		  for keys @writes;
	}
	expect_answers($cluster, 'writer', $answer_s, @writers);

	my @reads     = grep { $answered{$_} } MgLongWork::reads($case);
	my @readers   = map { start($cluster, $_, 'reader', MgLongWork::fill($case, $table, $_, @reads)) } $cluster->all;
	my @unrelated = start_everywhere($case, 'unrelated', sub { ('TABLE unrelated', 'UPDATE unrelated SET v = v + 1 WHERE id = NODE') });
	if (expect_answers($cluster, 'bystander', $answer_s, @readers, @unrelated))
	{
		expect_answers($cluster, 'small work', $answer_s,
			start_everywhere($case, 'unrelated', sub { @{ $MgLongWork::small_work[ $choice++ % @MgLongWork::small_work ] } }));
	}

	# The bystanders must not have got their answers by ending the long work.
	wait_until($cluster, $held, 1, $at_gate, @long);
	open_gates($cluster, $held);
	MgAsync::finish(MgCluster::limit_s(), values %sessions);
	expect_answers($cluster, 'long statement', 0, @long);
	expect_answers($cluster, 'delayed writer', 0, @delayed);

	$cluster->settle;
	push @problems, MgCompare::differences(undef, map { $_ => [ split /\n/, ask($cluster, $_, $relations) ] } $cluster->all);
	push @problems, 'long_applies has grown' if long_applies() != $long_applies;

	# Work that is repeated after the gate has opened is too short for that counter.
	push @problems, map { "n$_ did the work at its seqno" }
	  grep { slurp_file($cluster->node($_)->logfile, $log_offset{$_}) =~ /LOG:  passed the gate in commit order/ } $cluster->all;
	return;
}

# Ends what a failed case has left behind, so that the next one can run.
sub recover
{
	open_gates($_, $_->all) for $plain, $cluster;
	my $pids = join ',', 0, map { $_->pid } MgAsync::finish($answer_s, values %sessions);

	%sessions = ();
	for my $c ($plain, $cluster, $cluster->main)
	{
		activity($c, $_, 'pg_terminate_backend(pid)', "pid IN ($pids)") for $c->all;
		$c->try(1, q{SELECT format('ROLLBACK PREPARED %L', gid) FROM pg_prepared_xacts WHERE database = current_database() \gexec});
	}
	$cluster->wait_synced($_) for $cluster->all;
	return;
}

for my $case (@cases)
{
	@problems = ();
	$case->{tables} = [ map { 't' . ++$names } @{ $case->{kinds} } ];
	eval { run_case($case); 1 } or push @problems, $@;
	eval {
		recover() if @problems;
		for_each_table($_, $case, sub { $MgLongWork::cleanup }) for $plain, $cluster;
		1;
	} or push @problems, $@;
	ok(!@problems, $case->{name}) or diag(join "\n", $case->{nodes} // (), @problems);
}

is(long_applies(), 0, 'no node has counted a long apply');

%sessions = ();
$plain->node(1)->stop;
done_testing();
