/*
 * pg/followers/sequence_sync.c - see sequence_sync.h.
 *
 * Each value is set with setval(), which orders it in the cluster and ends the blocks that nodes
 * have allocated.  Only then is the sequence marked ready, so a failure repeats the copy.
 *
 * Rejected: to let PostgreSQL write the value, and replicate it at commit.  That write is not
 * transactional.  In between, or after an error, this node would allocate values from a position
 * that the other nodes do not have.
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/pg_sequence.h"
#include "catalog/pg_subscription_rel.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "replication/walreceiver.h"
#include "replication/worker_internal.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/followers/publisher.h"
#include "pg/followers/sequence_sync.h"
#include "pg/patch/apply_worker.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

typedef struct Position
{
	int64		value;
	bool		is_called;
	XLogRecPtr	lsn;
} Position;

static WalReceiverFunctionsType *libpq;

/* Returns a query for the publisher, which finds the sequence only if it has this definition. */
static char *
position_query(Relation sequence)
{
	HeapTuple	tuple = SearchSysCacheCopy1(SEQRELID, ObjectIdGetDatum(RelationGetRelid(sequence)));
	const FormData_pg_sequence *form;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for sequence %u", RelationGetRelid(sequence));
	form = (Form_pg_sequence) GETSTRUCT(tuple);
	return psprintf("SELECT last_value || ' ' || is_called::int || ' ' ||"
					" (page_lsn - '0/0'::pg_lsn)"
					" FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid"
					" JOIN pg_namespace n ON n.oid = relnamespace, pg_get_sequence_data(seqrelid)"
					" WHERE nspname = %s AND relname = %s"
					" AND (seqtypid, seqstart, seqincrement, seqmin, seqmax, seqcycle) = (%u, "
					INT64_FORMAT ", " INT64_FORMAT ", " INT64_FORMAT ", " INT64_FORMAT ", %s)",
					quote_literal_cstr(get_namespace_name(RelationGetNamespace(sequence))),
					quote_literal_cstr(RelationGetRelationName(sequence)),
					form->seqtypid, form->seqstart, form->seqincrement, form->seqmin, form->seqmax,
					form->seqcycle ? "true" : "false");
}

static Position
parse_position(char *text)
{
	Position	position;

	position.value = strtoi64(text, &text, 10);
	position.is_called = strtol(text, &text, 10) != 0;
	position.lsn = strtou64(text, NULL, 10);
	return position;
}

/* As in PostgreSQL, the sequence's owner sets it, unless the subscription has run_as_owner. */
static Oid
setting_role(Relation sequence)
{
	Oid			role = MgSequenceRole(sequence->rd_rel);

	if (!OidIsValid(role) ||
		pg_class_aclcheck(RelationGetRelid(sequence), role, ACL_UPDATE) != ACLCHECK_OK)
		return InvalidOid;
	return role;
}

static void
set_position(Oid relid, Oid role, const Position *position)
{
	MG_RUN_AS(role, MG_RUN_RESTRICTED);
	{
		/* A call by OID reaches the replacement in pg/nontable/sequence.c. */
		(void) OidFunctionCall3(F_SETVAL_REGCLASS_INT8_BOOL, ObjectIdGetDatum(relid),
								Int64GetDatum(position->value), BoolGetDatum(position->is_called));
	}
	MG_END_RUN();
	PushActiveSnapshot(GetTransactionSnapshot());
	MgSetSequenceCopied(MySubscription->oid, relid, position->lsn);
	PopActiveSnapshot();
}

static bool
warn_not_copied(Relation sequence, const char *reason)
{
	ereport(WARNING,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("could not copy sequence \"%s.%s\"",
					get_namespace_name(RelationGetNamespace(sequence)),
					RelationGetRelationName(sequence)),
			 errdetail_internal("%s", reason)));
	return false;
}

/* Returns false, after a warning, if the sequence cannot be copied. */
static bool
copy_open_sequence(WalReceiverConn *conn, Relation sequence)
{
	Oid			role = setting_role(sequence);
	char	   *answer;
	Position	position;

	if (!OidIsValid(role))
		return warn_not_copied(sequence, "The subscription's owner is not allowed to set it.");
	answer = mgrepl_publisher_ask(conn, position_query(sequence));
	if (answer == NULL)
		return warn_not_copied(sequence, "The publisher has no sequence with this name and "
							   "definition, or the connection's role is not allowed to read it.");
	position = parse_position(answer);
	set_position(RelationGetRelid(sequence), role, &position);
	return true;
}

/* Likewise.  A sequence that has been dropped or has left the subscription needs no copy. */
static bool
copy_sequence(WalReceiverConn *conn, Oid relid)
{
	Relation	sequence;
	XLogRecPtr	unused;
	bool		is_done = true;

	/* ALTER SUBSCRIPTION must not change the state between the check and its update. */
	LockSharedObject(SubscriptionRelationId, MySubscription->oid, 0, AccessShareLock);
	sequence = try_relation_open(relid, AccessShareLock);
	if (sequence == NULL)
		return true;
	if (GetSubscriptionRelState(MySubscription->oid, relid, &unused) == SUBREL_STATE_INIT)
		is_done = copy_open_sequence(conn, sequence);
	relation_close(sequence, NoLock);
	return is_done;
}

/* Replaces the worker's first query, which runs in a transaction.  It does not return. */
static WalRcvExecResult *
copy_sequences(WalReceiverConn *conn, const char *sql, const int columns, const Oid *types)
{
	List	   *pending;
	ListCell   *cell;
	bool		is_complete = true;

	mgrepl_apply_worker_wrap(libpq);
	MemoryContextSwitchTo(TopMemoryContext);
	pending = MgPendingSequences(MySubscription->oid);
	foreach(cell, pending)
	{
		CommitTransactionCommand();
		CHECK_FOR_INTERRUPTS();
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			ProcessConfigFile(PGC_SIGHUP);
		}
		StartTransactionCommand();
		MgRereadSubscription();
		is_complete &= copy_sequence(conn, ((SubscriptionRelState *) lfirst(cell))->relid);
	}
	CommitTransactionCommand();
	if (!is_complete)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("could not copy all sequences of subscription \"%s\"",
						MySubscription->name)));
	MgFinishSequenceWorker();
	pg_unreachable();
}

void
mgrepl_sequence_sync_take_over(void)
{
	static WalReceiverFunctionsType wrapped;

	libpq = WalReceiverFunctions;
	wrapped = *libpq;
	wrapped.walrcv_exec = copy_sequences;
	mgrepl_apply_worker_wrap(&wrapped);
}
