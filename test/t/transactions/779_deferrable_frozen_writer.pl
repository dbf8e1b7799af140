# A writer that stalls in COMMIT while its node is evicted and returns must not break a snapshot that
# was declared safe meanwhile.  Test 751 explains the schedule.  This needs a PostgreSQL that was
# configured with --enable-cassert (src/pg/node/debug_point.h).

use strict;
use warnings;

use MgCluster;
use Test::More;

if (`pg_config --configure` !~ /--enable-cassert/)
{
	plan skip_all => 'PostgreSQL was configured without --enable-cassert';
}

local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# the writer holds no lock that an eviction would end

my $c = MgCluster->new(nodes => 3, fixed_leader => 1, setup => <<'SQL');
CREATE TABLE account (id int PRIMARY KEY, v int);
INSERT INTO account VALUES (1, 0), (2, 0);
CREATE FUNCTION stop(point text) RETURNS void LANGUAGE c STRICT AS 'mgrepl', 'mgrepl_debug_stop';
CREATE FUNCTION go(point text) RETURNS void LANGUAGE c STRICT AS 'mgrepl', 'mgrepl_debug_go';
CREATE FUNCTION who(point text) RETURNS int LANGUAGE c STRICT AS 'mgrepl', 'mgrepl_debug_who';
SQL

my $begin = 'BEGIN ISOLATION LEVEL SERIALIZABLE';
my $balances = q{SELECT string_agg(v::text, ' ' ORDER BY id) FROM account};
my ($writer, $report, $holder) = map { $c->session($_) } 3, 2, 1;

$holder->run("$begin READ ONLY; $balances");	# otherwise the writer would fail as too old
$writer->run("$begin; $balances");
$c->sql(3, "$begin; UPDATE account SET v = 20 WHERE id = 2; COMMIT");
$writer->run('UPDATE account SET v = -11 WHERE id = 1');
$c->settle;
$c->sql(3, q{SELECT stop('submit')});
$writer->start('COMMIT');
MgCluster::wait_for('the writer to stall', sub { $c->sql(3, q{SELECT who('submit')}) });

$c->pause(3, 1);
$c->wait_size(2, 1, 2);
my $result = $report->run("$begin READ ONLY DEFERRABLE; $balances; COMMIT");
is("$result->{out}$result->{err}", '0 20', 'a report shows the deposit while the node is evicted');
$c->resume(3);
$c->wait_size(3);
$c->wait_synced(3);

$c->sql(3, q{SELECT go('submit')});
like($writer->finish->{err}, qr/not sent to the cluster: this node left the primary component/,
	'the writer is refused');
$c->settle;
is($c->sql(1, $balances), '0 20', 'and has changed nothing');

$_->quit for $writer, $report, $holder;
done_testing();
