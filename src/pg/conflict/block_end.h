/*
 * pg/conflict/block_end.h - the cancel of a brute-force abort spares the statement that ends a block.
 *
 * Drivers count on it that COMMIT, ROLLBACK and PREPARE TRANSACTION end their block, also
 * with an error.  A cancel that meets one of them before it has run leaves the block open.
 * The sender of a signal cannot know what its victim will run when that arrives.  So the
 * victim ignores the cancel while it runs nothing that could take long.  The sender repeats it.
 *
 * SAVEPOINT is spared too, because JDBC's autosave sends one as part of rollback().
 */
#ifndef MGREPL_BLOCK_END_H
#define MGREPL_BLOCK_END_H

#include "postgres.h"

/*
 * From _PG_init.  `is_lost` says whether the present transaction has to roll back for another
 * node; it is called in a signal handler.  All other transactions take each cancel.
 */
extern void mgrepl_block_end_install(bool (*is_lost) (void));

/* From the ClientAuthentication hook: starts to filter the cancel requests of this session. */
extern void mgrepl_block_end_start_session(void);

/* The client has bound such a statement, and not executed it yet.  A rollback would drop its portal. */
extern bool mgrepl_block_end_is_bound(void);

/* COMMIT or PREPARE TRANSACTION has run: an error ends the block from here on, and the commit may take long. */
extern void mgrepl_block_end_has_run(void);

#endif							/* MGREPL_BLOCK_END_H */
