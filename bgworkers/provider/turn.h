/*
 * bgworkers/provider/turn.h - passes requests for the turn to the core, and publishes the answers.
 *
 * A request is that of a session (pg/node/turn.h), or else the verifier's request to leave for an
 * automatic repair, or else that of a full node to step aside (step_aside.h).
 */
#ifndef MGREPL_PROVIDER_TURN_H
#define MGREPL_PROVIDER_TURN_H

/* Call this whenever the status has been published. */
extern void mgrepl_provider_tend_turn(void);

/* Replaces that while the provider has no core: tells sessions that this node is not a member. */
extern void mgrepl_provider_waive_turn(void);

#endif							/* MGREPL_PROVIDER_TURN_H */
