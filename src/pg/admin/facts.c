/*
 * pg/admin/facts.c - see facts.h.
 *
 * How: as pg/submit/ask.h asks before a statement.  A question goes through the order, which
 * reaches every member and nobody else; each member's notifier answers by messages of
 * its own.  Nothing is sent while nobody asks, and what is told is what is so now.
 *
 * Every node, the one that asks too, is described by its notifier: what a session has set
 * for itself, or its role, would else pass for a difference.
 *
 * Rejected: connections to the other servers.  They need an address, a role and a password
 * that many clusters have for donors only, or not at all.
 *
 * An answer is one of pg/submit/ask.c, which objects to nothing, with more behind that: i64 the
 * member's clock, u8 last part, then for each fact text kind, text name, text value.  Nodes of
 * the version before take neither question nor answer amiss.
 *
 * A question from outside the main database ends with u32 the number of that database.  A visitor
 * then adds its extensions and local schema changes, in its encoding and with HERE before the kind.
 */
#include "postgres.h"

#ifdef __GLIBC__
#include <gnu/libc-version.h>
#endif
#include <sys/statvfs.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "commands/extension.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "core/wire.h"
#include "pg/access/issuer.h"
#include "pg/admin/facts.h"
#include "pg/config/files.h"
#include "pg/config/follow.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/node/upgrade.h"
#include "pg/submit/ask.h"
#include "pg/submit/reservation.h"
#include "pg/util/compat.h"
#include "pg/util/extension.h"
#include "pg/util/guc.h"
#include "pg/util/recode.h"
#include "pg/util/visit.h"
#include "pg/util/waits.h"
#include "pg/util/zones.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

#define WAIT_MS			5000	/* for all members together */
#define EXIT_MS			500		/* for a visitor to exit */
#define LOOK_MS			5L
#define PART_BYTES		6000	/* a message has room for this and one fact more */
#define LAST_AT			23		/* byte of an answer that says so */
#define CLOCK_MS		1000	/* a difference below this is none */
#define FACT_BYTES		1024
#define UNREAD_MS		(WAIT_MS + 500) /* unread answers are kept from other databases this long */
#define TURN_MS			(6 * WAIT_MS)	/* limit of the wait for questions about other databases */
#define START_SECS		60		/* the postmaster loads its zones before it sets PgStartTime */
#define HERE			"."

PG_FUNCTION_INFO_V1(mgrepl_fact_rows);

static MgFacts *
facts(void)
{
	return &mgrepl_shared->facts;
}

/* ---- answers ---- */

static void
begin_part(mg_buf *body, uint64 number)
{
	mg_buf_reset(body);
	mg_buf_put_u8(body, MG_MESSAGE_ANSWER);
	mg_buf_put_u64(body, number);
	mg_buf_put_u32(body, mgrepl_shared->self_id);
	mg_buf_put_text(body, "");
	mg_buf_put_u64(body, (uint64) GetCurrentTimestamp());
	mg_buf_put_u8(body, 0);
}

static void
end_part(mg_buf *body, uint32 asker, bool last)
{
	body->data[LAST_AT] = last;
	if (asker == mgrepl_shared->self_id)
		mgrepl_ask_note_facts(body->data, (uint32) body->len);
	else
		mgrepl_ask_say(body);
}

static void
put_fact(mg_buf *body, const char *kind, const char *name, const char *value)
{
	mg_buf_put_text(body, kind);
	mg_buf_put_text(body, name);
	mg_buf_put_text(body, value != NULL ? value : "");
}

void
mgrepl_facts_of_zones(void)
{
	const char *summary = mgrepl_zones_summary_in_use();

	mgrepl_visit_send(mgrepl_visit_caller(), summary, strlen(summary) + 1);
}

/* Only a new process has the zones that a new session would have. */
static const char *
visit_for_zones(void)
{
	MgVisit    *visit = mgrepl_visit_begin(MyDatabaseId, "mgrepl_facts_of_zones", "", 0);
	const char *reply = mgrepl_visit_receive(visit, NULL, WAIT_MS);
	const char *summary = reply != NULL ? pstrdup(reply) : NULL;

	(void) mgrepl_visit_end(visit, EXIT_MS);
	if (summary == NULL)
		elog(ERROR, "could not read the time zone rules of this server");
	return summary;
}

/* The rules in use can differ from the files only if these have changed since the server's start. */
static void
put_zone_fact(void *body)
{
	static struct
	{
		uint64		stamp;
		char		summary[MG_REASON_BYTES_MAX];
	}			known;
	MgZoneFiles files = mgrepl_zones_inspect_files();

	if (files.stamp != known.stamp)
	{
		bool		are_older = files.changed_at < timestamptz_to_time_t(PgStartTime) - START_SECS;

		strlcpy(known.summary, are_older ? mgrepl_zones_summary() : visit_for_zones(),
				sizeof(known.summary));
		known.stamp = files.stamp;
	}
	put_fact(body, "version", "time zone rules", known.summary);
}

/* What SQL cannot tell. */
static void
put_own_facts(mg_buf *body)
{
	MgShared   *s = mgrepl_shared;
	struct statvfs fs;

	if (statvfs(mgrepl_gcache_dir, &fs) == 0)
		put_fact(body, "own", "room for the log", psprintf(UINT64_FORMAT, (uint64) fs.f_bavail * fs.f_frsize));
	put_fact(body, "own", "certificate", mgrepl_issuer_describe());
	if (mgrepl_issuer_is_chosen())
		put_fact(body, "own", "certificate is chosen", "yes");
	if (!mgrepl_upgrade_has_switched())
		put_fact(body, "own", "upgrade is incomplete", "yes");
#ifdef __GLIBC__
	put_fact(body, "version", "glibc, which sorts texts", gnu_get_libc_version());
#endif
	if (mgrepl_try_to_look(put_zone_fact, body) != NULL)
		put_fact(body, "version", "time zone rules", "unreadable");
	LWLockAcquire(s->status_lock, LW_SHARED);
	for (uint32 i = 0; i < s->n_members; i++)
		if (!s->members[i].self && s->members[i].silent_ms > mgrepl_suspect_timeout_ms)
			put_fact(body, "deaf", s->members[i].name, psprintf(INT64_FORMAT, s->members[i].silent_ms));
	LWLockRelease(s->status_lock);
}

/* Returns the kind, name and value of each fact, as a flat list of strings. */
static List *
query_facts(const char *sql)
{
	MemoryContext caller = CurrentMemoryContext;
	List	   *texts = NIL;

	if (SPI_connect() != SPI_OK_CONNECT || SPI_execute(sql, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the facts of this node");
	MemoryContextSwitchTo(caller);
	for (uint64 i = 0; i < SPI_processed; i++)
		for (int column = 1; column <= 3; column++)
		{
			char	   *text = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, column);

			texts = lappend(texts, text != NULL ? text : "");
		}
	SPI_finish();
	return texts;
}

void
mgrepl_facts_of_this_database(void)
{
	ListCell   *cell;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());

	/* Without the extension, any user could have created a function of that name. */
	if (OidIsValid(get_extension_oid(OWN_EXTENSION, true)))
		foreach(cell, query_facts("SELECT '" HERE "' || kind, name, value FROM mgrepl.database_facts()"))
			mgrepl_visit_send(mgrepl_visit_caller(), lfirst(cell), strlen(lfirst(cell)) + 1);
	AbortCurrentTransaction();
}

static List *
visit_for_facts(Oid database)
{
	MgVisit    *visit = mgrepl_visit_begin(database, "mgrepl_facts_of_this_database", "", 0);
	List	   *texts = NIL;
	const char *text;
	const ErrorData *error;

	while ((text = mgrepl_visit_receive(visit, NULL, WAIT_MS)) != NULL)
		texts = lappend(texts, pstrdup(text));
	error = mgrepl_visit_end(visit, EXIT_MS);
	if (error != NULL)
		mgrepl_visit_raise(database, error);
	return texts;
}

static void
tell(mg_buf *body, uint64 number, uint32 asker, Oid database)
{
	List	   *texts = query_facts("SELECT kind, name, value FROM mgrepl.facts()");
	ListCell   *cell;

	foreach(cell, mgrepl_config_facts())
	{
		ConfigVariable *fact = lfirst(cell);

		texts = list_concat(texts, list_make3("own", fact->name, fact->value));
	}
	if (OidIsValid(database))
		texts = list_concat(texts, visit_for_facts(database));
	begin_part(body, number);
	put_own_facts(body);
	for (int i = 0; i + 2 < list_length(texts); i += 3)
	{
		if (body->len > PART_BYTES)
		{
			end_part(body, asker, false);
			begin_part(body, number);
		}
		put_fact(body, list_nth(texts, i), list_nth(texts, i + 1), list_nth(texts, i + 2));
	}
	end_part(body, asker, true);
}

void
mgrepl_facts_answer(mg_reader *question, uint64 number)
{
	uint32		asker = mg_read_u32(question);
	Oid			database = mg_reader_done(question) ? InvalidOid : mgrepl_database_oid_of(mg_read_u32(question));
	mg_buf		body = {0};

	/* A joiner comes by questions of long ago, and cannot answer either. */
	if (!mg_reader_done(question) || (mgrepl_clustered() && !mgrepl_node_takes_work()))
		return;
	PG_TRY();
	{
		tell(&body, number, asker, database);
	}
	PG_FINALLY();
	{
		mg_buf_free(&body);
	}
	PG_END_TRY();
}

/* ---- the node that asks ---- */

/* Of those that are heard: how many have not said all?  The caller has status_lock. */
static int
count_missing(void)
{
	MgShared   *s = mgrepl_shared;
	int			missing = 0;

	if (s->n_members == 0)
		return !mgrepl_facts_has_answered(facts(), s->self_id);
	for (uint32 i = 0; i < s->n_members; i++)
	{
		const MgMemberInfo *m = &s->members[i];

		/* One that has just started answers in a moment. */
		missing += m->role == MG_ROLE_DATA && (m->self || m->silent_ms <= mgrepl_suspect_timeout_ms) && !mgrepl_facts_has_answered(facts(), m->id);
	}
	return missing;
}

/* Makes the next question, unless one is under way; false then. */
static bool
begin_question(mg_buf *question, uint32 database)
{
	MgFacts    *q = facts();
	uint64		number = mgrepl_ask_begin(question, MG_QUESTION_FACTS);
	bool		mine;

	mg_buf_put_u32(question, mgrepl_shared->self_id);
	if (database != 0)
		mg_buf_put_u32(question, database);
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	if (q->number == 0)
		mine = true;
	else if (q->database == database)
		mine = count_missing() == 0 || TimestampDifferenceExceeds(q->asked_at, GetCurrentTimestamp(), WAIT_MS);
	else
		mine = q->is_read || TimestampDifferenceExceeds(q->asked_at, GetCurrentTimestamp(), UNREAD_MS);
	if (mine)
	{
		q->number = number;
		q->database = database;
		q->is_read = false;
		q->asked_at = GetCurrentTimestamp();
		q->n_answered = 0;
		q->len = 0;
	}
	LWLockRelease(mgrepl_shared->status_lock);
	return mine;
}

/* To all members, and to this node's own notifier. */
static void
ask(const mg_buf *question)
{
	mg_event	event = {.type = MG_EVENT_MESSAGE,.body = question->data,.len = (uint32) question->len};

	if (mgrepl_clustered())
		mgrepl_ask_say(question);
	(void) mgrepl_ask_note(&event);
}

/* ---- rows ---- */

typedef struct Answers
{
	TimestampTz asked_at;
	uint32		len;
	uint8	   *bytes;
	uint32		n_members;
	MgMemberInfo members[MG_MEMBERS_MAX];
	bool		complete[MG_MEMBERS_MAX];
} Answers;

/* The caller has status_lock. */
static void
copy_answers(Answers *a)
{
	MgShared   *s = mgrepl_shared;
	MgFacts    *q = facts();

	q->is_read = true;
	a->asked_at = q->asked_at;
	a->len = q->len;
	memcpy(a->bytes, q->bytes, q->len);
	a->n_members = s->n_members;
	memcpy(a->members, s->members, sizeof(a->members));
	if (a->n_members == 0)
	{
		a->n_members = 1;
		a->members[0] = (MgMemberInfo) {.id = s->self_id,.role = MG_ROLE_DATA,.self = true};
		strlcpy(a->members[0].name, mgrepl_node_name, sizeof(a->members[0].name));
	}
	for (uint32 i = 0; i < a->n_members; i++)
		a->complete[i] = mgrepl_facts_has_answered(q, a->members[i].id);
}

/*
 * Copied as soon as all are there: the next session's question may throw them away.  Returns false
 * if the current question is about another database.
 */
static bool
wait_for_answers(Answers *a, uint32 database)
{
	TimestampTz until = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), WAIT_MS);

	for (;;)
	{
		bool		is_other;
		bool		done;

		LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
		is_other = facts()->database != database;
		done = !is_other && (count_missing() == 0 || GetCurrentTimestamp() >= until);
		if (done)
			copy_answers(a);
		LWLockRelease(mgrepl_shared->status_lock);
		if (done || is_other)
			return done;
		mgrepl_sleep(LOOK_MS, MG_WAIT_ANSWER);
	}
}

static Answers *
collect_answers(void)
{
	static mg_buf question;
	TimestampTz start = GetCurrentTimestamp();
	uint32		database = mgrepl_database_number();
	Answers    *a = palloc0(sizeof(Answers));

	a->bytes = palloc(MGREPL_FACTS_BYTES);
	for (;;)
	{
		if (begin_question(&question, database))
			ask(&question);
		if (wait_for_answers(a, database))
			return a;
		if (TimestampDifferenceExceeds(start, GetCurrentTimestamp(), TURN_MS))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("sessions in other databases are querying the members"),
					 errhint("Try again.")));
		mgrepl_sleep(LOOK_MS, MG_WAIT_ANSWER);
	}
}

static void
put_row(ReturnSetInfo *rsinfo, const char *node, const char *kind, const char *name, const char *value)
{
	Datum		values[] = {CStringGetTextDatum(node), CStringGetTextDatum(kind), CStringGetTextDatum(name), CStringGetTextDatum(value)};
	bool		nulls[4] = {false};

	tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
}

static void
put_fact_row(ReturnSetInfo *rsinfo, const char *node, const char *kind, const char *name, const char *value)
{
	if (kind[0] == HERE[0])
		kind++;
	else if (!mgrepl_in_main_database())
	{
		Oid			source = mgrepl_replicated_database();

		name = mgrepl_recode(name, source);
		value = mgrepl_recode(value, source);
		if (strcmp(kind, "schema") == 0 || strcmp(kind, "extension") == 0)
			name = psprintf("%s in %s", name, quote_identifier(mgrepl_recode(mgrepl_database, source)));
	}
	put_row(rsinfo, node, kind, name, value);
}

/* The answer was written between the question and its arrival; a clock that says otherwise is another one. */
static const char *
clock_text(TimestampTz asked_at, TimestampTz theirs, TimestampTz received_at)
{
	int64		ahead_ms = (theirs - received_at) / 1000;
	int64		behind_ms = (asked_at - theirs) / 1000;

	if (ahead_ms > CLOCK_MS)
		return psprintf("%.1f s ahead", (double) ahead_ms / 1000);
	if (behind_ms > CLOCK_MS)
		return psprintf("%.1f s behind", (double) behind_ms / 1000);
	return "as the others";
}

static void
put_answer(ReturnSetInfo *rsinfo, const Answers *a, const uint8 *body, uint32 len, TimestampTz received_at)
{
	const char *node = NULL;
	uint32		member;
	TimestampTz theirs;
	mg_reader	r;

	mg_reader_init(&r, body, len);
	(void) mg_read_u8(&r);
	(void) mg_read_u64(&r);
	member = mg_read_u32(&r);
	(void) mg_read_u16(&r);
	theirs = (TimestampTz) mg_read_u64(&r);
	for (uint32 i = 0; i < a->n_members && node == NULL; i++)
		if (a->members[i].id == member)
			node = a->members[i].name;
	if (node == NULL)
		return;					/* it is no member any more */
	if (mg_read_u8(&r) != 0)
		put_row(rsinfo, node, "node", "clock", clock_text(a->asked_at, theirs, received_at));
	while (!r.bad && !mg_reader_done(&r))
	{
		char		kind[FACT_BYTES];
		char		name[FACT_BYTES];
		char		value[FACT_BYTES];

		mg_read_text(&r, kind, sizeof(kind));
		mg_read_text(&r, name, sizeof(name));
		mg_read_text(&r, value, sizeof(value));
		if (!r.bad)
			put_fact_row(rsinfo, node, kind, name, value);
	}
}

/* fact_rows(): what every node says of itself */
Datum
mgrepl_fact_rows(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	Answers    *a;
	int64		received_at;
	uint32		len;

	mgrepl_require_database();
	if (RecoveryInProgress() || mgrepl_capture_pending() || mgrepl_reservation_exists())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot query the members %s", RecoveryInProgress() ? "during recovery" : "in a transaction that has written data"),
				 errhint("Run the query in a separate transaction on a member of the cluster.")));
	InitMaterializedSRF(fcinfo, 0);
	if (mgrepl_clustered())
		mgrepl_commit_require_ready();	/* else others would wait for the answers to what is never asked */
	a = collect_answers();
	for (uint32 at = 0; at < a->len; at += sizeof(len) + sizeof(received_at) + len)
	{
		memcpy(&len, a->bytes + at, sizeof(len));
		memcpy(&received_at, a->bytes + at + sizeof(len), sizeof(received_at));
		put_answer(rsinfo, a, a->bytes + at + sizeof(len) + sizeof(received_at), len, received_at);
	}
	for (uint32 i = 0; i < a->n_members; i++)
		if (a->members[i].role == MG_ROLE_DATA)
			put_row(rsinfo, a->members[i].name, "node", "answer", a->complete[i] ? "complete" :
					a->members[i].synced ? "none within 5 s" : "not yet, it joins");
	return (Datum) 0;
}
