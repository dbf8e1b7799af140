/*
 * pg/commit/prepared.c - see prepared.h.
 *
 * PREPARE TRANSACTION runs as a COMMIT up to the turn.  The locks that stay must be the same on
 * all nodes: those that applying takes, for which there are keys.  If the session can reduce its
 * locks to these (pg/commit/prepared_locks.h), it prepares its own transaction.  Otherwise it rolls
 * back, and an applier takes over (pg/submit/takeover.h).
 *
 * What another node commits while a transaction is prepared was run beside the same
 * one, and got its locks beside those.  So no applier waits for a prepared transaction,
 * but for the moment in which an earlier place in the order ends it.
 *
 * Nor can one wait for room: what would make some is behind it in the order, on all
 * nodes.  So there are more places than sessions are let in for, for those that prepare
 * at the same moment (prepared_room.h).  If that is not enough, no node has room, and it is
 * set aside.
 *
 * Definitions.  What PREPARE has reserved is free behind it: other statements are run
 * beside what is prepared, on all nodes, and PostgreSQL's locks keep them apart.  But none
 * may be run before its end on one node and behind it on another: also after a rollback,
 * since PostgreSQL makes names up that nobody has taken or is about to take.  So the end is
 * a statement about all definitions: it waits for the transactions that are changing some,
 * on whichever node, and those that come later wait for it.
 *
 * Event body: u8 kind, text name; to prepare: text owner.
 */
#include "postgres.h"

#include "access/subtrans.h"
#include "access/twophase.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "commands/async.h"
#include "common/hashfn.h"
#include "executor/executor.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/portal.h"
#include "utils/snapmgr.h"

#include "core/buf.h"
#include "pg/commit/group_commits.h"
#include "pg/commit/prepare_setting.h"
#include "pg/commit/prepared.h"
#include "pg/commit/prepared_room.h"
#include "pg/conflict/make_way.h"
#include "pg/conflict/prepared_advisory.h"
#include "pg/ddl/lock.h"
#include "pg/ddl/plan/plan.h"
#include "pg/ddl/reconcile/sessions.h"
#include "pg/lock/advisory_locks.h"
#include "pg/lock/held_locks.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/prepared_list.h"
#include "pg/node/shmem.h"
#include "pg/nontable/table_counts.h"
#include "pg/patch/guc_records.h"
#include "pg/patch/transaction.h"
#include "pg/submit/message.h"
#include "pg/submit/reservation.h"
#include "pg/submit/reserved.h"
#include "pg/submit/takeover.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/util/waits.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/value.h"

#define NAME_SEED		UINT64CONST(0x6d677265706c7032)

#define RETRY_MS		10

typedef enum Kind
{
	KIND_NONE = 0,
	KIND_PREPARE = 1,
	KIND_COMMIT = 2,
	KIND_ROLLBACK = 3
} Kind;

/* Of the session's transaction. */
static char wanted[GIDSIZE];

/* Of the applier's. */
static struct
{
	Kind		kind;
	char		name[GIDSIZE];
	char		owner_name[NAMEDATALEN];
	Oid			owner;			/* invalid: not found before the turn */
	MgRun		as_owner;
}			noted;

/* ---- looking ---- */

bool
mgrepl_prepared_is(TransactionId xid)
{
	if (!TransactionIdIsNormal(xid) || BackendXidGetPid(xid) != 0 || !TransactionIdIsInProgress(xid))
		return false;
	return BackendXidGetPid(SubTransGetTopmostTransaction(xid)) == 0 && TransactionIdIsInProgress(xid);
}

/* ---- what is said ---- */

static mg_key
key_of(const char *name)
{
	return mg_key_make(hash_bytes_extended((const unsigned char *) name, (int) strlen(name), NAME_SEED), MG_KEY_UPDATE);
}

/*
 * Another node may have prepared or ended it a moment ago, and its client goes on here:
 * nobody is told too early that a name is not there, or taken.
 */
static void
catch_up(const char *name, bool expected)
{
	MgPreparedXact found;

	if (mgrepl_prepared_find(name, &found) != expected)
		mgrepl_reservation_barrier(0);
}

static void
encode(mg_buf *body, Kind kind, const char *name)
{
	mg_buf_reset(body);
	mg_buf_put_u8(body, kind);
	mg_buf_put_text(body, name);
	if (kind == KIND_PREPARE)
		mg_buf_put_text(body, GetUserNameFromId(GetUserId(), false));
}

/* ---- PREPARE TRANSACTION ---- */

/* What PostgreSQL could not prepare either, and what other nodes could not. */
static void
require_possible(void)
{
	AtPrepare_Notify();
	if ((MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that has operated on temporary objects")));
	mgrepl_advisory_check_prepare();
	if (IsolationIsSerializable())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a SERIALIZABLE transaction in a cluster"),
				 errdetail("All nodes would have to track its reads until it ends."),
				 errhint("Use REPEATABLE READ, and lock the rows that the transaction depends on with SELECT ... FOR UPDATE or FOR SHARE.")));
	if (XactHasExportedSnapshots())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that has exported snapshots")));
	mgrepl_make_way_prepare(false);
	if (!mgrepl_make_way_is_possible())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that has made changes that are not replicated"),
				 errdetail("All nodes must prepare the same changes, but some changes, such as those to unlogged or foreign tables, are local to one node."),
				 errhint("Perform the operation in a separate transaction.")));
	if (mgrepl_reservation_has_locks())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that holds cluster-wide locks"),
				 errhint("Use COMMIT, or set mgrepl.cluster_locks to off and run LOCK TABLE before the first DDL statement.")));
}

/* As PostgreSQL does it, but that the block ends with a COMMIT; an error is to meet it there. */
static void
prepare(const char *name, QueryCompletion *qc)
{
	bool		is_block = IsTransactionBlock();

	if (EndTransactionBlock(false) && is_block)
	{
		(void) PreCommit_Portals(true);	/* a COMMIT would keep cursors WITH HOLD */
		if (strlen(name) >= GIDSIZE)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("transaction identifier \"%s\" is too long", name)));
		require_possible();		/* at the COMMIT postgres_fdw commits elsewhere before it is asked again */
		strlcpy(wanted, name, sizeof(wanted));
		mgrepl_xact()->preparing = true;
	}
	else if (qc != NULL)
		SetQueryCompletion(qc, CMDTAG_ROLLBACK, 0);
}

bool
mgrepl_prepared_capture(void)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */

	if (!mgrepl_xact()->preparing)
		return false;
	require_possible();
	mgrepl_prepared_room_await(wanted);
	catch_up(wanted, false);
	mgrepl_table_counts_capture();
	mgrepl_prepared_advisory_capture(mgrepl_held_advisory_locks());
	encode(&body, KIND_PREPARE, wanted);
	mgrepl_capture_prepared(&body);
	mgrepl_capture_key(key_of(wanted));
	return true;
}

void
mgrepl_prepared_require_free(void)
{
	MgPreparedXact found;

	if (mgrepl_prepared_find(wanted, &found))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("transaction identifier \"%s\" is already in use", wanted)));
	mgrepl_prepared_room_require(found.all);
}

bool
mgrepl_prepared_has_room(void)
{
	MgPreparedXact found;

	return !mgrepl_prepared_find(wanted, &found) && found.all < max_prepared_xacts;
}

void
mgrepl_prepared_own(void)
{
	/* Earlier counts must be reported first, because a TRUNCATE resets them. */
	pgstat_force_next_flush();
	mgrepl_transaction_prepare_at_commit(wanted);
}

/* ---- COMMIT PREPARED, ROLLBACK PREPARED ---- */

/* What PostgreSQL says. */
static void
require_mine(const char *name)
{
	MgPreparedXact found;

	if (!mgrepl_prepared_find(name, &found))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("prepared transaction with identifier \"%s\" does not exist", name)));
	if (GetUserId() != found.owner && !superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to finish prepared transaction"),
				 errhint("Must be superuser or the user that prepared the transaction.")));
	if (found.database != MyDatabaseId)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("prepared transaction belongs to another database"),
				 errhint("Connect to the database where the transaction was prepared to finish it.")));
}

static bool
look_again(MgMessage *message)
{
	require_mine(wanted);
	return true;
}

/* Nobody changes definitions until this transaction ends. */
static void
take_turns(MgMessage *message)
{
	mg_key		keys[] = {
		mg_key_make(mgrepl_key_hash_definitions(), MG_KEY_UPDATE),
		mg_key_make(mgrepl_key_hash_roles(), MG_KEY_UPDATE),
		mg_key_make(mgrepl_key_hash_shared_objects(), MG_KEY_UPDATE),
		mg_key_make(mgrepl_key_hash_main_definitions(), MG_KEY_UPDATE)
	};
	DdlPlan		plan = {.keys = keys,.n_keys = lengthof(keys)};

	mg_keys_normalize(keys, &plan.n_keys);
	require_mine(wanted);
	mgrepl_ddl_lock_keys(&plan, false);
	mgrepl_reservation_make(keys, plan.n_keys, true);	/* until the message is ordered, whatever comes of it */
	message->defines = message->releases = true;
	for (uint32 i = 0; i < plan.n_keys; i++)
		message->keys[message->n_keys++] = keys[i];
}

static void
finish(const char *name, Kind kind)
{
	static mg_buf body;
	MgMessage	message = {.type = MG_EVENT_PREPARED,.prepare = look_again};
	MgPreparedXact found;

	if (strlen(name) < GIDSIZE)
		strlcpy(wanted, name, sizeof(wanted));
	else
		require_mine(name);
	catch_up(wanted, true);
	encode(&body, kind, wanted);
	message.body = body.data;
	message.len = (uint32) body.len;
	for (;;)
	{
		message.keys[0] = key_of(wanted);
		message.n_keys = 1;
		if (mgrepl_prepared_find(wanted, &found) && mgrepl_ddl_has_prepared(found.xid))
			take_turns(&message);
		if (mgrepl_commit_message(&message) != 0)
			return;

		/* Outside the main database, the message has a key that DDL can reserve. */
		mgrepl_reserved_wait_keys(message.keys, message.n_keys);

		/* Another session ends it, which will be visible here in a moment. */
		mgrepl_sleep(RETRY_MS, MG_WAIT_SESSION);
	}
}

bool
mgrepl_prepared_run(const TransactionStmt *stmt, bool top_level, QueryCompletion *qc)
{
	bool		commits = stmt->kind == TRANS_STMT_COMMIT_PREPARED;

	if (stmt->kind == TRANS_STMT_PREPARE)
		mgrepl_prepare_setting_check(stmt->gid);
	if ((stmt->kind != TRANS_STMT_PREPARE && !commits && stmt->kind != TRANS_STMT_ROLLBACK_PREPARED) ||
		!mgrepl_in_database() || !mgrepl_clustered())
		return false;
	if (stmt->kind == TRANS_STMT_PREPARE)
	{
		prepare(stmt->gid, qc);
		return true;
	}
	PreventInTransactionBlock(top_level, commits ? "COMMIT PREPARED" : "ROLLBACK PREPARED");
	finish(stmt->gid, commits ? KIND_COMMIT : KIND_ROLLBACK);
	return true;
}

/* ---- in an applier ---- */

void
mgrepl_prepared_apply(const mg_event *event, bool defines)
{
	mg_reader	r;

	mg_reader_init(&r, event->body, event->len);
	noted.kind = mg_read_u8(&r);
	mg_read_text(&r, noted.name, sizeof(noted.name));
	if (noted.kind == KIND_PREPARE)
	{
		mg_read_text(&r, noted.owner_name, sizeof(noted.owner_name));
		noted.owner = get_role_oid(noted.owner_name, true);
		mgrepl_ddl_end_sessions_before_prepare();
		if (defines)
			mgrepl_ddl_mark_prepared();
	}
	if (!mg_reader_done(&r) || noted.kind < KIND_PREPARE || noted.kind > KIND_ROLLBACK)
	{
		mgrepl_prepared_forget();
		mgrepl_value_damaged("a prepared transaction");
	}
}

const char *
mgrepl_prepared_name(void)
{
	return noted.kind == KIND_PREPARE ? noted.name : NULL;
}

/* Names and places are the server's: one that another database uses is waited for. */
void
mgrepl_prepared_enter(void)
{
	MgPreparedXact found;

	if (mgrepl_prepared_find(noted.name, &found) && found.database != MyDatabaseId)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("another database of this server already has a prepared transaction \"%s\"", noted.name),
				 errhint("Commit or roll back that prepared transaction.")));
	if (found.here >= max_prepared_xacts)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("maximum number of prepared transactions reached"),
				 errhint("Increase max_prepared_transactions (currently %d) on all nodes.", max_prepared_xacts)));
	AcceptInvalidationMessages();
	if (!OidIsValid(noted.owner))
		noted.owner = get_role_oid(noted.owner_name, true);
	if (!OidIsValid(noted.owner))
		noted.owner = GetUserId();	/* dropped meanwhile: a superuser can end it */
	mgrepl_run_begin(&noted.as_owner, noted.owner, 0);
}

void
mgrepl_prepared_leave(void)
{
	mgrepl_run_end(&noted.as_owner);
}

bool
mgrepl_prepared_at_turn(void)
{
	if (noted.kind != KIND_COMMIT && noted.kind != KIND_ROLLBACK)
		return false;
	if (noted.kind == KIND_COMMIT)
		mgrepl_group_commits_note(noted.name);
	FinishPreparedTransaction(noted.name, noted.kind == KIND_COMMIT);
	mgrepl_group_commits_wake();
	return true;
}

void
mgrepl_prepared_forget(void)
{
	noted.kind = KIND_NONE;
}

/* ---- room ---- */

void
mgrepl_prepared_install(void)
{
	mgrepl_takeover_install();
	if (max_prepared_xacts < MG_PREPARED_SPARE + MaxConnections)
		mgrepl_guc_override("max_prepared_transactions", MG_PREPARED_SPARE + MaxConnections);
}
