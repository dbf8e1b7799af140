/*
 * pg/apply/message.c - see message.h.
 */
#include "postgres.h"

#include "core/buf.h"
#include "pg/apply/message.h"
#include "pg/capture/common_extensions.h"
#include "pg/commit/mark.h"
#include "pg/commit/token.h"
#include "pg/commit/verify_shared.h"
#include "pg/conflict/prepared_advisory.h"
#include "pg/cron/claim.h"
#include "pg/ddl/reconcile/before.h"
#include "pg/ddl/reconcile/built_on.h"
#include "pg/ddl/reconcile/digest.h"
#include "pg/ddl/reconcile/grantors.h"
#include "pg/ddl/reconcile/kept_rows.h"
#include "pg/ddl/reconcile/pending.h"
#include "pg/ddl/reconcile/references.h"
#include "pg/ddl/reconcile/refilled.h"
#include "pg/ddl/reconcile/type_oids.h"
#include "pg/ddl/reconcile/unlogged.h"
#include "pg/followers/progress.h"
#include "pg/node/format.h"
#include "pg/nontable/maintenance.h"
#include "pg/nontable/sequence.h"
#include "pg/nontable/sequence_floor.h"
#include "pg/nontable/sequence_queue.h"
#include "pg/nontable/table_counts.h"
#include "pg/submit/ask.h"
#include "pg/submit/confirm.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/value.h"

void
mgrepl_apply_message(const mg_event *event, mg_seqno seqno)
{
	mg_reader	r;
	int			kind;

	if (mgrepl_ask_note(event))
		return;
	mg_reader_init(&r, event->body, event->len);
	kind = mg_read_u8(&r);
	if (!r.bad && kind == MG_MESSAGE_BALLAST)
		mgrepl_table_counts_note(&r);
	if (!r.bad &&
		(kind == MG_MESSAGE_PLACE || kind == MG_MESSAGE_CHAINS || kind == MG_MESSAGE_BALLAST))
		return;
	if (!r.bad && kind == MG_MESSAGE_ALLOCATION)
	{
		mgrepl_sequence_apply(event, seqno);
		return;
	}
	if (!r.bad && kind == MG_MESSAGE_FLOOR)
		mgrepl_floor_apply(&r);
	if (!r.bad && kind == MG_MESSAGE_SEQUENCE_REQUEST)
		mgrepl_sequence_queue_apply(&r, seqno);
	if (!r.bad && kind == MG_MESSAGE_VERIFY)
		mgrepl_verify_note(event->body, event->len);
	if (!r.bad && kind == MG_MESSAGE_BUILT_ON)
		mgrepl_ddl_note_built_on(&r);
	if (!r.bad && kind == MG_MESSAGE_GRANTORS)
		mgrepl_grantors_note(&r);
	if (!r.bad && kind == MG_MESSAGE_NAMED)
		mgrepl_value_find_named(&r);
	if (!r.bad && kind == MG_MESSAGE_ABOUT_INDEX)
		mgrepl_ddl_note_about_index();
	if (!r.bad && kind == MG_MESSAGE_FENCE)
		mgrepl_token_apply_fence(&r);
	if (!r.bad && (kind == MG_MESSAGE_ANALYZE || kind == MG_MESSAGE_MAINTENANCE))
		mgrepl_maintenance_apply(kind, &r);
	if (!r.bad && kind == MG_MESSAGE_EXTENSIONS)
		mgrepl_common_extensions_apply(&r, seqno);
	if (!r.bad && kind == MG_MESSAGE_CRON)
		mgrepl_cron_apply(&r);
	if (!r.bad && kind == MG_MESSAGE_SLOT)
		mgrepl_progress_apply(&r, seqno);
	if (!r.bad && kind == MG_MESSAGE_ADOPT)
		mgrepl_pending_adopt(&r);
	if (!r.bad && kind == MG_MESSAGE_CONVERSION)
		mgrepl_ddl_apply_conversion(&r);
	if (!r.bad && kind == MG_MESSAGE_REFILLED)
		mgrepl_ddl_forget_emptied();
	if (!r.bad && kind == MG_MESSAGE_FROZEN)
		mgrepl_refilled_apply_frozen(&r);
	if (!r.bad && kind == MG_MESSAGE_RESULT)
		mgrepl_digest_note_result(&r);
	if (!r.bad && kind == MG_MESSAGE_TYPE_OIDS)
		mgrepl_type_oids_compare(&r);
	if (!r.bad && kind == MG_MESSAGE_RELATION_OIDS)
		mgrepl_relation_oids_compare(&r);
	if (!r.bad && kind == MG_MESSAGE_REFERENCES)
		mgrepl_ddl_take_references(&r);
	if (!r.bad && kind == MG_MESSAGE_ADVISORY)
		mgrepl_prepared_advisory_apply(&r);
	if (!r.bad && kind == MG_MESSAGE_CONFIRM)
		mgrepl_confirm_note(seqno);
	if (!r.bad && kind >= MG_MESSAGE_OPTIONAL)
		return;
	if (!r.bad && kind == MG_MESSAGE_DEFINITIONS)
	{
		mgrepl_digest_compare(&r);
		return;
	}
	if (!r.bad && kind == MG_MESSAGE_KEPT_ROWS)
	{
		mgrepl_kept_rows_note(&r);
		return;
	}
	if (!r.bad && kind != MG_MESSAGE_MARK)
		mgrepl_format_reject(psprintf("a writeset has a message of unknown kind %d", kind));
	mgrepl_mark_note(&r);
}
