/*
 * pg/nontable/logical_message.c - see logical_message.h.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_LOGICAL, which earlier versions pass over, u32 length of
 * the prefix, the prefix, the content.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "fmgr.h"
#include "replication/message.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"

#include "core/buf.h"
#include "pg/nontable/logical_message.h"
#include "pg/patch/builtins.h"
#include "pg/util/compat.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/consumers.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/value.h"

/* In pg_proc of all versions; their names in fmgroids.h are not the same. */
#define EMIT_TEXT	3577
#define EMIT_BYTEA	3578

static void
capture(const char *prefix, const bytea *content)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */

	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_LOGICAL);
	mg_buf_put_u32(&body, (uint32) strlen(prefix));
	mg_buf_put(&body, prefix, strlen(prefix));
	mg_buf_put(&body, VARDATA_ANY(content), VARSIZE_ANY_EXHDR(content));
	mgrepl_capture_beside_rows(MG_EVENT_MESSAGE, &body);
}

/* Text and bytea are alike. */
static Datum
shared_emit(PG_FUNCTION_ARGS)
{
	bool		is_transactional = PG_GETARG_BOOL(0);
	Datum		place;

	if (!is_transactional && mgrepl_ddl_is_replicated_here() && mgrepl_has_remote_consumers())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a non-transactional logical message cannot be replicated"),
				 errdetail("The database has a cluster slot, or a slot on another node, whose "
						   "consumer would miss the message."),
				 errhint("Use a transactional message, or SET mgrepl.replicate = off to write it "
						 "on this node only.")));
	place = pg_logical_emit_message_bytea(fcinfo);
	if (is_transactional && mgrepl_ddl_is_replicated_here())
		capture(text_to_cstring(PG_GETARG_TEXT_PP(1)), PG_GETARG_BYTEA_PP(2));
	return place;
}

void
mgrepl_logical_message_install(void)
{
	static const MgReplacement replacements[] = {
		{EMIT_TEXT, shared_emit},
		{EMIT_BYTEA, shared_emit},
	};

	mgrepl_builtins_replace(replacements, lengthof(replacements));
}

bool
mgrepl_logical_message_is(const mg_event *event)
{
	return event->type == MG_EVENT_MESSAGE && event->len > 0 && event->body[0] == MG_MESSAGE_LOGICAL;
}

void
mgrepl_logical_message_apply(const mg_event *event)
{
	mg_reader	r;
	uint32		len;
	const uint8 *prefix;
	char	   *name;

	mg_reader_init(&r, event->body + 1, event->len - 1);
	len = mg_read_u32(&r);
	prefix = mg_read_bytes(&r, len);
	if (prefix == NULL || memchr(prefix, '\0', len) != NULL)
		mgrepl_value_damaged("a logical message");
	if (wal_level < MG_DECODING_WAL_LEVEL)
		return;					/* nobody can read it here */
	name = pnstrdup((const char *) prefix, len);
	(void) MgLogLogicalMessage(name, (const char *) r.p, mg_reader_left(&r));
	pfree(name);
}
