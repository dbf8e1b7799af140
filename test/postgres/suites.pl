# Runs PostgreSQL's own suites on one node of three and on a standalone server, and compares the output.
#
# The standalone server is the reference, so that a difference is mgrepl's and not the machine's.
# PostgreSQL's expected files count too, because parallel tests can disturb each other.  Only the path
# of the output directory and a few lists with a random order are normalized, and the notice that
# UNLOGGED is ignored is removed.
#
# accepted/SUITE/FILE.diff has the lines that may differ (see MgAccepted), and "causes" explains them.
# Any other difference fails, and so does an accepted one that a full run no longer has.
#
# No server may crash, no node may leave, and all nodes must have the same content at the end.

use strict;
use warnings;

use File::Basename qw(dirname);
use File::Path     qw(make_path);
use MgAccepted;
use MgCluster;
use MgTypes;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $work   = $ENV{MG_WORK};
my @suites = map { $_ eq 'contrib' ? modules() : $_ } split ' ', $ENV{SUITES};
my @only   = split ' ', $ENV{ONLY};
my $here   = dirname(__FILE__);

my $file_limit_s = MgCluster::limit_s(600);

my %program = (regress => $ENV{PG_REGRESS}, isolation => dirname($ENV{PG_REGRESS}) . '/../isolation/pg_isolation_regress');
my %schedule = (regress => 'parallel_schedule', isolation => 'isolation_schedule');

my $conf = q{
log_statement = none
log_min_messages = warning
max_connections = 200
max_prepared_transactions = 10
max_worker_processes = 32
shared_buffers = 128MB
max_wal_size = 1GB
wal_level = logical
allow_in_place_tablespaces = on
};

# A machine at its limits must not look like a dead node: this is about SQL.
my $cluster_conf = $conf . q{
mgrepl.suspect_timeout = 10s
mgrepl.inactive_timeout = 20s
};

# The regression and isolation suites get the configuration of "mgreplctl init".  The differences of
# the modules were recorded in optimistic mode.
my %configuration = (
	transparent => [ conf => $cluster_conf ],
	optimistic  => [ databases => '', conf => $cluster_conf . "mgrepl.local_functions = on\n" ]);

# ---- running ----

# What pg_regress sets for a database that it makes itself.
sub prepare_database
{
	my ($node) = @_;
	$node->safe_psql('postgres', join '', map { "ALTER DATABASE postgres SET $_;\n" }
		  "lc_messages TO 'C'", "lc_monetary TO 'C'", "lc_numeric TO 'C'", "lc_time TO 'C'",
		"bytea_output TO 'hex'", "timezone_abbreviations TO 'Default'");
	return;
}

# Each suite expects a database of its own: some files look through all of the catalogs.
sub clear_database
{
	my ($node) = @_;

	# PostgreSQL cannot drop an index with options after its extension's functions.  OIDs decide the order.
	$node->safe_psql('postgres', q{
SET client_min_messages = error;
SELECT DISTINCT format('DROP INDEX %s', oid::regclass) FROM pg_class JOIN pg_attribute ON attrelid = oid
WHERE relkind = 'i' AND attoptions IS NOT NULL \gexec
DROP SCHEMA public CASCADE;
CREATE SCHEMA public AUTHORIZATION pg_database_owner;
GRANT USAGE ON SCHEMA public TO PUBLIC;
SELECT format('DROP EXTENSION IF EXISTS %I CASCADE', extname) FROM pg_extension WHERE extname NOT IN ('plpgsql', 'mgrepl')
UNION ALL SELECT format('DROP FOREIGN DATA WRAPPER IF EXISTS %I CASCADE', fdwname) FROM pg_foreign_data_wrapper
\gexec
});
	return;
}

# A module names its tests in its makefile, and whether they want a server with settings of their own.
sub makefile
{
	my ($suite) = @_;
	return join '', map { slurp_file($_) =~ s/\\\n/ /gr } glob "$work/source/$suite/*akefile";
}

sub modules
{
	return grep { tests_of($_) && makefile($_) !~ /^NO_INSTALLCHECK/m } map { "contrib/$_" } sort(slurp_dir("$work/source/contrib"));
}

sub tests_of
{
	my ($suite) = @_;
	my @all = $schedule{$suite} ? map { /^test:(.*)/ ? split ' ', $1 : () } split /\n/, slurp_file("$work/source/$suite/$schedule{$suite}")
	  : grep { !/\$/ } map { split ' ' } makefile($suite) =~ /^\s*REGRESS\s*\+?=(.*)/mg;
	my %wanted = map { ($_ => 1) } @only;
	my @wanted = grep { $wanted{$_} && $_ ne 'test_setup' } @all;

	return @all if !@only;
	return $suite eq 'regress' && @wanted ? ('test_setup', @wanted) : @wanted;
}

sub run_suite
{
	my ($suite, $node, $side) = @_;
	my $out = "$work/$side/$suite";
	my $start = time;
	my @tests = tests_of($suite);

	return if !@tests;
	$node->safe_psql('postgres', "CREATE EXTENSION $_") for makefile($suite) =~ /^REGRESS_OPTS.*--load-extension=(\w+)/mg;
	chdir "$work/source/$suite";	# they read data/...
	make_path(map { "$out/$_" } qw(results sql expected));
	system_log($program{$suite} // $program{regress}, '--use-existing', '--host=' . $node->host, '--port=' . $node->port,
		'--user=' . getpwuid($<), '--dbname=postgres', "--dlpath=$work/lib", "--inputdir=$work/source/$suite",
		"--outputdir=$out", '--max-concurrent-tests=20', "--launcher=timeout $file_limit_s",
		@only || !$schedule{$suite} ? @tests : "--schedule=$work/source/$suite/$schedule{$suite}");
	note("$suite on $side: ", time - $start, ' s');
	return;
}

# $run runs one suite.
sub run_suites
{
	my ($node, $run, @selected) = @_;

	prepare_database($node);
	for my $suite (@selected)
	{
		$run->($suite);
		clear_database($node) if $suite ne $selected[-1] || !$schedule{$suite};	# amcheck's tests leave a damaged index
	}
	return;
}

sub run_on_standalone
{
	my (@missing) = grep { !-d "$work/plain/$_" } @_;

	return if !@missing;
	my $plain = PostgreSQL::Test::Cluster->new('plain');
	$plain->init(extra => [ '--encoding=UTF8', '--locale=C' ]);
	$plain->append_conf('postgresql.conf', $conf . "max_wal_senders = 10\n");
	$plain->start;
	run_suites($plain, sub { run_suite($_[0], $plain, 'plain') }, @missing);
	$plain->stop;
	return;
}

# The regression suite lists functions with their OIDs, so it runs without the extension, as an
# application's database does.  The comparison of the nodes needs the extension.
sub run_and_compare_nodes
{
	my ($suite, $cluster) = @_;

	$cluster->sql(1, 'DROP EXTENSION mgrepl') if $suite eq 'regress';
	run_suite($suite, $cluster->node(1), 'cluster');
	$cluster->sql(1, 'CREATE EXTENSION mgrepl') if $suite eq 'regress';
	$cluster->same_content("$suite leaves the same on all nodes");
	MgTypes::same($cluster, 'types have equal OIDs') if $suite eq 'regress' && tests_of($suite);
	return;
}

my $clusters = 0;

sub run_on_cluster
{
	my ($mode, @selected) = @_;

	return if !@selected;
	my $cluster = MgCluster->new(nodes => 3, name => 'c' . ++$clusters . 'n', mode => $mode, @{ $configuration{$mode} });
	run_suites($cluster->node(1), sub { run_and_compare_nodes($_[0], $cluster) }, @selected);

	for my $i ($cluster->all)
	{
		my @crashes = grep { /terminated by signal|TRAP:|PANIC:/ } split /\n/, slurp_file($cluster->node($i)->logfile);
		ok(!@crashes, "node $i has not crashed") or diag(join "\n", @crashes);

		# In a trial, each of these would have refused its statement.
		is($cluster->status($i, 'definitions_differ'), 0, "node $i has the result of every statement")
		  or diag(join "\n", $cluster->definitions_that_differ($i));
	}
	return;
}

# ---- comparing ----

# The tables of one CREATE SCHEMA statement get OIDs in a random order, and DROP SCHEMA lists them by
# OID.  This sorts the lists for such schemas of create_view, event_trigger and foreign_key.  These
# files have other differences too, so the count of identical files does not change.
sub sort_random_lists
{
	my ($text) = @_;
	my $drop   = qr/^(?i:drop schema) (?:temp_view_test|evttrig|fkpart\d+)\b.*\nNOTICE: .*\nDETAIL:  /m;

	return $text =~ s{$drop\K((?:drop cascades to .*\n)+)((?:NOTICE:  NORMAL: .*\n)*)}
		{join '', map { sort split /^/ } "$1", "$2"}ger;
}

sub result_of
{
	my ($suite, $test, $side) = @_;
	my $file = "$work/$side/$suite/results/$test.out";
	my $text = -e $file ? slurp_file($file) : "no result on $side\n";

	$text =~ s/^NOTICE:  ignoring UNLOGGED\nDETAIL: .*\n//mg;
	$text =~ s/^(?:\w+: )?NOTICE:  .* ran on this node only\nDETAIL: .*\nHINT: .*\n//mg;
	$text =~ s/^(?:\w+: )?NOTICE:  .* ran on this node only\n(?:DETAIL: .*\nHINT: .*\n)?//mg;
	return $text =~ s/\Q$work\E\/$side\//WORK\//gr;
}

# An expected file that ends with \quit is for a server that skips the test, so it does not count.
sub valid_results
{
	my ($suite, $test) = @_;
	my $name     = "$work/source/$suite/expected/$test";
	my @expected = map { slurp_file($_) } grep { -e } glob "$name.out ${name}_[0-9].out";

	return (result_of($suite, $test, 'plain'), grep { !/^\\quit\n\z/m } @expected);
}

sub first_lines
{
	my (@hunks) = @_;
	my @lines = split /^/, MgAccepted::text(@hunks);

	return join '', splice @lines, 0, 40;
}

# Returns the causes of a file's differences.  Saves the differences in the work directory, from
# where they can be copied once each has its cause.
sub judge_file
{
	my ($suite, $test) = @_;
	my $diff   = "accepted/$suite/$test.diff";
	my $result = sort_random_lists(result_of($suite, $test, 'cluster'));
	my @valid  = map { sort_random_lists($_) } valid_results($suite, $test);
	my $hunks  = MgAccepted::compare($result, \@valid, MgAccepted::read_file("$here/$diff"));
	my %causes = map { ($_->{cause} || 'NOT ACCEPTED' => 1) } @{ $hunks->{found} };

	if (%causes)
	{
		make_path("$work/accepted/$suite");
		append_to_file("$work/$diff", MgAccepted::text(@{ $hunks->{found} }));
	}

	# Two runs that fail in the same way prove nothing.
	fail("$suite/$test runs") if $result eq '' || $result =~ /^psql: error: /;
	ok(!@{ $hunks->{new} }, "$suite/$test has no new difference")
	  or diag("All its differences are in $work/$diff.  These are new:\n", first_lines(@{ $hunks->{new} }));
	if (!@only && @{ $hunks->{obsolete} })
	{
		fail("$suite/$test still has its accepted differences");
		diag("Remove these from test/postgres/$diff:\n", first_lines(@{ $hunks->{obsolete} }));
	}
	return keys %causes;
}

sub judge_suite
{
	my ($suite) = @_;
	my @tests = tests_of($suite);
	my $same  = 0;
	my %files;

	for my $test (@tests)
	{
		my @causes = judge_file($suite, $test);
		push @{ $files{$_} }, $test for @causes;
		$same++ if !@causes;
	}
	diag("$suite: $same of " . @tests . " files are identical to one server");
	diag("  $_: @{ $files{$_} }") for sort keys %files;
	return if @only;

	my %scheduled = map { ("$here/accepted/$suite/$_.diff" => 1) } @tests;
	is(join(' ', grep { !$scheduled{$_} } glob "$here/accepted/$suite/*.diff"), '', "each accepted diff of $suite belongs to a test");
	return;
}

sub judge_causes
{
	my %explained = map { ($_ => 1) } slurp_file("$here/causes") =~ /^([a-z][-a-z]*) +\S/mg;
	my %used      = map { ($_->{cause} => 1) } map { MgAccepted::read_file($_) } glob "$here/accepted/{*,*/*}/*.diff";

	return is_deeply(\%used, \%explained, 'test/postgres/causes has exactly the causes of the accepted differences');
}

# ---- the two sides, one after the other ----

judge_causes();
run_on_standalone(@suites);
run_on_cluster('transparent', grep { $schedule{$_} } @suites);
run_on_cluster('optimistic', grep { !$schedule{$_} } @suites);
judge_suite($_) for @suites;

MgLogs::expect(MgLogs::of_postgresql_tests());
done_testing();
