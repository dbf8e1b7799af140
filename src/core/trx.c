/*
 * core/trx.c - the table of a transaction's life; see trx.h.
 *
 * One line is one edge.  What is not here cannot happen.
 */
#include "core/trx.h"

static const mg_trx_edge edges[] = {
	/* from, event, to, told, orphan */
	{MG_TRX_EXECUTING, MG_TRX_SUBMIT, MG_TRX_SUBMITTED, MG_TOLD_NOTHING, MG_ORPHAN_NONE},

	{MG_TRX_SUBMITTED, MG_TRX_TAKE, MG_TRX_SENT, MG_TOLD_NOTHING, MG_ORPHAN_NONE},
	/* The provider will find it given up, and not send it. */
	{MG_TRX_SUBMITTED, MG_TRX_GIVE_UP, MG_TRX_ABANDONED, MG_TOLD_NOT_SENT, MG_ORPHAN_COUNT},

	{MG_TRX_SENT, MG_TRX_PASS, MG_TRX_PASSED, MG_TOLD_NOTHING, MG_ORPHAN_NONE},
	{MG_TRX_SENT, MG_TRX_FAIL, MG_TRX_FAILED, MG_TOLD_NOTHING, MG_ORPHAN_NONE},
	{MG_TRX_SENT, MG_TRX_REFUSE, MG_TRX_REFUSED, MG_TOLD_NOTHING, MG_ORPHAN_NONE},
	{MG_TRX_SENT, MG_TRX_LOSE, MG_TRX_UNKNOWN, MG_TOLD_NOTHING, MG_ORPHAN_NONE},
	{MG_TRX_SENT, MG_TRX_GIVE_UP, MG_TRX_ABANDONED, MG_TOLD_UNKNOWN, MG_ORPHAN_COUNT},

	{MG_TRX_PASSED, MG_TRX_ENTER, MG_TRX_TURN, MG_TOLD_NOTHING, MG_ORPHAN_NONE},
	{MG_TRX_PASSED, MG_TRX_GIVE_UP, MG_TRX_REPLAY, MG_TOLD_REPLAYED, MG_ORPHAN_RAISE},
	/* A reservation: there is nothing to commit. */
	{MG_TRX_PASSED, MG_TRX_END, MG_TRX_EXECUTING, MG_TOLD_NOTHING, MG_ORPHAN_NONE},

	{MG_TRX_TURN, MG_TRX_COMMIT, MG_TRX_COMMITTED, MG_TOLD_COMMITTED, MG_ORPHAN_NONE},
	/* An error of the local commit. */
	{MG_TRX_TURN, MG_TRX_GIVE_UP, MG_TRX_REPLAY, MG_TOLD_REPLAYED, MG_ORPHAN_RAISE},

	{MG_TRX_COMMITTED, MG_TRX_END, MG_TRX_EXECUTING, MG_TOLD_NOTHING, MG_ORPHAN_NONE},
	{MG_TRX_REPLAY, MG_TRX_END, MG_TRX_EXECUTING, MG_TOLD_NOTHING, MG_ORPHAN_NONE},
	{MG_TRX_FAILED, MG_TRX_END, MG_TRX_EXECUTING, MG_TOLD_ROLLED_BACK, MG_ORPHAN_NONE},
	{MG_TRX_REFUSED, MG_TRX_END, MG_TRX_EXECUTING, MG_TOLD_NOT_SENT, MG_ORPHAN_NONE},
	/* No orphan: the node takes no writes before all of its earlier life is committed here. */
	{MG_TRX_UNKNOWN, MG_TRX_END, MG_TRX_EXECUTING, MG_TOLD_UNKNOWN, MG_ORPHAN_NONE},

	{MG_TRX_ABANDONED, MG_TRX_TAKE, MG_TRX_EXECUTING, MG_TOLD_NOTHING, MG_ORPHAN_UNCOUNT},
	{MG_TRX_ABANDONED, MG_TRX_PASS, MG_TRX_EXECUTING, MG_TOLD_NOTHING, MG_ORPHAN_SETTLE},
	{MG_TRX_ABANDONED, MG_TRX_FAIL, MG_TRX_EXECUTING, MG_TOLD_NOTHING, MG_ORPHAN_UNCOUNT},
	{MG_TRX_ABANDONED, MG_TRX_REFUSE, MG_TRX_EXECUTING, MG_TOLD_NOTHING, MG_ORPHAN_UNCOUNT},
	{MG_TRX_ABANDONED, MG_TRX_LOSE, MG_TRX_EXECUTING, MG_TOLD_NOTHING, MG_ORPHAN_UNCOUNT},
};

const mg_trx_edge *
mg_trx_edges(size_t *n)
{
	*n = sizeof(edges) / sizeof(edges[0]);
	return edges;
}

const mg_trx_edge *
mg_trx_edge_of(mg_trx_state from, mg_trx_event event)
{
	MG_ASSERT(from < MG_TRX_STATE_COUNT && event < MG_TRX_EVENT_COUNT);
	for (size_t i = 0; i < sizeof(edges) / sizeof(edges[0]); i++)
		if (edges[i].from == from && edges[i].event == event)
			return &edges[i];
	return NULL;
}

const char *
mg_trx_state_name(mg_trx_state state)
{
	switch (state)
	{
		case MG_TRX_EXECUTING:
			return "executing";
		case MG_TRX_SUBMITTED:
			return "submitted";
		case MG_TRX_SENT:
			return "sent";
		case MG_TRX_PASSED:
			return "passed";
		case MG_TRX_TURN:
			return "turn";
		case MG_TRX_COMMITTED:
			return "committed";
		case MG_TRX_FAILED:
			return "failed";
		case MG_TRX_REFUSED:
			return "refused";
		case MG_TRX_UNKNOWN:
			return "unknown";
		case MG_TRX_ABANDONED:
			return "abandoned";
		case MG_TRX_REPLAY:
			return "replay";
		case MG_TRX_STATE_COUNT:
			break;
	}
	return "?";
}
