/*
 * pg/followers/walsender.c - see walsender.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_database.h"
#include "libpq/pqformat.h"
#include "nodes/replnodes.h"
#include "replication/walsender.h"

#include "pg/condition/gate.h"
#include "pg/followers/cluster_slot.h"
#include "pg/followers/keeper.h"
#include "pg/followers/progress.h"
#include "pg/followers/sender.h"
#include "pg/followers/walsender.h"
#include "pg/node/shmem.h"
#include "pg/patch/decoding.h"
#include "pg/patch/process.h"
#include "pg/submit/read_index.h"

#define CATCH_UP_MS	2000

static const PQcommMethods *client;

/* Returns NULL if there is a transaction already.  Pass the result to end_transaction(). */
static MemoryContext
begin_transaction(void)
{
	MemoryContext caller = CurrentMemoryContext;

	if (IsTransactionState())
		return NULL;
	StartTransactionCommand();
	return caller;
}

static void
end_transaction(MemoryContext caller)
{
	if (caller == NULL)
		return;
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
}

/* The row of CREATE_REPLICATION_SLOT has the consistent point in its second column. */
static int
put_created(const char *body, size_t len)
{
	MemoryContext caller = begin_transaction();
	XLogRecPtr	point = mgrepl_cluster_slot_created(caller == NULL);
	StringInfoData in = {.data = unconstify(char *, body), .len = (int) len, .cursor = 2};
	StringInfoData out;
	char	   *lsn;

	end_transaction(caller);
	lsn = psprintf("%X/%X", LSN_FORMAT_ARGS(point));
	initStringInfo(&out);
	(void) pq_getmsgbytes(&in, (int) pq_getmsgint(&in, 4));
	pq_sendbytes(&out, body, in.cursor);
	(void) pq_getmsgbytes(&in, (int) pq_getmsgint(&in, 4));
	pq_sendint32(&out, strlen(lsn));
	appendStringInfoString(&out, lsn);
	pq_sendbytes(&out, body + in.cursor, in.len - in.cursor);
	return client->putmessage('D', out.data, out.len);
}

static void
stream(const char *response, size_t len)
{
	XLogRecPtr	requested = castNode(StartReplicationCmd, mgrepl_decoding_command())->startpoint;
	MemoryContext caller = begin_transaction();
	MgCopyLabel label;
	bool		is_ours = mgrepl_cluster_slot_open(requested, &label);
	LogicalDecodingContext *ctx;

	end_transaction(caller);
	if (!is_ours)
	{
		(void) client->putmessage('W', response, len);
		return;
	}
	ctx = mgrepl_decoding_take_context();
	mgrepl_sender_prepare(ctx);
	(void) client->putmessage('W', response, len);
	mgrepl_sender_run(ctx, label.id, label.confirmed);
	if (label.id == 0)
		return;

	/* After an orderly end, the next consumer gets no repeats on any node. */
	caller = begin_transaction();
	mgrepl_progress_announce(label.id);
	end_transaction(caller);
}

static void
drop_everywhere(void)
{
	DropReplicationSlotCmd *command = castNode(DropReplicationSlotCmd, mgrepl_decoding_command());
	MemoryContext caller = begin_transaction();

	(void) mgrepl_cluster_slot_drop(command->slotname, command->wait);
	end_transaction(caller);
}

static int
put_message(char type, const char *body, size_t len)
{
	bool		has_slot = MyReplicationSlot != NULL && SlotIsLogical(MyReplicationSlot);

	if (type == 'C' && strcmp(body, "DROP_REPLICATION_SLOT") == 0)
		drop_everywhere();
	if (type == 'D' && has_slot && mgrepl_decoding_command() != NULL &&
		IsA(mgrepl_decoding_command(), CreateReplicationSlotCmd))
		return put_created(body, len);
	if (type != 'W' || !has_slot)
		return client->putmessage(type, body, len);
	PG_TRY();
	{
		stream(body, len);
	}
	PG_FINALLY();
	{
		mgrepl_cluster_slot_close();
	}
	PG_END_TRY();
	return 0;
}

/* Indexes may not be usable before the session has a database. */
static Oid
find_database(const char *name)
{
	Relation	catalog = table_open(DatabaseRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	Oid			database = InvalidOid;
	HeapTuple	row;

	while ((row = systable_getnext(scan)) != NULL)
		if (strcmp(NameStr(((Form_pg_database) GETSTRUCT(row))->datname), name) == 0)
			database = ((Form_pg_database) GETSTRUCT(row))->oid;
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return database;
}

/* The position that makes a new copy usable may just be arriving. */
static bool
is_served_elsewhere(Oid database)
{
	if (mgrepl_progress_is_served_elsewhere(database) && mgrepl_node_serves())
		(void) mgrepl_read_index_wait(false, CATCH_UP_MS);
	return mgrepl_progress_is_served_elsewhere(database);
}

void
mgrepl_walsender_start_session(const Port *port)
{
	static PQcommMethods methods;
	Oid			database;

	if (!am_db_walsender)
		return;
	database = find_database(port->database_name);
	if (OidIsValid(database) && is_served_elsewhere(database))
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("this node cannot serve the cluster slots of database \"%s\" at present",
						port->database_name),
				 errdetail("It is not synced, or its copy of a slot starts after the consumer."),
				 errhint("Connect to another node.")));
	mgrepl_keeper_stand_back();
	methods = *PqCommMethods;
	methods.putmessage = put_message;
	client = mgrepl_process_divert_output(&methods);
}
