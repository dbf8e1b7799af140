/*
 * bgworkers/provider/step_aside.h - keeps this node out of the cluster while its full disk would
 * stop the writes of all nodes.  core/step_aside.h has the rules.
 */
#ifndef MGREPL_PROVIDER_STEP_ASIDE_H
#define MGREPL_PROVIDER_STEP_ASIDE_H

/*
 * Call this at the start, with a new core.  If the previous provider has stepped aside, it waits
 * until the node is to return or a session gives a command.  The core is then new again.
 */
extern void mgrepl_step_aside_wait(void);

#endif							/* MGREPL_PROVIDER_STEP_ASIDE_H */
