/*
 * pg/followers/home_gate.c - see home_gate.h.
 *
 * Replication commands pass no hook, so a walsender is checked when it sends the first message of
 * a reply.  libpq tries its next host after 57P03 only before AuthenticationOk, when the catalogs
 * cannot be read yet.  All messages but errors are therefore delayed until BackendKeyData.
 * ParameterStatus is too early: it is sent during a hash table scan, which a commit would end.
 */
#include "postgres.h"

#include "access/xact.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "nodes/replnodes.h"
#include "replication/walsender.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"
#include "utils/resowner.h"

#include "pg/followers/copy.h"
#include "pg/followers/home.h"
#include "pg/followers/home_gate.h"
#include "pg/followers/registry.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/patch/decoding.h"
#include "pg/patch/process.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

static PQcommMethods methods;
static const PQcommMethods *next = NULL;
static StringInfoData delayed;	/* the type, length and body of each message */
static bool has_logged_in = false;

static bool
has_usable_slot(const MgHome *home)
{
	ListCell   *cell;

	foreach(cell, mgrepl_local_slots(MyDatabaseId, MG_SLOT_ORDINARY))
		if (!mgrepl_home_is_stale(home, lfirst(cell)))
			return true;
	return false;
}

static bool
has_cluster_slot(void)
{
	return mgrepl_local_slots(MyDatabaseId, MG_SLOT_CLUSTER) != NIL;
}

static void
check_login(void)
{
	MgHome		home = mgrepl_home_current();

	if (home.is_elsewhere && !has_usable_slot(&home) && !has_cluster_slot())
		mgrepl_home_refuse(&home, ERRCODE_CANNOT_CONNECT_NOW);
}

/* A subscriber compares this slot's positions with those of its main slot, which is unknown. */
static void
check_table_copy(void)
{
	MgHome		home = mgrepl_home_current();

	if (mgrepl_registry_has_cluster_slot() && MyReplicationSlot->data.persistency == RS_TEMPORARY)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot copy a table through a temporary slot beside cluster slots"),
				 errhint("The subscriber needs PostgreSQL 14 or later.")));
	if (mgrepl_registry_has_cluster_slot() && home.node[0] != '\0')
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot copy a table from a database with ordinary and cluster slots"),
				 errhint("Drop the slots of one kind, or subscribe with copy_data = false.")));
	if (home.is_elsewhere && !has_usable_slot(&home))
		mgrepl_home_refuse(&home, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
}

static void
add_to_home(const char *name)
{
	MgHome		home = mgrepl_home_current();

	if (home.is_elsewhere)
		mgrepl_home_refuse(&home, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);

	/* Some consumers create a missing slot by themselves, and would not notice the gap. */
	if (mgrepl_home_spare_of(MyDatabaseId, name) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot create replication slot \"%s\" while its spare exists", name),
				 errhint("Restore the slot with \"mgreplctl slot move\", or drop slot \"%s%s\".",
						 MG_SPARE_SLOT_PREFIX, name)));
	mgrepl_home_add(name);
}

static void
check_creation(void)
{
	ReplicationSlot *slot = MyReplicationSlot;
	MgSlotKind	kind = mgrepl_local_slot_kind(slot);
	bool		is_persistent = slot->data.persistency == RS_PERSISTENT;

	if (kind != MG_SLOT_ORDINARY && kind != MG_SLOT_TABLE_COPY)
		return;

	/* PostgreSQL drops an ephemeral slot after an error or a crash. */
	if (is_persistent)
	{
		SpinLockAcquire(&slot->mutex);
		slot->data.persistency = RS_EPHEMERAL;
		SpinLockRelease(&slot->mutex);
		ReplicationSlotMarkDirty();
		ReplicationSlotSave();
	}
	if (kind == MG_SLOT_ORDINARY)
		add_to_home(NameStr(slot->data.name));
	else
		check_table_copy();
	if (is_persistent)
		ReplicationSlotPersist();
}

/* No slash can precede the LSN in a START_REPLICATION command that has found its slot. */
static XLogRecPtr
requested_position(void)
{
	const char *slash = strchr(debug_query_string, '/');
	const char *start = slash;

	while (isxdigit((unsigned char) start[-1]))
		start--;
	return (strtou64(start, NULL, 16) << 32) | (uint32) strtou64(slash + 1, NULL, 16);
}

static void
check_start(void)
{
	const ReplicationSlot *slot = MyReplicationSlot;
	const char *name = NameStr(slot->data.name);
	XLogRecPtr	position = requested_position();
	XLogRecPtr	moved_at = mgrepl_local_slot_label(slot).moved_at;
	MgHome		home;

	if (mgrepl_local_slot_kind(slot) == MG_SLOT_SPARE && mgrepl_registry_find(name) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot stream from spare slot \"%s\"", name),
				 errhint("Names that begin with \"%s\" are reserved for \"mgreplctl slot move\".",
						 MG_SPARE_SLOT_PREFIX)));
	if (mgrepl_local_slot_kind(slot) != MG_SLOT_ORDINARY)
		return;
	home = mgrepl_home_current();
	if (mgrepl_home_is_stale(&home, slot))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("replication slot \"%s\" is stale", name),
				 errdetail("The slots of this database have been moved to another node."),
				 errhint("Drop the slot on this node.")));
	if (position > GetXLogInsertRecPtr() ||
		(slot->data.confirmed_flush == moved_at && position != moved_at && position != 0))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot start replication slot \"%s\" at %X/%X", name,
						LSN_FORMAT_ARGS(position)),
				 errdetail("The position may belong to the WAL of another node."),
				 errhint("If the slot was moved, clear the consumer's stored position.")));
	if (home.is_elsewhere)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this database also has logical replication slots on node \"%s\"",
						home.node),
				 errdetail("A consumer that changed nodes would miss transactions."),
				 errhint("If the consumer of slot \"%s\" connects only to this node, set "
						 "mgrepl.slot_home = off for its role.", name)));
}

static void
run_check(void (*check) (void))
{
	MemoryContext caller = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	bool		in_transaction = IsTransactionState();

	if (!mgrepl_slot_home || RecoveryInProgress())
		return;
	if (!in_transaction)
		StartTransactionCommand();
	if (mgrepl_in_database() && mgrepl_clustered())
		check();
	if (!in_transaction)
		CommitTransactionCommand();
	CurrentResourceOwner = owner;
	MemoryContextSwitchTo(caller);
}

static void
delay_message(char type, const char *body, size_t len)
{
	pq_sendbyte(&delayed, type);
	pq_sendint32(&delayed, len);
	appendBinaryStringInfo(&delayed, body, (int) len);
}

static void
finish_login(void)
{
	run_check(check_login);
	has_logged_in = true;
	while (delayed.cursor < delayed.len)
	{
		char		type = (char) pq_getmsgbyte(&delayed);
		int			len = (int) pq_getmsgint(&delayed, 4);

		(void) next->putmessage(type, pq_getmsgbytes(&delayed, len), len);
	}
}

/* The checks would be skipped if a command replied without holding its logical slot. */
static void
require_no_logical_slot(void)
{
	const Node *command = mgrepl_decoding_command();

	if (command != NULL &&
		((IsA(command, CreateReplicationSlotCmd) &&
		  ((const CreateReplicationSlotCmd *) command)->kind == REPLICATION_KIND_LOGICAL) ||
		 (IsA(command, StartReplicationCmd) &&
		  ((const StartReplicationCmd *) command)->kind == REPLICATION_KIND_LOGICAL)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("mgrepl does not support this build of PostgreSQL"),
				 errdetail("The replication command has replied without holding its slot.")));
}

static int
put_message(char type, const char *body, size_t len)
{
	if (!has_logged_in && type == 'K')
		finish_login();
	if (!has_logged_in && type != 'E')
	{
		delay_message(type, body, len);
		return 0;
	}

	/* RowDescription of CREATE_REPLICATION_SLOT, or CopyBothResponse of START_REPLICATION */
	if ((type == 'T' || type == 'W') && MyReplicationSlot != NULL)
		run_check(type == 'T' ? check_creation : check_start);
	else if (type == 'T' || type == 'W')
		require_no_logical_slot();
	return next->putmessage(type, body, len);
}

void
mgrepl_home_gate_start_session(void)
{
	MemoryContext caller;

	if (!am_db_walsender)
		return;
	caller = MemoryContextSwitchTo(TopMemoryContext);
	initStringInfo(&delayed);
	MemoryContextSwitchTo(caller);
	methods = *PqCommMethods;
	methods.putmessage = put_message;
	next = mgrepl_process_divert_output(&methods);
}

void
mgrepl_home_gate_created(const char *name)
{
	if (mgrepl_copy_find(name) != NULL)
		return;
	MgReplicationSlotAcquire(name);
	PG_TRY();
	{
		run_check(check_creation);
	}
	PG_FINALLY();
	{
		ReplicationSlotRelease();
	}
	PG_END_TRY();
}
