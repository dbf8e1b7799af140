/*
 * pg/ddl/unlogged_evidence.c - see unlogged_evidence.h.
 *
 * The question: u32 the number of the database, text schema, text name, i64 last_value, u8
 * is_called.  The last two are 0 for a table.  A worker that fails gives no answer.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_sequence.h"
#include "nodes/makefuncs.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/catalog/unlogged.h"
#include "pg/catalog/unlogged_gate.h"
#include "pg/ddl/unlogged_evidence.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/nontable/sequence.h"
#include "pg/submit/ask.h"
#include "pg/util/session.h"

/* The worker's lock request makes later writers wait, so it is brief. */
#define LOCK_TIMEOUT	"2s"

/* The objections */
#define HAS_MORE		"more"
#define CANNOT_TELL		"unknown"

typedef struct Position
{
	int64		last_value;
	bool		is_called;
} Position;

/* The key is the question's number.  No limit is needed: a node asks one question at a time. */
static MgWorkKind answerers = {
	.type = "mgrepl unlogged check",.function = "mgrepl_unlogged_answer_main"
};

/* A query would run as a superuser, and the owner could give the sequence's name to a view. */
static Position
read_position(Oid relid)
{
	Relation	relation = relation_open(relid, NoLock);
	Position	position = {0};

	if (relation->rd_rel->relkind == RELKIND_SEQUENCE)
		mgrepl_sequence_read(relation, &position.last_value, &position.is_called);
	relation_close(relation, NoLock);
	return position;
}

/* ---- the node that asks ---- */

MgOthersHave
mgrepl_unlogged_ask_others(Oid relid)
{
	static mg_buf question;		/* kept, so that an error leaks nothing */
	Position	position;
	MgObjection objection;

	/* The lock ends before the wait, because another node may convert the relation meanwhile. */
	LockRelationOid(relid, AccessShareLock);
	position = read_position(relid);
	(void) mgrepl_ask_begin(&question, MG_QUESTION_UNLOGGED);
	mg_buf_put_u32(&question, mgrepl_database_number());
	mg_buf_put_text(&question, get_namespace_name(get_rel_namespace(relid)));
	mg_buf_put_text(&question, get_rel_name(relid));
	mg_buf_put_u64(&question, (uint64) position.last_value);
	mg_buf_put_u8(&question, position.is_called);
	UnlockRelationOid(relid, AccessShareLock);
	if (!mgrepl_ask(&question, &objection))
		return mgrepl_ask_all_agree(&question) ? MG_OTHERS_HAVE_NOTHING : MG_OTHERS_UNKNOWN;
	return strcmp(objection.what, HAS_MORE) == 0 ? MG_OTHERS_HAVE_MORE : MG_OTHERS_UNKNOWN;
}

/* ---- the node that answers ---- */

static bool
is_beyond(Oid sequence, Position other)
{
	Position	own = read_position(sequence);
	HeapTuple	row = SearchSysCacheCopy1(SEQRELID, ObjectIdGetDatum(sequence));

	if (!HeapTupleIsValid(row))
		elog(ERROR, "cache lookup failed for sequence %u", sequence);
	if (own.last_value == other.last_value)
		return own.is_called && !other.is_called;
	if (((Form_pg_sequence) GETSTRUCT(row))->seqincrement > 0)
		return own.last_value > other.last_value;
	return own.last_value < other.last_value;
}

/* Returns the objection.  The lock waits for all transactions that have written here. */
static const char *
examine(mg_reader *question)
{
	uint32		database = mg_read_u32(question);
	char		schema[NAMEDATALEN];
	char		name[NAMEDATALEN];
	Position	other;
	Oid			relid;

	mg_read_text(question, schema, sizeof(schema));
	mg_read_text(question, name, sizeof(name));
	other.last_value = (int64) mg_read_u64(question);
	other.is_called = mg_read_u8(question) != 0;
	if (!mg_reader_done(question) || database != mgrepl_database_number())
		return CANNOT_TELL;

	relid = RangeVarGetRelid(makeRangeVar(schema, name, -1), ShareLock, true);
	if (!OidIsValid(relid) || !mgrepl_unlogged_is_pending(relid) ||
		!RELKIND_HAS_STORAGE(get_rel_relkind(relid)))
		return CANNOT_TELL;
	if (get_rel_relkind(relid) == RELKIND_SEQUENCE ? is_beyond(relid, other) :
		mgrepl_unlogged_has_rows(relid))
		return HAS_MORE;
	mgrepl_unlogged_close(relid);
	return "";
}

void
mgrepl_unlogged_answer_main(const MgWork *work)
{
	MgQuestion	asked;
	mg_reader	question;
	const char *objection;

	if (!mgrepl_ask_content(work->key, &asked, &question))
		return;
	mgrepl_session_override("lock_timeout", LOCK_TIMEOUT);
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	objection = examine(&question);
	PopActiveSnapshot();
	CommitTransactionCommand();

	/* The answer waits for its turn, which an applier may need the lock for. */
	StartTransactionCommand();
	mgrepl_ask_answer(work->key, objection);
	CommitTransactionCommand();
}

/* Before this node's sessions refuse a closed relation, its answer would promise nothing. */
void
mgrepl_unlogged_start_answer(mg_reader *question, uint64 number)
{
	MgWork		work = {
		.kind = &answerers,.key = number,
		.database = mgrepl_database_by_number(mg_read_u32(question))
	};

	if (!mgrepl_node_takes_work())
		return;
	if (question->bad || !OidIsValid(work.database) || !mgrepl_unlogged_is_ruled_out() ||
		mgrepl_work_start(work, NULL) == MG_WORK_REFUSED)
		mgrepl_ask_answer(number, CANNOT_TELL);
}
