/*
 * sst/session.h - the settings of mgrepl's own sessions.
 *
 * The settings of a server, a database or a role are meant for applications.  Background workers
 * (pg/util/session.h), connections between nodes and mgreplctl replace those listed here.  A name
 * that a server does not know is skipped, so the lists serve every version of PostgreSQL and
 * mgrepl, and a server without the library.
 */
#ifndef MG_SST_SESSION_H
#define MG_SST_SESSION_H

/* In optimistic mode, locks stay on one node, and a node that lags still answers. */
#define MG_SESSION_WAITS \
	{"statement_timeout", "0"}, \
	{"lock_timeout", "0"}, \
	{"idle_in_transaction_session_timeout", "0"}, \
	{"idle_session_timeout", "0"}, \
	{"transaction_timeout", "0"}, \
	{"mgrepl.mode", "optimistic"}

#define MG_SESSION_TRANSACTIONS \
	{"default_transaction_isolation", "read committed"}, \
	{"default_transaction_read_only", "off"}, \
	{"default_transaction_deferrable", "off"}

/* For a caller that needs a server session of its own anyway, even through a pooler. */
#define MG_SESSION_ANY_BACKEND	0

/*
 * Returns the statements that apply the settings, to be sent as one simple query.  The text is
 * valid until the next call.  The query returns one value: the applied settings in the syntax of
 * PGOPTIONS, for a program that connects to the same server.
 *
 * Pass PQbackendPID().  A pooler reports a process ID of its own, and the query then changes
 * nothing: the pooler might give the server session to an application next.
 */
extern const char *mg_session_sql(int backend_pid);

#endif							/* MG_SST_SESSION_H */
