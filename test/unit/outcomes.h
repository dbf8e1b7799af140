/*
 * test/unit/outcomes.h - names of certification results and events, and a count of orphans.
 */
#ifndef MG_TEST_OUTCOMES_H
#define MG_TEST_OUTCOMES_H

#include "core/cert.h"
#include "core/trx.h"

static inline const char *
mg_verdict_name(mg_verdict verdict)
{
	switch (verdict)
	{
		case MG_VERDICT_NONE:
			return "none";
		case MG_VERDICT_PASS:
			return "pass";
		case MG_VERDICT_CONFLICT:
			return "conflict";
		case MG_VERDICT_RESERVED:
			return "reserved";
		case MG_VERDICT_TOO_OLD:
			return "too old";
	}
	return "unknown verdict";
}

static inline const char *
mg_trx_event_name(mg_trx_event event)
{
	switch (event)
	{
		case MG_TRX_SUBMIT:
			return "submit";
		case MG_TRX_TAKE:
			return "take";
		case MG_TRX_PASS:
			return "pass";
		case MG_TRX_FAIL:
			return "fail";
		case MG_TRX_REFUSE:
			return "refuse";
		case MG_TRX_LOSE:
			return "lose";
		case MG_TRX_ENTER:
			return "enter";
		case MG_TRX_COMMIT:
			return "commit";
		case MG_TRX_GIVE_UP:
			return "give up";
		case MG_TRX_END:
			return "end";
		case MG_TRX_EVENT_COUNT:
			break;
	}
	return "?";
}

/* The server does the same with atomic variables, before and after it follows an edge. */
static inline void
mg_orphans_before(mg_orphans *orphans, mg_trx_orphan what, mg_seqno seqno)
{
	switch (what)
	{
		case MG_ORPHAN_NONE:
		case MG_ORPHAN_UNCOUNT:
			return;
		case MG_ORPHAN_COUNT:
			orphans->in_flight++;
			return;
		case MG_ORPHAN_RAISE:
		case MG_ORPHAN_SETTLE:
			if (seqno > orphans->upto)
				orphans->upto = seqno;
			return;
	}
}

static inline void
mg_orphans_after(mg_orphans *orphans, mg_trx_orphan what)
{
	switch (what)
	{
		case MG_ORPHAN_NONE:
		case MG_ORPHAN_COUNT:
		case MG_ORPHAN_RAISE:
			return;
		case MG_ORPHAN_UNCOUNT:
		case MG_ORPHAN_SETTLE:
			MG_ASSERT(orphans->in_flight > 0);
			orphans->in_flight--;
			return;
	}
}

#endif							/* MG_TEST_OUTCOMES_H */
