/*
 * pg/groups/atomic.h - commits a transaction in all clusters that it has written, or in none.
 */
#ifndef MGREPL_GROUPS_ATOMIC_H
#define MGREPL_GROUPS_ATOMIC_H

/* Call before this process first uses a link.  Idempotent. */
extern void mgrepl_atomic_install(void);

#endif							/* MGREPL_GROUPS_ATOMIC_H */
