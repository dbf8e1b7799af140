# MgXids - brings a running node close to the wraparound of its XIDs or multixact IDs.
#
# leave() and exhaust() move the counter, so something must hold back VACUUM, or autovacuum undoes
# their effect.  Do not restart a node on which that is a prepared transaction: PostgreSQL would
# fill 8 GB of pg_subtrans.  The functions that lower a limit last until the next VACUUM or restart.

package MgXids;

use strict;
use warnings;

use Cwd qw(abs_path);
use MgCluster;
use MgLogs;
use PostgreSQL::Test::Utils;

my $source = <<'C';
#include "postgres.h"
#include "access/multixact.h"
#include "access/transam.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lwlock.h"

#if PG_VERSION_NUM < 170000
#define TransamVariables ShmemVariableCache
#endif

/* The server creates a page of the commit log only when it assigns that page's first XID. */
#define XIDS_PER_PAGE (BLCKSZ * 4)

#if PG_VERSION_NUM >= 190000
#define SetMultiXactIdLimit(oldest, database, is_startup) SetMultiXactIdLimit(oldest, database)
#endif

PG_MODULE_MAGIC;

PG_FUNCTION_INFO_V1(leave_xids);
Datum
leave_xids(PG_FUNCTION_ARGS)
{
	uint64		next;
	uint64		target;

	LWLockAcquire(XidGenLock, LW_EXCLUSIVE);
	next = U64FromFullTransactionId(TransamVariables->nextXid);
	target = next + (uint32) (TransamVariables->xidStopLimit - (uint32) next) - PG_GETARG_INT32(0);
	target -= target % XIDS_PER_PAGE;
	TransamVariables->nextXid = FullTransactionIdFromU64(Max(next, target));
	LWLockRelease(XidGenLock);
	PG_RETURN_VOID();
}

PG_FUNCTION_INFO_V1(lower_xid_limit);
Datum
lower_xid_limit(PG_FUNCTION_ARGS)
{
	LWLockAcquire(XidGenLock, LW_EXCLUSIVE);
	TransamVariables->xidStopLimit = TransamVariables->xidVacLimit =
		XidFromFullTransactionId(TransamVariables->nextXid) + PG_GETARG_INT32(0);
	LWLockRelease(XidGenLock);
	PG_RETURN_VOID();
}

PG_FUNCTION_INFO_V1(lower_multixact_limit);
Datum
lower_multixact_limit(PG_FUNCTION_ARGS)
{
	const uint32 age = PG_INT32_MAX - 3000000 - PG_GETARG_INT32(0);

	/* Do not start autovacuum, which would restore the limit. */
	IsUnderPostmaster = false;
	SetMultiXactIdLimit(ReadNextMultiXactId() - age, MyDatabaseId, false);
	IsUnderPostmaster = true;
	PG_RETURN_VOID();
}
C

my $library;

sub _compile
{
	my ($c) = @_;
	my $dir = abs_path(PostgreSQL::Test::Utils::tempdir());

	MgLogs::expect(qr/must be vacuumed (?:within|before)/, qr/is far in the past/,
		qr/bypassing nonessential maintenance/);
	append_to_file("$dir/xids.c", $source);
	system_or_bail(qw(cc -D_GNU_SOURCE -shared -fPIC), '-o', "$dir/xids.so", "$dir/xids.c",
		map { '-I' . $c->node(1)->config_data($_) } qw(--includedir-server --includedir));
	return "$dir/xids.so";
}

# The function exists only on that node, and only in a transaction that is rolled back.  The reload
# wakes the notifier, which would otherwise check only after ten seconds.
sub _call
{
	my ($c, $i, $function, $left) = @_;

	$library //= _compile($c);
	return $c->sql($i, <<"SQL");
SET client_min_messages = error;
SET mgrepl.replicate = off;
BEGIN;
CREATE FUNCTION pg_temp.$function(int) RETURNS void LANGUAGE c AS '$library';
SELECT pg_temp.$function($left);
ROLLBACK;
SELECT pg_reload_conf();
SQL
}

# Advances the counter until at least $left XIDs remain before PostgreSQL's limit.  It also takes
# one, because snapshots and VACUUM go by the last transaction that has ended.
sub leave
{
	my ($c, $i, $left) = @_;

	_call($c, $i, 'leave_xids', $left);
	return $c->sql($i, 'SET client_min_messages = error; SELECT pg_current_xact_id()');
}

# Takes all XIDs, after autovacuum has frozen everything before the holder's XID.
sub exhaust
{
	my ($c, $i) = @_;

	leave($c, $i, 1_000_000);
	$c->wait_sql($i, q{SELECT max(age(datfrozenxid)) <= (SELECT max(age(x)) FROM (
		SELECT transaction FROM pg_prepared_xacts UNION ALL
		SELECT catalog_xmin FROM pg_replication_slots) AS holders (x)) FROM pg_database});
	leave($c, $i, 100);
	my $result = $c->try($i, q{SET client_min_messages = error; SET log_min_messages = error;
		DO $$ BEGIN LOOP PERFORM pg_current_xact_id(); ROLLBACK; END LOOP; END $$});
	return $result->{message};
}

sub lower_xid_limit
{
	my ($c, $i, $left) = @_;
	return _call($c, $i, 'lower_xid_limit', $left);
}

sub lower_multixact_limit
{
	my ($c, $i, $left) = @_;
	return _call($c, $i, 'lower_multixact_limit', $left);
}

# Waits until autovacuum has frozen all databases of a node, and its conditions have cleared.
sub wait_frozen
{
	my ($c, $i) = @_;

	$c->wait_sql($i, 'SELECT max(age(datfrozenxid)) < 200000000 FROM pg_database');
	return $c->wait_sql($i,
		q{SELECT count(*) FROM mgrepl.conditions WHERE is_self AND condition LIKE 'xid%'}, 0);
}

# Waits until node $i lists a condition of node $of, and returns its detail and its remedy.
sub wait_condition
{
	my ($c, $i, $of, $condition) = @_;
	my $name = $c->sql($of, 'SHOW mgrepl.node_name');

	return MgCluster::wait_for("node $i to list $condition of $name", sub {
		return $c->sql($i, qq{SELECT detail, remedy FROM mgrepl.conditions
			WHERE node = '$name' AND condition = '$condition'});
	});
}

1;
