/*
 * pg/util/run_as.h - runs code under another role or other settings, and restores both.
 *
 *		MG_RUN_AS(owner, MG_RUN_RESTRICTED);
 *		{
 *			mgrepl_run_set("search_path", "pg_catalog");
 *			...
 *		}
 *		MG_END_RUN();
 *
 * The block is a PG_TRY block: do not leave it with return, break, continue or goto, and do not
 * nest it with another one in the same function.  An error restores the role and all settings
 * before any caller catches it, so that needs no subtransaction.
 *
 * If the code ends the transaction, the block's settings end there too.  Variables that were
 * changed with MG_RUN_ASSIGN() keep their values until the end of the block.
 *
 * For the settings that a worker keeps until it exits, see pg/util/session.h.
 */
#ifndef MGREPL_RUN_AS_H
#define MGREPL_RUN_AS_H

#include "postgres.h"

/* Also undoes the code's own SET commands.  Otherwise they last, as in a function. */
#define MG_RUN_UNDO_SETS	0x01

/* The code cannot change the role, as in a SECURITY DEFINER function. */
#define MG_RUN_DEFINER		0x02

/* A security-restricted operation, for the code of another user.  Implies MG_RUN_UNDO_SETS. */
#define MG_RUN_RESTRICTED	0x04

/* search_path selects the same schemas as for the previous role (pg/util/acting.h). */
#define MG_RUN_SAME_PATH	0x08

/* Text is not converted to the client's encoding.  The client is not notified. */
#define MG_RUN_SERVER_ENCODING	0x10

/* FORCE ROW LEVEL SECURITY does not apply to the role's own tables. */
#define MG_RUN_NO_FORCED_RLS	0x20

#define MG_RUN_VARIABLES_MAX	3

/* The state to restore.  Its fields are private to run_as.c. */
typedef struct MgRun
{
	int			flags;
	LocalTransactionId transaction;
	SubTransactionId subtransaction;
	int			guc_level;		/* 0 outside a transaction */
	bool		has_switched;
	Oid			role;
	int			sec_context;
	Oid			session_user;	/* invalid unless it was changed */
	bool		session_user_is_superuser;
	int			client_encoding;
	int			n_variables;
	struct
	{
		void	   *address;
		size_t		size;
		uint64		bytes;
	}			variables[MG_RUN_VARIABLES_MAX];
} MgRun;

/* With InvalidOid, the role and the security context stay.  The block may use "this_run". */
#define MG_RUN_AS(role, flags) \
	do { \
		MgRun		this_run; \
		mgrepl_run_begin(&this_run, (role), (flags)); \
		PG_TRY()

#define MG_RUN_WITH_SETTINGS(flags)	MG_RUN_AS(InvalidOid, flags)

#define MG_END_RUN() \
		PG_CATCH(); \
		{ \
			mgrepl_run_abort(&this_run); \
			PG_RE_THROW(); \
		} \
		PG_END_TRY(); \
		mgrepl_run_end(&this_run); \
	} while (0)

/*
 * Changes a setting until the innermost block or subtransaction ends.  Needs a transaction, and
 * checks no privilege.
 */
extern void mgrepl_run_set(const char *name, const char *value);

/*
 * Assigns a variable for the rest of the block.  For a setting, that is fast, needs no transaction,
 * calls no hook, and is not reported to the client.  Do it before the block runs other code.
 */
#define MG_RUN_ASSIGN(variable, value) \
	(mgrepl_run_save(&this_run, (void *) &(variable), sizeof(variable)), (variable) = (value))

/* Replaces the session user, the role and the security context for the rest of the block. */
extern void mgrepl_run_switch_session(MgRun *run, Oid session_user, Oid role, int sec_context);

/*
 * Call these two directly only if the code does not fit into one block.  After an error, the caller
 * must then roll back, and must not call mgrepl_run_end().
 */
extern void mgrepl_run_begin(MgRun *run, Oid role, int flags);
extern void mgrepl_run_end(const MgRun *run);

/* For the macros above. */
extern void mgrepl_run_save(MgRun *run, void *variable, size_t size);
extern void mgrepl_run_abort(const MgRun *run);

/* Like SET LOCAL and SET, but without a privilege check.  They need no block. */
extern void mgrepl_set_local(const char *name, const char *value);
extern void mgrepl_set_session(const char *name, const char *value);

/* Like SET with the privileges of a role.  A failure is reported at elevel, and returns false. */
extern bool mgrepl_set_session_as(Oid role, const char *name, const char *value, int elevel);

#endif							/* MGREPL_RUN_AS_H */
