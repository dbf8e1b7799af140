/*
 * bgworkers/verify_repair.h - decides when a node with damaged files (pg/node/damage.h) leaves the
 * cluster for an automatic rebuild.  Only the verifier calls this.
 */
#ifndef MGREPL_VERIFY_REPAIR_H
#define MGREPL_VERIFY_REPAIR_H

#include "postgres.h"

/*
 * Call this at least once a second while the node is damaged and would rebuild itself.  Returns
 * the ID of the view in which it can leave now, or 0.  Logs a lasting reason why it cannot.
 */
extern uint64 mgrepl_verify_repair_view(void);

#endif							/* MGREPL_VERIFY_REPAIR_H */
