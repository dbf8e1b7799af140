/*
 * pg/submit/login.h - repeats the checks of a login that used catalogs not known to be current.
 *
 * PostgreSQL authenticates a client with this node's catalogs, which may lack a change that the
 * cluster has committed.  A login never waits for the cluster.  It is "pending" until the node has
 * committed all that was acknowledged before it.  The catalogs then decide:
 *
 *	PENDING -> ADMITTED		the role could still log in as it did; nothing is checked again
 *	PENDING -> refused		the role is gone, or its password, VALID UNTIL, LOGIN, REPLICATION or
 *							CONNECT forbids that login; the session ends
 *
 * The notifier decides as early as it can, so that a later change ends no session.  A session that
 * needs the result sooner decides itself.  The first decision stands.
 *
 * A pending session writes no replicated data.  The exception is the bootstrap superuser without a
 * password, which must be able to repair a stalled cluster.  Only the notifier checks that login.
 * Nor does a pending session read such data, unless it has logged in as a superuser, who may have
 * to save the data of a node that will never catch up.
 * See docs/decisions/0113.
 */
#ifndef MGREPL_SUBMIT_LOGIN_H
#define MGREPL_SUBMIT_LOGIN_H

#include "postgres.h"

#include "libpq/libpq-be.h"

extern Size mgrepl_login_shmem_size(void);
extern void mgrepl_login_shmem_init(void);

/*
 * Call after a successful authentication, before anything accepts invalidation messages.  Until
 * then, the catalog cache holds the password that was verified.
 */
extern void mgrepl_login_start_session(const Port *port);

/* ---- in a session; each of these raises FATAL if the login is refused ---- */

/* Call before a statement.  Decides if that needs no wait, and returns false if it would. */
extern bool mgrepl_login_check(void);

/* Call when the node has committed a read index that this session has obtained for a statement. */
extern void mgrepl_login_check_current(void);

/*
 * Call before a write; mgrepl_commit_require_ready() does.  Waits as mgrepl_read_index_wait() does
 * with MG_READ_UNTIL_STALLED, and raises 57P03 if the node does not catch up.
 */
extern void mgrepl_login_require(void);

/* Returns true if this session must call the next function before it reads replicated data. */
extern bool mgrepl_login_bars_reads(void);

/* As mgrepl_login_require(), for such a read. */
extern void mgrepl_login_require_reader(void);

/*
 * For emit_log_hook.  Returns true for the warning that the password of an invitation expires soon,
 * and keeps it from the client.  Such a password is short-lived by design.
 */
extern bool mgrepl_login_drops_message(ErrorData *edata);

/* ---- in the notifier ---- */

/*
 * Call outside a transaction.  Decides the pending logins that it can, and terminates the refused
 * sessions.  Returns the milliseconds until the next call, at most "pause_ms".
 */
extern long mgrepl_login_watch(long pause_ms);

#endif							/* MGREPL_SUBMIT_LOGIN_H */
