/*
 * pg/node/drain.h - whether this server accepts new sessions: mgrepl.drain, and the postmaster.
 */
#ifndef MGREPL_DRAIN_H
#define MGREPL_DRAIN_H

#include "postgres.h"

/* Call this before the prefix of mgrepl's settings is reserved. */
extern void mgrepl_drain_define(void);

extern bool mgrepl_is_drained(void);

/* May this role log in to a server that takes no application sessions?  It need not exist. */
extern bool mgrepl_role_is_administrator(const char *user);

/* After authentication, and before each statement.  Both can end the session. */
extern void mgrepl_drain_start_session(const char *user);
extern void mgrepl_drain_before_statement(void);

extern bool mgrepl_server_is_stopping(void);

#endif							/* MGREPL_DRAIN_H */
