/*
 * pg/util/xact_state.c - see xact_state.h.
 *
 * The reset happens at the first use in a transaction, so it does not depend on the order of
 * callbacks or on how the last transaction ended.
 */
#include "postgres.h"

#include "storage/proc.h"

#include "pg/util/compat.h"
#include "pg/util/xact_state.h"

MgXactState *
mgrepl_xact(void)
{
	static MgXactState state;
	static volatile LocalTransactionId owner = InvalidLocalTransactionId;
	LocalTransactionId lxid = MyProc != NULL ? MgProcLxid(MyProc) : InvalidLocalTransactionId;

	if (owner != lxid || !LocalTransactionIdIsValid(lxid))
	{
		memset(&state, 0, sizeof(state));
		pg_compiler_barrier();
		owner = lxid;
	}
	return &state;
}
