/*
 * pg/patch/internals.h - start-up checks of what mgrepl assumes about PostgreSQL's internals.
 */
#ifndef MGREPL_INTERNALS_H
#define MGREPL_INTERNALS_H

/*
 * Call first, in any process that loads the library.  Raises ERROR if the server is too old: the
 * functions of pg/util/late_symbols.h may be missing then.
 */
extern void mgrepl_internals_check_release(void);

/* Call before mgrepl changes anything in the server.  Raises FATAL if an assumption is false. */
extern void mgrepl_internals_check(void);

/*
 * Call after mgrepl has replaced functions of the server.  Raises FATAL, now or when shared
 * memory is initialized, if another preloaded library replaces one of them too.
 */
extern void mgrepl_internals_check_replacements(void);

/* From the shmem_startup hook: the part of that check which needs all libraries to be loaded. */
extern void mgrepl_internals_check_at_shmem_startup(void);

#endif							/* MGREPL_INTERNALS_H */
