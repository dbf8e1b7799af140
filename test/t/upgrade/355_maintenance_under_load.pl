# Three nodes behind HAProxy go through a rolling restart and a major upgrade.  The clients renew
# their connections as a pool does, and never retry.
# Alone: it limits the pauses that clients see.

use strict;
use warnings;

use List::Util qw(max);
use MgCluster;
use MgMajor qw(place port start finish ends sql everywhere create_cluster start_haproxy upgrade);
use POSIX ();
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;
use Time::HiRes qw(time);

plan skip_all => 'for make test-major-upgrade' if !$ENV{MG_EARLIER_POSTGRESQL};

my @nodes = qw(a b c);
create_cluster();
sql('a', $_, 'CREATE TABLE total AS SELECT 1 AS id, 0 AS n', 'ALTER TABLE total ADD PRIMARY KEY (id)',
	'CREATE TABLE entry (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, server text)',
	'GRANT ALL ON total, entry TO app') for qw(shop crm);

# The example has one listener that prefers a node, and one that balances.  Both get writes here.
start_haproxy();

# Returns the number of commits, the longest time between two, and the errors.
sub client
{
	my ($database, $listener) = @_;
	my ($commits, $pause, $previous, $errors, $parent) = (0, 0, time, '', getppid);
	while (!-e place('stop') && getppid == $parent)
	{
		my $conn = MgQuery::PQconnectdb("host=127.0.0.1 user=app dbname=$database port=" . port($listener));
		my $renew_at = time + 8;    # longer than mgrepl.drain_grace
		while (time < $renew_at && !-e place('stop'))
		{
			MgCluster::think_time(0.05);
			my ($failed, undef, $message) = MgQuery::_run($conn, 60, 'BEGIN',    ## no critic (ProtectPrivateSubs)
				'UPDATE total SET n = n + 1',
				q{INSERT INTO entry (server) VALUES (inet_server_port() || version())}, 'COMMIT');
			if ($failed)
			{
				$errors .= localtime() . " $message\n";
				last;
			}
			note(localtime() . ': pause of ', time - $previous) if time - $previous > 1;
			($commits, $pause, $previous) = ($commits + 1, max($pause, time - $previous), time);
		}
		MgQuery::PQfinish($conn);
	}
	return "$commits|$pause|$errors";
}

my %clients;
for my $name (map { ("shop $_", "crm $_") } 5000, 5001, '5001 again')
{
	$clients{$name} = fork // BAIL_OUT("fork: $!");
	next if $clients{$name};
	append_to_file(place($name), eval { client(split ' ', $name) } // "0|0|$@");
	POSIX::_exit(0);
}

my $before = sql('a', 'shop', 'SELECT now()');
ends($_, 0, qr/SYNCED/, 'restart') for map { start('mgreplctl', 'restart', '-D', place($_)) } @nodes;
is(everywhere('shop', "SELECT pg_postmaster_start_time() > '$before'"), 't t t', 'all have restarted');
ends($_, 0, qr/node "\w+" runs PostgreSQL/, 'upgrade') for map { start(upgrade($_)) } @nodes;
my $major = MgMajor::major_of($MgMajor::new_bindir);
like(everywhere('shop', 'SHOW server_version_num'), qr/^(?:$major\d+ ?){3}$/, "all run $major");

MgCluster::wait_for('writes on each upgraded node', sub {
	my %seen = map { $_ => 1 } map { split /\n/ }
	  map { sql('a', $_, 'SELECT DISTINCT server FROM entry WHERE strpos(server, version()) > 0') } qw(shop crm);
	return keys %seen == 3;
});
append_to_file(place('stop'), '');
my %total;
for my $name (sort keys %clients)
{
	waitpid $clients{$name}, 0;
	my ($commits, $pause, $errors) = split /\|/, slurp_file(place($name)), 3;
	is($errors, '', "$name: $commits transactions, and none has failed");
	cmp_ok($pause, '<=', 2, sprintf '... the longest pause is %.2f s', $pause);
	$total{ $name =~ s/ .*//r } += $commits;
}
is(everywhere($_, 'SELECT n, (SELECT count(*) FROM entry) FROM total'),
	join(' ', ("$total{$_}|$total{$_}") x 3), "$_: each node has each commit once") for qw(shop crm);
ends(start(qw(mgreplctl check -h 127.0.0.1 -p), port('a')), 0, qr/./, 'the nodes are equal');

done_testing();
