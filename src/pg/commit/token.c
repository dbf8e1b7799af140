/*
 * pg/commit/token.c - see token.h.
 *
 * The fence is a message with a certification key that is derived from the token.  The
 * transaction's writeset has the same key.  If the fence passes at seqno F, then either
 *
 * - the writeset precedes F.  Its row is visible or prepared when F is committed, unless it failed
 *   or was skipped;
 * - it follows F with last_seen < F, and fails certification; or
 * - its last_seen is at least F.  The origin has then applied the fence, which has marked the
 *   backend's entry, and mgrepl_token_check() fails.
 *
 * The second case does not hold between writesets of one member.  A caller on the origin therefore
 * marks the entry itself, and reports "in progress" while the writeset may be on its way.
 *
 * A fence stores nothing: only a running transaction can still submit the token.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "foreign/foreign.h"
#include "miscadmin.h"
#include "storage/shmem.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/snapmgr.h"

#include "core/wire.h"
#include "pg/commit/token.h"
#include "pg/commit/token_table.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/submit/handover.h"
#include "pg/submit/message.h"
#include "pg/submit/reservation.h"
#include "pg/submit/retry.h"
#include "pg/submit/wait.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/recode.h"
#include "pg/util/run_as.h"
#include "pg/util/visit.h"
#include "pg/util/waits.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/ready.h"

PG_FUNCTION_INFO_V1(mgrepl_commit_token);
PG_FUNCTION_INFO_V1(mgrepl_commit_status);
PG_FUNCTION_INFO_V1(mgrepl_token_seqno);
PG_FUNCTION_INFO_V1(mgrepl_token_prune);

/* A token is its prefix and, in hexadecimal: issuer_of(), u64 seqno, id, u32 CRC of these. */
#define AT_SEQNO		sizeof(mg_uuid)
#define AT_ID			(AT_SEQNO + sizeof(uint64))
#define AT_CRC			(AT_ID + sizeof(mg_uuid))
#define TOKEN_BYTES		(AT_CRC + sizeof(uint32))
#define PREFIX_CHARS	(sizeof(MG_TOKEN_PREFIX) - 1)

StaticAssertDecl(MG_TOKEN_CHARS == PREFIX_CHARS + 2 * TOKEN_BYTES, "wrong length of a token");
StaticAssertDecl(MG_TOKEN_ISSUER_CHARS == PREFIX_CHARS + 2 * AT_SEQNO, "wrong length of an issuer");

#define KEY_SEED		UINT64CONST(0x6d677265706c746b)

/* commit_status() returns "in progress" when it reaches one of these limits. */
#define FENCE_TRIES		8
#define CONFIRM_WAIT_MS	5000

#define CONFIRM_POLL_MS	10
#define PRUNE_PAUSE_MS	1000
#define PRUNE_VISIT_MS	5000L

/* A database that finds no free place asks again with its next token. */
#define PRUNE_PLACES	64

typedef enum Stage
{
	STAGE_OPEN = 0,				/* no writeset has been submitted */
	STAGE_COMMITTING,
	STAGE_ENDED					/* locally; the slot may still hold the abandoned writeset */
} Stage;

typedef struct Entry
{
	slock_t		mutex;
	mg_uuid		id;				/* [lock] */
	Stage		stage;			/* [lock] */
	bool		fenced;			/* [lock] */
} Entry;

typedef struct Shared
{
	/* The databases in which this node has recorded a token since it pruned, or 0 [atomic] */
	pg_atomic_uint32 prune_due[PRUNE_PLACES];
	Entry		entries[FLEXIBLE_ARRAY_MEMBER]; /* by slot number */
} Shared;

static Shared *shared = NULL;

/* This backend's last token. */
static struct
{
	LocalTransactionId lxid;
	MgToken		token;
	uint32		lives_ended;	/* of the node, when the token was taken */
	bool		committing;
}			mine;

Size
mgrepl_token_shmem_size(void)
{
	return add_size(offsetof(Shared, entries), mul_size(MaxBackends, sizeof(Entry)));
}

void
mgrepl_token_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl tokens", mgrepl_token_shmem_size(), &found);
	if (found)
		return;
	memset(shared, 0, mgrepl_token_shmem_size());
	for (int i = 0; i < PRUNE_PLACES; i++)
		pg_atomic_init_u32(&shared->prune_due[i], InvalidOid);
	for (int i = 0; i < MaxBackends; i++)
		SpinLockInit(&shared->entries[i].mutex);
}

/* ---- tokens ---- */

/*
 * Each database has its own table, so a token must be valid in one database only.  The number of
 * the current database is folded into the first bytes of the cluster's UUID.  A second call undoes
 * the first.
 */
static mg_uuid
issuer_of(mg_uuid cluster)
{
	mg_store_u32((uint8 *) &cluster, mg_load_u32((uint8 *) &cluster) ^ mgrepl_database_number());
	return cluster;
}

static text *
format_token(const MgToken *token)
{
	uint8		bytes[TOKEN_BYTES];
	char		chars[MG_TOKEN_CHARS + 1] = MG_TOKEN_PREFIX;
	mg_uuid		issuer = issuer_of(token->cluster);

	memcpy(bytes, &issuer, sizeof(mg_uuid));
	mg_store_u64(bytes + AT_SEQNO, token->seqno);
	memcpy(bytes + AT_ID, &token->id, sizeof(mg_uuid));
	mg_store_u32(bytes + AT_CRC, mg_crc32c(0, bytes, AT_CRC));
	(void) hex_encode((const char *) bytes, TOKEN_BYTES, chars + PREFIX_CHARS);
	return cstring_to_text(chars);
}

/* Without the checksum, a damaged token of a committed transaction would be reported as aborted. */
static bool
parse_token(const char *chars, MgToken *token)
{
	uint8		bytes[TOKEN_BYTES];

	if (strlen(chars) != MG_TOKEN_CHARS || strncmp(chars, MG_TOKEN_PREFIX, PREFIX_CHARS) != 0 ||
		strspn(chars + PREFIX_CHARS, "0123456789abcdefABCDEF") != 2 * TOKEN_BYTES)
		return false;
	(void) hex_decode(chars + PREFIX_CHARS, 2 * TOKEN_BYTES, (char *) bytes);
	memcpy(&token->cluster, bytes, sizeof(mg_uuid));
	token->cluster = issuer_of(token->cluster);
	token->seqno = mg_load_u64(bytes + AT_SEQNO);
	memcpy(&token->id, bytes + AT_ID, sizeof(mg_uuid));
	return mg_load_u32(bytes + AT_CRC) == mg_crc32c(0, bytes, AT_CRC) &&
		token->seqno <= PG_INT64_MAX;
}

static mg_key
key_of(const MgToken *token, mg_key_strength strength)
{
	return mg_key_make(hash_bytes_extended((const uint8 *) &token->id, sizeof(mg_uuid), KEY_SEED),
					   strength);
}

static mg_uuid
this_cluster(void)
{
	mg_uuid		uuid;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	uuid = mgrepl_shared->uuid;
	LWLockRelease(mgrepl_shared->status_lock);
	return uuid;
}

static void
require_member(void)
{
	mgrepl_require_database();
	if (RecoveryInProgress() || !mgrepl_clustered() || mgrepl_is_applier)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("commit tokens are available only in sessions on a member of a cluster"),
				 errhint("Connect to a member of the cluster.")));
	mgrepl_commit_require_ready();
}

/* ---- the transaction that has the token ---- */

bool
mgrepl_token_is_taken(void)
{
	if (likely(!LocalTransactionIdIsValid(mine.lxid)))
		return false;

	/* A notice may have shown the token to the client, so it covers all attempts. */
	if (mine.lxid == MgProcLxid(MyProc) || mgrepl_retry_repeats(mine.lxid))
		return true;
	mine.lxid = InvalidLocalTransactionId;	/* these IDs wrap around */
	return false;
}

static void
take_token(void)
{
	Entry	   *entry = &shared->entries[MgMyProcno()];
	MgToken		token = {.cluster = this_cluster()};
	uint64		horizon = mgrepl_token_table_horizon(&token.cluster);
	uint64		committed = mgrepl_order_committed();

	token.seqno = Max(committed, horizon);
	if (!pg_strong_random(&token.id, sizeof(token.id)))
		ereport(ERROR,
				(errcode(ERRCODE_INTERNAL_ERROR), errmsg("could not generate random values")));

	/* The entry must describe an abandoned writeset until that has an outcome. */
	mgrepl_handover_wait_for_slot(mgrepl_my_slot());
	mine.lxid = MgProcLxid(MyProc);
	mine.token = token;
	mine.lives_ended = pg_atomic_read_u32(&mgrepl_shared->lives_ended);
	SpinLockAcquire(&entry->mutex);
	entry->id = token.id;
	entry->stage = STAGE_OPEN;
	entry->fenced = false;
	SpinLockRelease(&entry->mutex);
}

/* commit_token() returns text */
Datum
mgrepl_commit_token(PG_FUNCTION_ARGS)
{
	PreventCommandIfReadOnly("mgrepl.commit_token()");
	require_member();
	if (!mgrepl_token_is_taken())
		take_token();
	PG_RETURN_TEXT_P(format_token(&mine.token));
}

static void
request_pruning(void)
{
	for (uint32 i = 0; i < PRUNE_PLACES; i++)
	{
		pg_atomic_uint32 *place = &shared->prune_due[(MyDatabaseId + i) % PRUNE_PLACES];
		uint32		found = InvalidOid;

		if (pg_atomic_compare_exchange_u32(place, &found, MyDatabaseId))
			mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
		if (found == InvalidOid || found == MyDatabaseId)
			return;
	}
}

void
mgrepl_token_capture(void)
{
	if (likely(!mgrepl_token_is_taken()))
		return;
	mgrepl_token_table_insert(&mine.token);
	mgrepl_capture_key(key_of(&mine.token, MG_KEY_UPDATE));
	request_pruning();
}

void
mgrepl_token_check(void)
{
	Entry	   *entry;
	bool		fenced;

	if (likely(!mgrepl_token_is_taken()))
		return;
	entry = &shared->entries[MgMyProcno()];
	SpinLockAcquire(&entry->mutex);
	fenced = entry->fenced;
	if (!fenced)
		entry->stage = STAGE_COMMITTING;
	SpinLockRelease(&entry->mutex);
	mine.committing = mine.committing || !fenced;

	/* A node that was outside the cluster may have skipped the fence by loading a dump. */
	if (!fenced && mine.lives_ended == pg_atomic_read_u32(&mgrepl_shared->lives_ended))
		return;
	mgrepl_retry_outlives();
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not commit: the commit token of this transaction is no longer valid"),
			 fenced ? errdetail("mgrepl.commit_status() was called for the token.") :
			 errdetail("This node left the cluster after the token was taken."),
			 errhint("Retry the transaction, unless another session has already repeated it."),
			 mgrepl_errfinal()));
}

void
mgrepl_token_xact_end(void)
{
	Entry	   *entry;

	if (likely(!mine.committing))
		return;
	mine.committing = false;
	entry = &shared->entries[MgMyProcno()];
	SpinLockAcquire(&entry->mutex);
	entry->stage = STAGE_ENDED;
	SpinLockRelease(&entry->mutex);
}

/* ---- fences ---- */

/*
 * Keeps the backends of this node from submitting the token from now on.  Returns false if one
 * has submitted it, and that writeset may not have a seqno yet.
 */
static bool
fence_locally(const mg_uuid *id)
{
	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
	{
		Entry	   *entry = &shared->entries[i];
		bool		matches;
		Stage		stage;

		SpinLockAcquire(&entry->mutex);
		matches = memcmp(&entry->id, id, sizeof(*id)) == 0;
		entry->fenced = entry->fenced || matches;
		stage = entry->stage;
		SpinLockRelease(&entry->mutex);
		if (matches)
			return stage == STAGE_OPEN ||
				(stage == STAGE_ENDED && mgrepl_slot_state(mgrepl_slot(i)) != MG_TRX_ABANDONED);
	}
	return true;
}

void
mgrepl_token_apply_fence(mg_reader *body)
{
	mg_uuid		id;

	mg_read_copy(body, &id, sizeof(id));
	if (mg_reader_done(body))
		(void) fence_locally(&id);
}

/* fence_locally() has already done this node's part. */
static void
at_fence_turn(uint64 seqno)
{
}

/* Returns true when a fence has passed certification and all before it is committed here. */
static bool
fence_cluster(const MgToken *token)
{
	uint8		body[1 + sizeof(mg_uuid)] = {MG_MESSAGE_FENCE};

	memcpy(body + 1, &token->id, sizeof(mg_uuid));
	for (int tries = 0; tries < FENCE_TRIES; tries++)
	{
		/* Fences do not conflict with each other at this strength. */
		MgMessage	message = {.type = MG_EVENT_MESSAGE, .body = body, .len = sizeof(body),
			.keys = {key_of(token, MG_KEY_KEY_SHARE)}, .n_keys = 1, .at_turn = at_fence_turn};

		if (mgrepl_commit_message(&message) != 0)
		{
			AcceptInvalidationMessages();
			return true;
		}

		/* The transaction came first, and this node had not applied it yet. */
		mgrepl_reservation_catch_up(0);
	}
	return false;
}

/* ---- commit_status() ---- */

static bool
half_has_committed(uint64 seqno)
{
	uint64		all = 0;
	uint64		done = 0;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
	{
		const MgMemberInfo *member = &mgrepl_shared->members[i];

		if (member->role == MG_ROLE_ARBITRATOR)
			continue;
		all += member->weight;
		if (member->self || member->committed >= seqno)
			done += member->weight;
	}
	LWLockRelease(mgrepl_shared->status_lock);
	return all > 0 && 2 * done >= all;
}

/*
 * Returns true once no vote can skip a writeset that is visible here; that would take more than
 * half of the weight.  A member that has passed the seqno has applied it, or has obeyed a vote.
 * Such a vote precedes the final round trip, and makes this node inconsistent.
 */
static bool
confirm_visible(void)
{
	uint64		seqno = mgrepl_order_committed();
	int64		deadline_us = mgrepl_now_us() + CONFIRM_WAIT_MS * INT64CONST(1000);

	while (!half_has_committed(seqno))
	{
		if (mgrepl_now_us() >= deadline_us)
			return false;
		mgrepl_wait_latch(mgrepl_deadline(CONFIRM_POLL_MS), MG_WAIT_DURABILITY,
						  MG_WAIT_NEEDS_WRITES);
	}
	mgrepl_reservation_barrier(0);
	mgrepl_commit_require_ready();
	return pg_atomic_read_u64(&mgrepl_shared->apply_failed) == 0;
}

static const char *
status_of(const MgToken *token)
{
	MgTokenRow	row;

	if (mgrepl_token_is_taken() && memcmp(&mine.token.id, &token->id, sizeof(mg_uuid)) == 0)
		return "in progress";

	/* In this order: a prepared transaction that commits meanwhile is found by the second test. */
	if (!fence_locally(&token->id) || !fence_cluster(token) ||
		mgrepl_token_table_is_prepared(token))
		return "in progress";
	row = mgrepl_token_table_find(token, GetLatestSnapshot());
	if (row == MG_TOKEN_EXPIRED)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("commit token has expired"),
				 errdetail("The outcome of its transaction is no longer known."),
				 errhint("Check the data that the transaction wrote. "
						 "mgrepl.enable_commit_tokens() sets how long outcomes are kept.")));
	if (row == MG_TOKEN_ABSENT)
		return "aborted";
	if (IsolationUsesXactSnapshot() &&
		mgrepl_token_table_find(token, GetTransactionSnapshot()) != MG_TOKEN_PRESENT)
		return "in progress";
	return confirm_visible() ? "committed" : "in progress";
}

static void
require_issued_here(const MgToken *token)
{
	mg_uuid		cluster = this_cluster();
	const uint8 *own = (const uint8 *) &cluster;
	const uint8 *its = (const uint8 *) &token->cluster;
	uint32		number = mg_load_u32(own) ^ mg_load_u32(its) ^ mgrepl_database_number();
	const char *name;

	if (memcmp(own + sizeof(number), its + sizeof(number), sizeof(mg_uuid) - sizeof(number)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("commit token belongs to another cluster"),
				 errhint("Connect to a member of the cluster that issued the token.")));
	if (number == mgrepl_database_number())
		return;
	name = mgrepl_recode_database_name(mgrepl_database_by_number(number));
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("commit token belongs to another database"),
			 name != NULL ? errhint("Connect to database \"%s\".", name) :
			 errhint("The database that issued the token may have been dropped.")));
}

/* commit_status(token text) returns text */
Datum
mgrepl_commit_status(PG_FUNCTION_ARGS)
{
	MgToken		token;

	if (!parse_token(text_to_cstring(PG_GETARG_TEXT_PP(0)), &token))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_TEXT_REPRESENTATION),
				 errmsg("malformed commit token"),
				 errhint("Pass the unchanged result of mgrepl.commit_token().")));
	require_member();
	require_issued_here(&token);
	PG_RETURN_TEXT_P(cstring_to_text(status_of(&token)));
}

MgTokenRow
mgrepl_token_find(const char *chars, Snapshot snapshot)
{
	mg_uuid		cluster = this_cluster();
	MgToken		token;

	if (!parse_token(chars, &token) || memcmp(&token.cluster, &cluster, sizeof(cluster)) != 0)
		return MG_TOKEN_EXPIRED;

	/* A parallel operation cannot take a snapshot. */
	if (snapshot == NULL)
		snapshot = IsInParallelMode() ? GetActiveSnapshot() : GetLatestSnapshot();
	return mgrepl_token_table_find(&token, snapshot);
}

/* ---- retention ---- */

/* token_seqno(token text) returns bigint */
Datum
mgrepl_token_seqno(PG_FUNCTION_ARGS)
{
	MgToken		token;
	mg_uuid		cluster;

	require_member();
	cluster = this_cluster();
	if (!parse_token(text_to_cstring(PG_GETARG_TEXT_PP(0)), &token) ||
		memcmp(&token.cluster, &cluster, sizeof(cluster)) != 0)
		PG_RETURN_NULL();
	PG_RETURN_INT64((int64) token.seqno);
}

/* token_prune(resolved bigint) returns boolean */
Datum
mgrepl_token_prune(PG_FUNCTION_ARGS)
{
	mg_uuid		cluster;

	require_member();
	cluster = this_cluster();
	PG_RETURN_BOOL(mgrepl_token_table_prune(&cluster, (uint64) PG_GETARG_INT64(0)));
}

/* In a transaction.  Returns true if more rows may have expired. */
static bool
prune_here(void)
{
	mg_uuid		cluster = this_cluster();

	mgrepl_set_local("lock_timeout", "1s");
	return !OidIsValid(get_foreign_data_wrapper_oid(MG_GROUPS_FDW, true)) &&
		mgrepl_token_table_prune(&cluster, mgrepl_order_committed());
}

/* The visitor logs its own errors, and sends a message if more rows may have expired. */
static bool
prune_elsewhere(Oid database)
{
	MgVisit    *visit;
	bool		more;

	if (!mgrepl_database_is_listed(database))
		return false;
	visit = mgrepl_visit_begin(database, "mgrepl_token_prune_this_database", "", 0);
	more = mgrepl_visit_receive(visit, NULL, PRUNE_VISIT_MS) != NULL;
	(void) mgrepl_visit_end(visit, PRUNE_PAUSE_MS);
	return more;
}

/* Returns true if it should be repeated at once.  Nodes that prune at the same time conflict. */
static bool
prune(Oid database)
{
	MemoryContext caller = CurrentMemoryContext;
	volatile bool more = false;

	PG_TRY();
	{
		SetCurrentStatementStartTimestamp();
		StartTransactionCommand();
		more = database == MyDatabaseId ? prune_here() : prune_elsewhere(database);
		CommitTransactionCommand();
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(caller);
		error = CopyErrorData();
		FlushErrorState();
		AbortOutOfAnyTransaction();
		ereport(mgrepl_ddl_may_pass(error) ? DEBUG1 : LOG,
				(errmsg("mgrepl: could not delete expired commit tokens: %s", error->message)));
		FreeErrorData(error);
		more = false;
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller);
	return more;
}

void
mgrepl_token_prune_this_database(void)
{
	if (prune(MyDatabaseId))
		mgrepl_visit_send(mgrepl_visit_caller(), "", 1);
}

/* The databases take turns, with a pause after each one. */
long
mgrepl_token_watch(long pause_ms)
{
	static int64 not_before_us = 0;
	static int	place = 0;
	static Oid	database = InvalidOid;

	for (int i = 0; i < PRUNE_PLACES && !OidIsValid(database); i++)
	{
		place = (place + 1) % PRUNE_PLACES;
		database = pg_atomic_read_u32(&shared->prune_due[place]);
	}
	if (!OidIsValid(database) || !mgrepl_node_takes_work())
		return pause_ms;
	if (mgrepl_now_us() < not_before_us)
		return Min(pause_ms, PRUNE_PAUSE_MS);
	(void) pg_atomic_compare_exchange_u32(&shared->prune_due[place], &(uint32) {database},
										  InvalidOid);
	if (prune(database))
		return 0;
	database = InvalidOid;
	not_before_us = mgrepl_now_us() + PRUNE_PAUSE_MS * INT64CONST(1000);
	return Min(pause_ms, PRUNE_PAUSE_MS);
}
