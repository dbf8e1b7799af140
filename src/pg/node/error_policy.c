/*
 * pg/node/error_policy.c - see error_policy.h.
 *
 * test/t/consistency/690_error_policy.pl fails for a rule that none of its cases reaches.
 */
#include "postgres.h"

#include "pg/node/damage.h"
#include "pg/node/error_policy.h"
#include "pg/patch/error_texts.h"

#define IS(name)	(1U << MG_ERROR_##name)

#define ANY			(IS(CLASS_COUNT) - 1)
#define CONFLICTS	(IS(CONFLICT) | IS(CANCELED))	/* the resolver cancels appliers */
#define SHORTAGES	(IS(DISK_FULL) | IS(RESOURCE))
#define DAMAGES		(IS(READ_FAILED) | IS(DAMAGE))

#define ALWAYS		0

/* The first match counts, and the last rule of each phase matches everything. */
const MgErrorRule mgrepl_error_rules[] = {

	/* A remedy would make a passing fault permanent, or hide damage. */
	{MG_PHASE_STATEMENT, CONFLICTS | SHORTAGES | DAMAGES, ALWAYS, MG_ACTION_RETRY},
	{MG_PHASE_STATEMENT, ANY, ALWAYS, MG_ACTION_WORK_AROUND},

	/* An earlier writeset can be the cause of any error. */
	{MG_PHASE_BEFORE_TURN, CONFLICTS, ALWAYS, MG_ACTION_RETRY},
	{MG_PHASE_BEFORE_TURN, ANY, ALWAYS, MG_ACTION_AWAIT_TURN},

	{MG_PHASE_TURN, CONFLICTS, ALWAYS, MG_ACTION_RETRY},
	{MG_PHASE_TURN, SHORTAGES | IS(IN_USE) | IS(MACHINE), ALWAYS, MG_ACTION_WAIT},
	{MG_PHASE_TURN, ANY, MG_IF_NO_VOLUME, MG_ACTION_WAIT},

	/* I/O errors get some time to pass, and unlimited time while there is no donor. */
	{MG_PHASE_TURN, IS(READ_FAILED), MG_IF_IO_IS_RECENT, MG_ACTION_WAIT},
	{MG_PHASE_TURN, IS(READ_FAILED), MG_IF_HAS_DONOR, MG_ACTION_LEAVE},
	{MG_PHASE_TURN, IS(READ_FAILED), ALWAYS, MG_ACTION_WAIT},
	{MG_PHASE_TURN, IS(DAMAGE), ALWAYS, MG_ACTION_LEAVE},

	/* Damage can cause any error, because a page of zeros hides its rows. */
	{MG_PHASE_TURN, ANY, MG_IF_DOUBTED, MG_ACTION_LEAVE},
	{MG_PHASE_TURN, ANY, ALWAYS, MG_ACTION_VOTE},

	{MG_PHASE_DRAFT, CONFLICTS, ALWAYS, MG_ACTION_RETRY},
	{MG_PHASE_DRAFT, ANY, ALWAYS, MG_ACTION_ABSTAIN},

	{MG_PHASE_TRIAL, CONFLICTS, ALWAYS, MG_ACTION_RETRY},

	/* To overrule a node, the operator desyncs it. */
	{MG_PHASE_TRIAL, ANY, MG_IF_DESYNCED, MG_ACTION_ABSTAIN},

	/* With other time zone rules the node could wait forever, because its own may be right. */
	{MG_PHASE_TRIAL, IS(RESOURCE), MG_IF_OTHER_RULES, MG_ACTION_REFUSE},

	/* The rules below assume that the error recurs at the seqno, which this one need not do. */
	{MG_PHASE_TRIAL, IS(DIFFERENCE), ALWAYS, MG_ACTION_REFUSE},

	/* A reader blocks DDL as on one server, whatever the state of its node's data. */
	{MG_PHASE_TRIAL, IS(READER), ALWAYS, MG_ACTION_REFUSE},
	{MG_PHASE_TRIAL, IS(DISK_FULL), MG_IF_FULL_MINORITY, MG_ACTION_ABSTAIN},

	/*
	 * A minority can wait at the writeset, but a waiting majority would stop the cluster.  A
	 * missing volume causes no permanent error, so mounting it would not end that wait.
	 */
	{MG_PHASE_TRIAL, ANY, MG_IF_UNFIT, MG_ACTION_OBJECT},
	{MG_PHASE_TRIAL, IS(PERMANENT), MG_IF_NO_VOLUME, MG_ACTION_REFUSE},
	{MG_PHASE_TRIAL, ANY, MG_IF_NO_VOLUME, MG_ACTION_OBJECT},

	/*
	 * If the error recurs at the seqno, these nodes wait or leave, as MG_PHASE_TURN decides.  An
	 * abstention lets a majority do so, and therefore requires a donor.
	 */
	{MG_PHASE_TRIAL, DAMAGES, MG_IF_HAS_DONOR, MG_ACTION_ABSTAIN},
	{MG_PHASE_TRIAL, DAMAGES, ALWAYS, MG_ACTION_OBJECT},
	{MG_PHASE_TRIAL, IS(PERMANENT) | IS(EXIT), MG_IF_DAMAGED | MG_IF_HAS_DONOR, MG_ACTION_ABSTAIN},
	{MG_PHASE_TRIAL, ANY, MG_IF_DOUBTED, MG_ACTION_OBJECT},

	/* It is better to refuse a transaction than to lose an intact node. */
	{MG_PHASE_TRIAL, ANY, ALWAYS, MG_ACTION_REFUSE},

	/* After an abstention, the next statement of the command repeats the work in its trial. */
	{MG_PHASE_STEP, IS(CONFLICT), ALWAYS, MG_ACTION_RETRY},
	{MG_PHASE_STEP, IS(CANCELED), ALWAYS, MG_ACTION_REFUSE},
	{MG_PHASE_STEP, IS(DISK_FULL), MG_IF_FULL_MINORITY, MG_ACTION_ABSTAIN},
	{MG_PHASE_STEP, DAMAGES, ALWAYS, MG_ACTION_ABSTAIN},
	{MG_PHASE_STEP, ANY, MG_IF_NO_VOLUME, MG_ACTION_ABSTAIN},
	{MG_PHASE_STEP, ANY, MG_IF_DOUBTED, MG_ACTION_ABSTAIN},
	{MG_PHASE_STEP, ANY, ALWAYS, MG_ACTION_REFUSE},
};

const int	mgrepl_n_error_rules = lengthof(mgrepl_error_rules);

const MgErrorRule *
mgrepl_error_rule(MgApplyPhase phase, MgErrorClass error_class, uint32 circumstances)
{
	const MgErrorRule *rule = mgrepl_error_rules;

	while (rule->phase != phase || (rule->classes & (1U << error_class)) == 0 ||
		   (rule->circumstances & ~circumstances) != 0)
	{
		rule++;
		MG_ASSERT(rule < mgrepl_error_rules + mgrepl_n_error_rules);
	}
	return rule;
}

MgErrorClass
mgrepl_error_class(const ErrorData *error)
{
	/* Any role can choose the SQLSTATE of such an error, and no wait would end it. */
	if (mgrepl_error_is_from_raise(error))
		return MG_ERROR_PERMANENT;
	if (mgrepl_error_shows_damage(error))
		return mgrepl_damage_kind_of(error) == MG_DAMAGE_IO ?
			MG_ERROR_READ_FAILED : MG_ERROR_DAMAGE;
	switch (error->sqlerrcode)
	{
		case ERRCODE_LOCK_NOT_AVAILABLE:
			return MG_ERROR_CONFLICT;
		case ERRCODE_QUERY_CANCELED:
			return MG_ERROR_CANCELED;
		case ERRCODE_DISK_FULL:
			return MG_ERROR_DISK_FULL;
		case ERRCODE_OBJECT_IN_USE:
		case ERRCODE_READ_ONLY_SQL_TRANSACTION:
			return MG_ERROR_IN_USE;
		default:
			break;
	}
	switch (ERRCODE_TO_CATEGORY(error->sqlerrcode))
	{
		case ERRCODE_TRANSACTION_ROLLBACK:
			return MG_ERROR_CONFLICT;
		case ERRCODE_INSUFFICIENT_RESOURCES:
		case ERRCODE_OPERATOR_INTERVENTION:
		case ERRCODE_SYSTEM_ERROR:
			return MG_ERROR_RESOURCE;
		default:
			break;
	}

	/* Regular expressions, ICU and libxml report a failed allocation with other SQLSTATEs. */
	if (error->saved_errno == ENOMEM)
		return MG_ERROR_RESOURCE;
	return mgrepl_error_blames_machine(error) ? MG_ERROR_MACHINE : MG_ERROR_PERMANENT;
}
