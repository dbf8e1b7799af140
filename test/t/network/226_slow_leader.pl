# A leader whose provider hardly runs transfers its role, and no commit fails.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

my $c = MgCluster->new(nodes => 3, calm => 1, setup => 'CREATE TABLE t (v int)');
my $slow = $c->leader(1);
my $writer = $slow % 3 + 1;
my $script = $c->node($writer)->basedir . '/insert.sql';
PostgreSQL::Test::Utils::append_to_file($script, "INSERT INTO t VALUES (1);\n");
my $load = $c->pgbench_start($writer, '-f', $script, '-R', 20, '-T', 3600);
my $name = $c->node($slow)->name;
my $replaced = "(SELECT value NOT IN ('', '$name') FROM mgrepl.status WHERE name = 'leader')";
my $delayed = q{EXISTS (SELECT FROM pg_stat_activity
	WHERE query LIKE 'INSERT%' AND state = 'active' AND now() - query_start > '400 ms')};

# The queries below must not wait for the stopped leader, which would prolong each pause.
local $ENV{PGOPTIONS} = '-c mgrepl.dirty_reads=on';

# The provider is stopped again and again, each time until it has delayed a commit noticeably.
MgCluster::wait_for(
	'another node to lead',
	sub {
		$c->pause($slow, 1);
		$c->wait_sql($writer, "SELECT $replaced OR $delayed");
		$c->resume($slow);
		return $c->sql($writer, "SELECT $replaced") eq 't';
	});

my $result = MgCluster::pgbench_stop($load);
is($result->{aborted} + $result->{failed}, 0, 'no commit failed');
like(
	slurp_file($c->node($slow)->logfile),
	qr/answers much more slowly than the other members .* transferring leadership/,
	'the old leader logs the cause');
$c->settle;
is($c->sql($slow, 'SELECT count(*) FROM t'), $result->{done}, 'it has every commit');
is($c->status($writer, 'cluster_size'), 3, 'and remains a member');

done_testing();
