/*
 * pg/shortcut/state.c - see state.h.
 */
#include "postgres.h"

#include "pg/node/final_error.h"
#include "pg/shortcut/state.h"
#include "pg/util/xact_state.h"

#define IN(state)		(1U << MG_STMT_##state)

#define UNREAD			(IN(NEW) | IN(TOO_EARLY))
#define UNWAITED		(IN(READING) | IN(TOO_LATE))
#define STALE_STATES	(IN(KNOWN_TEXT) | IN(STALE) | IN(GAVE_UP_STALE))
#define GIVEN_UP		(IN(GAVE_UP) | IN(GAVE_UP_STALE))

typedef struct Transition
{
	MgStatementEvent event;
	uint32		from;			/* a set of states */
	MgStatementState to;
} Transition;

/* No row leaves a state in which the statement has given up, so only a rollback ends it. */
static const Transition transitions[] = {
	{MG_ON_READ, UNREAD, MG_STMT_READING},
	{MG_ON_EARLY_SNAPSHOT, IN(NEW), MG_STMT_TOO_EARLY},
	{MG_ON_LATE_REQUEST, IN(READING), MG_STMT_TOO_LATE},
	{MG_ON_WAIT, UNREAD | UNWAITED, MG_STMT_CURRENT},
	{MG_ON_MISSED_WAIT, UNWAITED | IN(CURRENT) | IN(KNOWN_TEXT), MG_STMT_NEW},
	{MG_ON_KNOWN_TEXT, IN(NEW), MG_STMT_KNOWN_TEXT},
	{MG_ON_SUITABLE_PLAN, IN(READING) | IN(CURRENT), MG_STMT_ELIGIBLE},
	{MG_ON_SUITABLE_PLAN, IN(KNOWN_TEXT), MG_STMT_STALE},
	{MG_ON_SKIPPED_LOCK, IN(ELIGIBLE), MG_STMT_UNLOCKED},
	{MG_ON_NEED_FOR_LOCKS, IN(ELIGIBLE), MG_STMT_CURRENT},
	{MG_ON_NEED_FOR_LOCKS, IN(UNLOCKED) | IN(GAVE_UP), MG_STMT_GAVE_UP},
	{MG_ON_NEED_FOR_LOCKS, STALE_STATES, MG_STMT_GAVE_UP_STALE},
};

MgStatementState
mgrepl_statement_state(void)
{
	return (MgStatementState) mgrepl_xact()->statement_state;
}

static bool
is_in(uint32 states)
{
	return (states & (1U << mgrepl_statement_state())) != 0;
}

void
mgrepl_statement_shift(MgStatementEvent event)
{
	for (size_t i = 0; i < lengthof(transitions); i++)
		if (transitions[i].event == event && is_in(transitions[i].from))
		{
			mgrepl_xact()->statement_state = (uint8) transitions[i].to;
			break;
		}
	if (is_in(GIVEN_UP))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access: the statement must lock its rows first"),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
}

bool
mgrepl_statement_skips_locks(void)
{
	return is_in(IN(ELIGIBLE) | IN(UNLOCKED) | IN(STALE));
}

bool
mgrepl_statement_took_shortcut(void)
{
	return is_in(IN(UNLOCKED) | IN(GAVE_UP) | STALE_STATES);
}

bool
mgrepl_statement_is_stale(void)
{
	return is_in(STALE_STATES);
}
