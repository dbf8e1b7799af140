/*
 * pg/writeset/circumstances.h - finds the circumstances on which the action after an apply error
 * depends (MG_IF_* in pg/node/error_policy.h).
 *
 * MG_IF_UNFIT and MG_IF_OTHER_RULES depend on the writeset, so a process that runs a trial adds
 * them itself.  The caller must not hold status_lock.
 */
#ifndef MGREPL_WRITESET_CIRCUMSTANCES_H
#define MGREPL_WRITESET_CIRCUMSTANCES_H

#include "pg/node/error_policy.h"

/* For the provider, which must not wait for a tablespace: all except MG_IF_NO_VOLUME. */
extern uint32 mgrepl_circumstances_of_node(void);

/* Also inspects the tablespaces.  Returns 0 for a conflict, on which no circumstance bears. */
extern uint32 mgrepl_circumstances_of_error(MgErrorClass error_class);

#endif							/* MGREPL_WRITESET_CIRCUMSTANCES_H */
