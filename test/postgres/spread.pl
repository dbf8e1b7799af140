# PostgreSQL's isolation specs in transparent mode, with their sessions on different nodes.
#
# Each spec runs on a standalone server and then on three nodes; spread.c distributes the sessions.
# The cluster's output must equal the standalone server's, or one of PostgreSQL's expected files.
# "spread-differences" lists the specs that are excluded and those that are known to differ.  An
# unlisted difference fails, and so does an obsolete entry.  A full run also fails if fewer than
# 90 % of the specs are identical.
#
# A spec that hangs is ended.  If it leaves the cluster unusable, the next spec gets a new cluster.

use strict;
use warnings;

use File::Basename qw(dirname);
use File::Path     qw(make_path);
use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time);

my $target_percent = 90;
my $step_limit_s   = MgCluster::limit_s(5);
my $spec_limit_s   = MgCluster::limit_s(100);

my $work   = $ENV{MG_WORK};
my $source = "$work/source/isolation";
my $tester = dirname($ENV{PG_REGRESS}) . '/../isolation/isolationtester';
my @only   = split ' ', $ENV{ONLY};
my @order  = split ' ', $ENV{NODES} || '1 2 3';

# The expected files assume the date style and the time zone that pg_regress sets.
my $conf = q{
log_statement = none
max_connections = 100
max_prepared_transactions = 10
max_worker_processes = 32
datestyle = 'Postgres, MDY'
timezone = 'America/Los_Angeles'
};
my $cluster_conf = $conf . ($ENV{MG_CONF} // '') . "\n";

# ---- running ----

# The query for spread.c.  Any process but autovacuum counts as a blocker, because an applier can
# hold a lock on behalf of another node's session.
sub wait_query
{
	my ($node) = @_;
	my $has = sub { $node->safe_psql('postgres', "SELECT to_regproc('$_[0]') IS NOT NULL") eq 't' };
	my @locks = q{pg_isolation_test_session_is_blocked($1, ARRAY(
		SELECT pid FROM pg_stat_get_activity(NULL) WHERE backend_type <> 'autovacuum worker'))};

	push @locks, q{EXISTS (SELECT FROM mgrepl.locks WHERE pid = $1 AND NOT granted)}
	  if $has->('mgrepl.lock_list');
	push @locks, q{EXISTS (SELECT FROM mgrepl.activity WHERE pid = $1 AND stage = 'before writing')}
	  if $has->('mgrepl.activity_list');
	return 'SELECT CASE WHEN ' . join(' OR ', @locks) . q{ THEN 'lock'
		WHEN (SELECT wait_event_type FROM pg_stat_get_activity($1)) = 'Extension' THEN 'other'
		ELSE 'none' END};
}

sub result_file { my ($side, $spec) = @_; return "$work/$side/spread/$spec.out"; }
sub waits_file  { my ($spec)        = @_; return "$work/plain/spread/$spec.waits"; }

# Returns the tester's output.  The observers must not wait for the cluster themselves.
sub run_spec
{
	my ($spec, $side, $query, @nodes) = @_;
	my $server = 'dbname=postgres host=' . $nodes[0]->host;
	my $file   = result_file($side, $spec);

	make_path(dirname($file));
	append_to_file(waits_file($spec), '');
	local $ENV{ $side eq 'plain' ? 'SPREAD_RECORD' : 'SPREAD_EXPECT' } = waits_file($spec);
	local $ENV{SPREAD_PORTS}    = join ' ', map { $_->port } @nodes;
	local $ENV{SPREAD_QUERY}    = $query;
	local $ENV{SPREAD_OBSERVER} = "$server options='-c mgrepl.mode=optimistic -c mgrepl.sync_wait=off'";
	local $ENV{PGAPPNAME}       = "isolation/$spec";
	local $ENV{PGISOLATIONTIMEOUT} = int $step_limit_s;
	IPC::Run::run([ 'timeout', '-k', 5, $spec_limit_s, 'env', "LD_PRELOAD=$work/lib/spread.so", $tester, $server ],
		'<', "$source/specs/$spec.spec", '>', $file, '2>&1');
	append_to_file($file, 'the spec did not finish: ' . ($? >> 8 == 124 ? "stopped after $spec_limit_s s" : "status $?") . "\n") if $?;
	return slurp_file($file);
}

sub standalone_results
{
	my (@specs) = @_;
	my @missing = grep { !-e result_file('plain', $_) } @specs;

	if (@missing)
	{
		my $plain = PostgreSQL::Test::Cluster->new('plain');
		$plain->init(extra => [ '--encoding=UTF8', '--locale=C' ]);
		$plain->append_conf('postgresql.conf', $conf);
		$plain->start;
		my $query = wait_query($plain);
		run_spec($_, 'plain', $query, $plain) for @missing;
		$plain->stop;
	}
	return map { ($_ => slurp_file(result_file('plain', $_))) } @specs;
}

my $clusters = 0;

sub new_cluster
{
	return MgCluster->new(nodes => 3, mode => 'transparent', main => 'postgres', calm => 1, conf => $cluster_conf, name => 'c' . ++$clusters . 'n');
}

# Removes what a spec has left if it did not reach its teardown.  Dies if the cluster does not work.
sub clean_up
{
	my ($cluster) = @_;
	my $run = sub {
		my $r = $cluster->try(@_, timeout => 10);
		die "node $_[0]: $r->{err}\n" if !$r->{ok};
	};

	$run->($_, q{SET mgrepl.mode = optimistic;
		SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE application_name LIKE 'isolation/%'})
	  for $cluster->all;
	$cluster->wait_synced($_, 10) for $cluster->all;
	$cluster->settle;
	$run->(1, q{
		SET client_min_messages = error;
		DO $$ DECLARE s text; BEGIN
			FOR s IN SELECT nspname FROM pg_namespace WHERE nspname !~ '^pg_|^information_schema$|^mgrepl$' LOOP
				EXECUTE format('DROP SCHEMA %I CASCADE', s);
			END LOOP;
			FOR s IN SELECT rolname FROM pg_roles WHERE rolname LIKE 'regress%' LOOP
				EXECUTE format('DROP OWNED BY %1$I; DROP ROLE %1$I', s);
			END LOOP;
			CREATE SCHEMA public AUTHORIZATION pg_database_owner;
			GRANT USAGE ON SCHEMA public TO PUBLIC;
		END $$});
	$cluster->settle;
	return;
}

# ---- comparing ----

sub listed
{
	my %list = (excluded => {}, differs => {}, varies => {});

	for my $line (grep { /\S/ && !/^#/ } split /\n/, slurp_file(dirname(__FILE__) . '/spread-differences'))
	{
		my ($kind, $spec, $reason) = $line =~ /^(excluded|differs|varies)\s+(\S+)\s+(\S.*)/
		  or die "spread-differences: invalid line \"$line\"\n";
		$list{$kind}{$spec} = $reason;
	}
	return @list{qw(excluded differs varies)};
}

sub is_expected
{
	my ($spec, $result) = @_;
	return scalar grep { -e && slurp_file($_) eq $result } glob "$source/expected/$spec.out $source/expected/${spec}_[0-9].out";
}

# In one permutation of fk-snapshot, a REPEATABLE READ transaction references a row that its snapshot
# cannot see.  The spec calls it a bug that one server accepts this.  A node that has not applied the
# row yet raises the correct error.  Returns the result with that outcome replaced by the buggy one.
sub with_snapshot_bug
{
	my ($result) = @_;
	my $permutation = "starting permutation: s2ip2 s2brr s1brc s1ifp2 s2sfp s1c s2sfp s2ifn2 s2c s2sfn\n";
	my $correct     = <<~'END';
		step s2c: COMMIT;
		ERROR:  insert or update on table "fk_noparted" violates foreign key constraint "fk_noparted_a_fkey"
		step s2sfn: SELECT * FROM fk_noparted;
		a
		-
		1
		(1 row)
		END
	my $buggy = <<~'END';
		step s2c: COMMIT;
		step s2sfn: SELECT * FROM fk_noparted;
		a
		-
		1
		2
		(2 rows)
		END

	return $result =~ s/^\Q$permutation\E(?:(?!starting permutation:).*\n)*?\K\Q$correct\E/$buggy/mr;
}

# "3 of 14 permutations", and the start of the first one that differs, as a diff.
sub describe_difference
{
	my ($spec, @results) = @_;
	my ($plain, $cluster) = map { [ split /^(?=starting permutation:)/m ] } @results;
	my $differing = grep { $plain->[$_] ne ($cluster->[$_] // '') } 1 .. $#$plain;
	my $diff      = '';

	IPC::Run::run([ 'diff', '-U2', '-F', '^starting permutation', map { result_file($_, $spec) } qw(plain cluster) ], '>', \$diff);
	my @lines = split /^/m, $diff;
	return ("$differing of $#$plain permutations", join '', splice @lines, 0, 24);
}

my ($excluded, $differs, $varies) = listed();
my @scheduled = map { /^test:(.*)/ ? split ' ', $1 : () } split /\n/, slurp_file("$source/isolation_schedule");
my @specs     = @only ? @only : grep { !$excluded->{$_} } @scheduled;
-e "$source/specs/$_.spec" or BAIL_OUT("there is no spec \"$_\"") for @specs;

my %plain   = standalone_results(@specs);
my $cluster = new_cluster();
my $query   = wait_query($cluster->node(1));
my %different;

for my $spec (@specs)
{
	my $start  = time;
	my $result = run_spec($spec, 'cluster', $query, map { $cluster->node($_) } @order);
	my $name   = sprintf 'spread/%s (%.0f s)', $spec, time - $start;
	my $reason = $differs->{$spec} // $varies->{$spec} // $excluded->{$spec};

	$result = with_snapshot_bug($result) if $spec eq 'fk-snapshot' && $result ne $plain{$spec};

	# Two runs that fail in the same way, for example to connect, prove nothing.
	fail("spread/$spec runs to its end on one server") if $plain{$spec} =~ /the spec did not finish: /;
	if ($result eq $plain{$spec} || is_expected($spec, $result))
	{
		ok(!$differs->{$spec}, "$name is as on one server")
		  or diag('Remove its line from test/postgres/spread-differences.');
		next;
	}

	($different{$spec}, my $diff) = describe_difference($spec, $plain{$spec}, $result);
	ok(defined $reason, "$name is as on one server" . (defined $reason ? ", but: $reason" : '')) or diag($diff);
	next if eval { clean_up($cluster); 1 };
	fail("spread/$spec leaves the cluster working");
	diag($@);
	$cluster->node($_)->stop('immediate', fail_ok => 1) for $cluster->all;
	$cluster = new_cluster();
}

my @counted = grep { !$excluded->{$_} } @specs;
my $same    = grep { !$different{$_} } @counted;
my $percent = @counted ? 100 * $same / @counted : 0;

diag(sprintf '%-34s %-24s %s', $_, $different{$_}, $differs->{$_} // $varies->{$_} // $excluded->{$_} // 'NOT LISTED') for sort keys %different;
diag(sprintf 'spread: %d of %d specs (%.1f %%) are identical to one server; %d are excluded',
	$same, scalar @counted, $percent, (@only ? @specs : @scheduled) - @counted);
if (!@only)
{
	my %scheduled = map { ($_ => 1) } @scheduled;
	cmp_ok($percent, '>=', $target_percent, "at least $target_percent % of the specs are as on one server");
	is(join(' ', grep { !$scheduled{$_} } sort keys %$excluded, keys %$differs, keys %$varies),
		'', 'every line of test/postgres/spread-differences names a spec');
}

MgLogs::expect(MgLogs::of_postgresql_tests());
done_testing();
