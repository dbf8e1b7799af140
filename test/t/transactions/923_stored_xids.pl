# A query that compares stored transaction IDs with a snapshot is refused, unless
# mgrepl.single_node_xids is on.  Other uses of IDs and snapshots work.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $xmin = 'pg_snapshot_xmin(pg_current_snapshot())';
my $c = MgCluster->new(nodes => 1, calm => 1, setup => qq{
CREATE TABLE outbox (id int PRIMARY KEY, xid xid8 DEFAULT pg_current_xact_id(),
	txid bigint DEFAULT txid_current());
CREATE TABLE tick (id int PRIMARY KEY, seen txid_snapshot DEFAULT txid_current_snapshot());
CREATE VIEW settled AS SELECT * FROM outbox WHERE xid < $xmin;
CREATE FUNCTION horizon() RETURNS xid8 STABLE LANGUAGE sql AS 'SELECT $xmin';
CREATE FUNCTION poll() RETURNS bigint LANGUAGE plpgsql AS 'DECLARE bound xid8 = $xmin;
	BEGIN RETURN (SELECT count(*) FROM outbox WHERE xid < bound); END'});
my $session = $c->session(1);

sub outcome
{
	my ($sql) = @_;
	my $result = $session->run($sql);
	return $result->{ok} ? 'ok' : $result->{err};
}

is(outcome($_), 'ok', "allowed: $_")
  for 'INSERT INTO outbox VALUES (1) RETURNING *', 'INSERT INTO tick VALUES (1)',
  "INSERT INTO outbox (id, xid) SELECT max(id) + 1, $xmin FROM outbox",
  "SELECT xid, $xmin, pg_current_snapshot() FROM outbox WHERE id > 0 ORDER BY xid",
  'SELECT txid_snapshot_xmin(seen) FROM tick WHERE txid_snapshot_xmax(seen) > 0',
  q{SELECT FROM outbox WHERE xid > '3' OR xid = pg_current_xact_id()},
  "SELECT FROM (SELECT id, $xmin AS bound FROM outbox) o JOIN tick t ON t.id = o.id",
  "SELECT FROM outbox WHERE xmin::text::xid8 < $xmin",
  "SELECT FROM pg_stat_activity WHERE backend_xmin::text::xid8 < $xmin",
  "CREATE TEMP TABLE own AS TABLE outbox; SELECT FROM own WHERE xid < $xmin";

my @comparisons = (
	"SELECT FROM outbox WHERE xid < $xmin",
	"SELECT FROM outbox WHERE (SELECT $xmin) > xid",
	"SELECT FROM outbox WHERE xid::text::bigint < ${xmin}::text::bigint",
	"SELECT FROM outbox WHERE (xid, id) < ($xmin, 0)",
	"SELECT FROM outbox, $xmin AS bound WHERE xid < bound",
	"SELECT FROM outbox GROUP BY xid HAVING xid < $xmin",
	"WITH b AS (SELECT $xmin AS bound) SELECT FROM (outbox CROSS JOIN b) j WHERE xid < bound",
	"SELECT FROM (SELECT '1'::xid8 UNION SELECT xid FROM outbox) u (xid) WHERE xid < $xmin",
	"WITH RECURSIVE r AS (SELECT xid FROM outbox UNION TABLE r) SELECT FROM r WHERE xid < $xmin",
	'SELECT FROM outbox WHERE xid NOT IN (SELECT pg_snapshot_xip(pg_current_snapshot()))',
	'SELECT FROM outbox WHERE pg_visible_in_snapshot(xid, pg_current_snapshot())',
	'SELECT FROM outbox WHERE txid < txid_snapshot_xmin(txid_current_snapshot())',
	'SELECT FROM outbox, tick WHERE txid_visible_in_snapshot(txid, seen)',
	'SELECT FROM outbox WHERE xid < horizon()', 'SELECT poll()', 'TABLE settled',
	"DELETE FROM outbox WHERE xid < $xmin");
like(outcome($_), qr/0A000.*stored transaction IDs.*single_node_xids/s, "refused: $_")
  for @comparisons;
is(outcome(join ';', 'SET mgrepl.single_node_xids = on', @comparisons), 'ok',
	'mgrepl.single_node_xids allows them');

$session->quit;
done_testing();
