# Runs generated workloads against one server and against the cluster.  The cluster must return no
# SQLSTATE that the server does not, and have the same totals and logical stream.  SEEDS and FIRST
# choose the workloads; a seed fixes the statements, but not their timing.

use strict;
use warnings;

use MgClients;
use MgCluster;
use MgStream;
use MgWorkload;
use Test::More;

my ($first, $seeds) = ($ENV{FIRST} || 1, $ENV{SEEDS} || 10);

# The short timeout lets many ordinary waits reach the deadlock detector.
my $conf = "max_prepared_transactions = 20\ndeadlock_timeout = 200ms\nclient_min_messages = error\n";
my $plain = MgCluster->lone_server(without_library => 1, conf => "wal_level = logical\n$conf");
my $cluster = MgCluster->new(mode => 'transparent', calm => 1, conf => $MgStream::conf . $conf);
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

# Returns the totals, and the errors by kind of transaction and SQLSTATE.
sub run_workload
{
	my ($c, $workload) = @_;

	$c->sql(1, "BEGIN; CREATE SCHEMA AUTHORIZATION app; SET ROLE app; $MgWorkload::schema $workload->{setup} COMMIT");
	my @errors = MgClients::run(MgCluster::limit_s(30), sub { "$workload->{title}\n" . waits($c) },
		map { +{ %$_, conninfo => $c->node($c->size > 1 ? $_->{node} : 1)->connstr('postgres') . ' user=app' } }
		  @{ $workload->{clients} });
	my $totals = $c->sql($c->size, "SET ROLE app; $MgWorkload::totals");
	return ($totals, { map { ("$_->{kind} $_->{sqlstate}" => $_->{text}) } reverse @errors });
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

for my $seed ($first .. $first + $seeds - 1)
{
	my $workload = MgWorkload::generate($seed);

	$_->sql(1, 'DROP SCHEMA IF EXISTS app CASCADE') for $plain, $cluster;
	my ($expected, $allowed) = run_workload($plain, $workload);
	my ($totals, $errors) = run_workload($cluster, $workload);
	my @reference = MgStream::transactions($plain, 1);
	my @streams = map { [ MgStream::transactions($cluster, $_) ] } $cluster->all;

	is(join('', map { $allowed->{$_} } grep { $_ ne 'sign_up 23505' } sort keys %$allowed),
		'', "$workload->{title}: valid on one server");
	is(join('', map { "$_: $errors->{$_}" } grep { !$allowed->{$_} } sort keys %$errors),
		'', "$workload->{title}: no other error on the cluster")
	  or next;
	is($totals, $expected, "seed $seed: the same totals");
	is_deeply(shapes(@{ $streams[0] }), shapes(@reference), "seed $seed: the transactions of one server");
	is_deeply(\@streams, [ ($streams[0]) x 3 ], "seed $seed: the same changes on all nodes");
}

$plain->node(1)->stop;
done_testing();
