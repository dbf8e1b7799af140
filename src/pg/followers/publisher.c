/*
 * pg/followers/publisher.c - see publisher.h.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/tuptable.h"
#include "utils/builtins.h"

#include "pg/followers/copy.h"
#include "pg/followers/publisher.h"
#include "pg/util/compat.h"

char *
mgrepl_publisher_ask(WalReceiverConn *conn, const char *sql)
{
	Oid			type = TEXTOID;
	WalRcvExecResult *result = walrcv_exec(conn, sql, 1, &type);
	TupleTableSlot *slot;
	char	   *value = NULL;

	if (result->status != WALRCV_OK_TUPLES)
		ereport(ERROR,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("could not query the publisher: %s", result->err)));
	slot = MakeSingleTupleTableSlot(result->tupledesc, &TTSOpsMinimalTuple);
	if (tuplestore_gettupleslot(result->tuplestore, true, false, slot) && !slot_attisnull(slot, 1))
		value = TextDatumGetCString(slot->tts_values[0]);
	ExecDropSingleTupleTableSlot(slot);
	walrcv_clear_result(result);
	return value;
}

/* The positions of a cluster slot are valid on all members; others only in one server's WAL. */
char *
mgrepl_publisher_identify(WalReceiverConn *conn, const char *slot)
{
	TimeLineID	timeline;
	char	   *system = NULL;

	if (slot != NULL && mgrepl_is_cluster_slot_name(slot))
		system = mgrepl_publisher_ask(conn, "SELECT pg_catalog.current_setting("
									  "'mgrepl.cluster_name', true)");
	if (system == NULL)
		system = MgIdentifySystem(conn, &timeline);
	return psprintf("%s/%s", system,
					mgrepl_publisher_ask(conn, "SELECT pg_catalog.current_database()"));
}
