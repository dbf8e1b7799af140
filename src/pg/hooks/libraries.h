/*
 * pg/hooks/libraries.h - redirects what other libraries do in C.
 */
#ifndef MGREPL_LIBRARIES_H
#define MGREPL_LIBRARIES_H

/* Postmaster, after the last preloaded library.  Also covers those that processes load later. */
extern void mgrepl_libraries_redirect(void);

/* Returns the number of libraries that were redirected after that, including inherited ones. */
extern int	mgrepl_libraries_loaded_later(void);

#endif							/* MGREPL_LIBRARIES_H */
