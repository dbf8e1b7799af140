/*
 * sim/commit/guards.h - checks core/guard, in the seeds that have readers.
 */
#ifndef MG_SIM_GUARDS_H
#define MG_SIM_GUARDS_H

#include "sim/sim.h"

/* Call the first function after the seed has chosen its locks and leases. */
extern void guards_begin(world *w, bool has_leases);
extern void guards_end(world *w);

/* After each round of a host, before its effects */
extern void guards_publish(world *w, const sim_host *h);

/* Sessions of these two hosts hold conflicting row or table locks. */
extern void guards_note_double_lock(world *w, int a, uint64_t a_resets, int b, uint64_t b_resets);

/* The host's session with the leader has ended, and "resets" counts these ends. */
extern void guards_note_reset(world *w, int host, uint64_t resets);

/* The host's provider is paused or goes on.  One host's clock may stop with it. */
extern void guards_pause(world *w, sim_host *h);
extern void guards_resume(world *w, sim_host *h);
extern bool guards_stop_clock(const world *w, const sim_host *h);

/* Notes a read under a lease.  Returns true if the host's clock may have stopped in that lease. */
extern bool guards_note_read(world *w, const sim_host *h, bool is_stale);

/* For a transaction's last writeset: may add one key, and returns further flags for its entry. */
extern uint8_t guards_submit(world *w, const sim_host *h, uint64_t trx, mg_key *keys, uint32_t *n);

/* For the first delivery of a seqno */
extern void guards_check_entry(world *w, mg_seqno seqno);

#endif							/* MG_SIM_GUARDS_H */
