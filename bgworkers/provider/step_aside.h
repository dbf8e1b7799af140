/*
 * bgworkers/provider/step_aside.h - takes this node out of the cluster while its full disk would
 * stop the writes of all nodes.  core/step_aside.h has the rules.
 */
#ifndef MGREPL_PROVIDER_STEP_ASIDE_H
#define MGREPL_PROVIDER_STEP_ASIDE_H

#include "postgres.h"

/*
 * Returns the number of this node's request for MG_TURN_SPACE, or 0.  "may_ask" is false while the
 * node has another request.
 */
extern uint64 mgrepl_step_aside_request(bool may_ask);

/* Call this after the core has the request.  It shuts the provider down if the turn is granted. */
extern void mgrepl_step_aside_tend(void);

/*
 * Call this at the start, with a new core.  If the previous provider has stepped aside, it waits
 * until the node is to return or a session gives a command.  The core is then new again.
 */
extern void mgrepl_step_aside_wait(void);

/* Takes an addressed message. */
extern void mgrepl_step_aside_receive(const char *bytes, size_t len);

#endif							/* MGREPL_PROVIDER_STEP_ASIDE_H */
