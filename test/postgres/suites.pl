# PostgreSQL's own regression and isolation suites, run on one node of three: is a
# cluster what its own tests expect of one server?
#
# The measure is a plain server that runs the same files: a difference is then mgrepl's,
# and not the machine's.  Where tests disturb each other by chance, PostgreSQL's expected
# results count as well.  Each file that differs has a
# line in "differences" that says why.  A file that differs without one fails, and so
# does a line whose file is the same by now: the list can only grow shorter.
#
# Whatever the files say, no server may crash, no node may leave, and at the end all
# nodes hold the same.

use strict;
use warnings;

use File::Basename qw(dirname);
use MgCluster;
use MgTypes;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $work   = $ENV{MG_WORK};
my @suites = map { $_ eq 'contrib' ? modules() : $_ } split ' ', $ENV{SUITES};
my @only   = split ' ', $ENV{ONLY};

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

# Some files make functions of temporary tables' rows, and go on with them (decision 0024).
$cluster_conf .= "mgrepl.local_functions = on\n";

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
	system 'mkdir', '-p', map { "$out/$_" } qw(results sql expected);
	system_log($program{$suite} // $program{regress}, '--use-existing', '--host=' . $node->host, '--port=' . $node->port,
		'--user=' . getpwuid($<), '--dbname=postgres', "--dlpath=$work/lib", "--inputdir=$work/source/$suite",
		"--outputdir=$out", '--max-concurrent-tests=20',
		@only || !$schedule{$suite} ? @tests : "--schedule=$work/source/$suite/$schedule{$suite}");
	note("$suite on $side: ", time - $start, ' s');
	return;
}

sub run_suites
{
	my ($node, $side, $after_each) = @_;

	prepare_database($node);
	for my $suite (@suites)
	{
		run_suite($suite, $node, $side);
		$after_each->($suite) if $after_each;
		clear_database($node) if $suite ne $suites[-1] || !$schedule{$suite};	# amcheck's tests leave a damaged index
	}
	return;
}

# ---- comparing ----

# PostgreSQL lists dependent objects by OID, and a cluster gives types higher ones (decision 0046).
sub sort_dependents
{
	my ($text) = @_;
	my $line = qr/(?:drop cascades to |owner of |privileges for |(?![A-Z]+: ).* depends on ).*\n/;

	return $text =~ s{^(?|DETAIL:  \K($line+)|((?:NOTICE:  DROP: .*\n)+))}{
		my $list = $1;
		$list =~ /\btype / ? join '', sort split /^/, $list : $list
	}mger;
}

# Tables have such OIDs too.  This removes only what shows their order among other objects: lists of
# dependents, three queries, and two errors that name the first of several dependencies.
sub without_table_order
{
	my ($text) = @_;
	my $dependent = qr/(?:drop cascades to |(?![A-Z]+: ).* depends on ).*\n/;
	my $query = join '|', map { quotemeta } 'order by attrelid::regclass, attnum;',
	  'ORDER BY addr1.classid, addr1.objid, addr1.objsubid;', q{schema_name <> 'pg_toast';};

	$text =~ s/(on table dropfk depends on table droppk2)_d$/$1/mg;
	$text =~ s/(extension earthdistance depends on) type cube$/$1 extension cube/mg;
	$text =~ s/$_/join '', sort split m{^}, $1/ge
	  for qr/^DETAIL:  \K($dependent+)/m, qr/^((?:NOTICE:  NORMAL: .*\n)+)/m,
	  qr/(?:$query)\n.*\n[-+]+\n\K((?: .*\n)+)/;
	return $text;
}

sub result_of
{
	my ($suite, $test, $side) = @_;
	my $file = "$work/$side/$suite/results/$test.out";
	my $text = -e $file ? slurp_file($file) : "no result\n";

	# This warning is intended.  An entry in "differences" would leave the rest of its file unchecked.
	$text =~ s/^WARNING:  changes to unlogged table "\w+" are not replicated\nDETAIL:  .*\nHINT:  .*\n//mg;
	return sort_dependents($text =~ s/\Q$work\E\/$side\//WORK\//gr);
}

sub is_expected
{
	my ($suite, $test, $result) = @_;
	return grep { sort_dependents(slurp_file($_)) eq $result } glob "$work/source/$suite/expected/$test.out $work/source/$suite/expected/${test}_[0-9].out";
}

# Errors that one server does not raise, each with its detail: what mgrepl refuses, and what follows from it.
sub new_errors
{
	my ($plain, $cluster) = @_;
	my (%known, @new);
	$known{$1}++ while $plain =~ /^((?:ERROR|FATAL):  .*(?:\nDETAIL:  .*)?)/mg;
	while ($cluster =~ /^((?:ERROR|FATAL):  .*(?:\nDETAIL:  .*)?)/mg)
	{
		push @new, $1 =~ s/\n/ | /r unless $known{$1} && $known{$1}--;
	}
	return @new;
}

sub explained
{
	my %why;
	for (split /\n/, slurp_file(dirname(__FILE__) . '/differences'))
	{
		next if /^#/ || !/\S/;
		my ($file, $reason) = /^(\S+)\s+(\S.*)/ or die "differences: no reason in \"$_\"";
		$why{$file} = $reason;
	}
	return %why;
}

sub judge_suite
{
	my ($suite, $why) = @_;
	my @tests = tests_of($suite);
	my $same  = 0;
	my %errors;

	for my $test (@tests)
	{
		my ($plain, $cluster) = map { result_of($suite, $test, $_) } qw(plain cluster);
		my $reason = $why->{"$suite/$test"};

		$plain = $cluster if is_expected($suite, $test, $cluster);
		$same += $plain eq $cluster;
		$errors{$_}{$test}++ for new_errors($plain, $cluster);
		if ($plain ne $cluster && !defined $reason
			&& without_table_order($plain) eq without_table_order($cluster))
		{
			pass("$suite/$test is as on one server, but for the order of OIDs");
		}
		elsif ($plain ne $cluster)
		{
			ok(defined $reason, "$suite/$test is as on one server" . (defined $reason ? ", but: $reason" : ''))
			  or diag(`diff -U3 $work/plain/$suite/results/$test.out $work/cluster/$suite/results/$test.out | head -n 40`);
		}
		else
		{
			ok(!defined $reason, "$suite/$test is as on one server")
			  or diag("Remove its line from test/postgres/differences.");
		}
	}
	diag("$suite: $same of " . @tests . " files are identical to one server");
	diag('errors that one server does not raise:') if %errors;
	for my $error (sort { keys %{ $errors{$b} } <=> keys %{ $errors{$a} } || $a cmp $b } keys %errors)
	{
		my $files = $errors{$error};
		my $n = 0;
		$n += $_ for values %$files;
		diag(sprintf '%5d  %s  [%s]', $n, substr($error, 0, 200), join ' ', sort keys %$files);
	}
	return;
}

# ---- the two sides, one after the other ----

if (!-d "$work/plain")
{
	my $plain = PostgreSQL::Test::Cluster->new('plain');
	$plain->init(extra => [ '--encoding=UTF8', '--locale=C' ]);
	$plain->append_conf('postgresql.conf', $conf . "max_wal_senders = 10\n");
	$plain->start;
	run_suites($plain, 'plain');
	$plain->stop;
}

# The list of differences is that of this configuration.
my $cluster = MgCluster->new(nodes => 3, mode => 'optimistic', databases => '', conf => $cluster_conf);
run_suites($cluster->node(1), 'cluster', sub {
	my ($suite) = @_;
	$cluster->same_content("$suite leaves the same on all nodes");
	MgTypes::same($cluster, 'types have equal OIDs') if $suite eq 'regress' && tests_of($suite);
});

my %why = explained();
judge_suite($_, \%why) for @suites;
if (!@only)
{
	my %there = map { my $suite = $_; map { ("$suite/$_" => 1) } tests_of($suite) } @suites;
	my @unknown = grep { !$there{$_} && dirname($_) =~ /^(?:@{[join '|', @suites]})$/ } sort keys %why;
	is("@unknown", '', 'every line of test/postgres/differences is about a file that there is');
}

for my $i ($cluster->all)
{
	my @crashes = grep { /terminated by signal|TRAP:|PANIC:/ } split /\n/, slurp_file($cluster->node($i)->logfile);
	ok(!@crashes, "node $i has not crashed") or diag(join "\n", @crashes);

	# In a trial, each of these would have refused its statement.
	is($cluster->status($i, 'definitions_differ'), 0, "node $i has the result of every statement")
	  or diag(join "\n", $cluster->definitions_that_differ($i));
}

MgLogs::expect(MgLogs::of_postgresql_tests());
done_testing();
