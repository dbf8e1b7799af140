/*
 * pg/util/own_server.h - reaches this server's postmaster as a client would.
 */
#ifndef MGREPL_UTIL_OWN_SERVER_H
#define MGREPL_UTIL_OWN_SERVER_H

#include "postgres.h"

/* Returns a palloc'd line of postmaster.pid (utils/pidfile.h), or an empty string. */
extern char *mgrepl_own_server_line(int number);

/*
 * Starts to connect to the postmaster's first socket, and returns a nonblocking descriptor that
 * the caller must close.  Returns -1 otherwise; errno is then EAGAIN if the backlog is full.
 */
extern int	mgrepl_own_server_connect(void);

#endif							/* MGREPL_UTIL_OWN_SERVER_H */
