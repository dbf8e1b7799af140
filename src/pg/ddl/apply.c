/*
 * pg/ddl/apply.c - the surroundings in which a node runs a statement of another node
 * (pg/writeset/statement.h).
 *
 * An applier is the server's superuser and has settings and a clock of its own.
 * For the time of a statement it takes on what the origin's session had:
 *
 *	 session user, current user   so that SESSION_USER, CURRENT_USER and all checks
 *	                              of rights say what they said there
 *	 time                         now() and 'now' are the origin's
 *	 settings                     those that change what a statement means, and the
 *	                              session's own ones (names with a dot, and resources)
 *
 * What the statement calls cannot leave this: with SECURITY_LOCAL_USERID_CHANGE
 * neither SET ROLE nor SET SESSION AUTHORIZATION nor set_config() of either
 * works, and with SECURITY_RESTRICTED_OPERATION nothing can be left to run at the
 * end of the transaction, as the applier itself (deferred triggers, cursors).  Nothing that it sets, prepares, locks, listens to or makes in a
 * temporary schema is left behind.
 *
 * check_function_bodies is off: the origin has looked at the body, and what it
 * names may exist in the origin's session only.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "commands/async.h"
#include "commands/prepare.h"
#include "commands/sequence.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "storage/lock.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "core/writeset.h"
#include "pg/catalog/ddl_text.h"
#include "pg/ddl/apply.h"
#include "pg/ddl/constants.h"
#include "pg/ddl/plan/databases.h"
#include "pg/ddl/prepare.h"
#include "pg/ddl/reconcile/changes.h"
#include "pg/ddl/reconcile/digest.h"
#include "pg/ddl/reconcile/grantors.h"
#include "pg/ddl/reconcile/type_oids.h"
#include "pg/ddl/reconcile/versions.h"
#include "pg/ddl/retry.h"
#include "pg/ddl/run.h"
#include "pg/patch/process.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/util/session.h"
#include "pg/writeset/environment.h"
#include "pg/writeset/statement.h"

/*
 * What search_path goes back to, as if it were a setting: scripts of extensions ask for it
 * (postgis_topology), or say RESET.
 */

static Oid
known_role(const char *name)
{
	Oid			role = get_role_oid(name, true);

	if (!OidIsValid(role))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("role \"%s\" used by a replicated statement does not exist on this node", name),
				 errhint("Roles must be the same on every node.")));
	return role;
}

/*
 * Where it says already what it should say nothing is set: some settings can be
 * read but not set.  Before its library is loaded anybody can set anything under
 * a name with a dot, and here the library may be loaded: so the session's user
 * must be one who may set it.  For a locale or time zone that this machine lacks,
 * see pg/writeset/environment.h.
 */
static void
take_setting(const char *name, const char *value, Oid role)
{
	const char *present = GetConfigOption(name, true, false);

	if (strcmp(name, "mgrepl.database") == 0)
	{
		mgrepl_database_set_origin(value);
		return;
	}
	if (strcmp(name, PATH_AFTER_RESET) == 0)
	{
		mgrepl_session_reset_path(value);
		return;
	}
	if (strcmp(name, MG_ZONE_RULES) == 0)
	{
		mgrepl_environment_compare_zones(value);
		return;
	}
	if (strcmp(name, "default_tablespace") == 0)
		value = mgrepl_ddl_usable_tablespace(value);

	/* An equal search_path must be set too, or PATH_AFTER_RESET would replace it. */
	if (present != NULL ? strcmp(present, value) == 0 && strcmp(name, "search_path") != 0 : strchr(name, '.') == NULL)
		return;
	if (!mgrepl_set_session_as(role, name, value, DEBUG1) && strchr(name, '.') == NULL)
		mgrepl_environment_lacks(name, value);
}

/*
 * Raises an error if this node would read a string constant differently from the origin, because
 * PostgreSQL 19 cannot turn standard_conforming_strings off.  In a trial, that refuses the statement.
 */
static void
require_same_strings(const char *origin_value, const char *sql)
{
	bool		differs = strcmp(origin_value, "off") == 0 && MgStandardStrings;

	mgrepl_versions_note_other_strings(differs);
	if (differs && mgrepl_ddl_depends_on_strings(sql))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("PostgreSQL %d cannot read a backslash in a string with standard_conforming_strings off; use E'...'",
						MG_PG_MAJOR)));
}

static void
take_settings(const MgStatement *st)
{
	Oid			session_user = known_role(st->session_user);

	for (int i = 0; i < st->n_settings; i++)
	{
		take_setting(st->names[i], st->values[i], i < st->n_checked ? GetUserId() : session_user);
		if (strcmp(st->names[i], "standard_conforming_strings") == 0)
			require_same_strings(st->values[i], st->sql);
	}
}

void
mgrepl_ddl_take_settings(const uint8 *body, uint32 len)
{
	mg_event	event = {.type = MG_EVENT_STATEMENT,.body = body,.len = len};
	MgStatement *st = palloc0(sizeof(MgStatement));

	mgrepl_statement_decode(&event, st);
	take_settings(st);
}

/* Runs the statement with the roles, settings and time of its origin.  The caller restores the time. */
static void
run_as_on_origin(const MgStatement *st)
{
	Oid			session_user = known_role(st->session_user);
	Oid			role = known_role(st->role);

	mgrepl_database_set_origin("");
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		take_settings(st);
		mgrepl_run_set("check_function_bodies", "off");
		mgrepl_run_switch_session(&this_run, session_user, role, mgrepl_ddl_sec_context(st->sql));
		mgrepl_process_set_timestamps(st->xact_start, st->statement_start);
		mgrepl_digest_begin_applied();
		mgrepl_ddl_travelling = st->sql;
		mgrepl_type_oids_restore((MgTypeOids) {.seed = st->type_seed});
		mgrepl_grantors_begin();
		if (st->from_1_0)
			mgrepl_ddl_run_unchanged(st->sql);
		else
			mgrepl_ddl_run(st->sql);
		mgrepl_changes_hash_contents();
		mgrepl_versions_examine(st->sql);
	}
	MG_END_RUN();
}

/* What a function that the statement called may have left in this session. */
static void
forget_session_state(void)
{
	Oid			temp;
	Oid			temp_toast;

	GetTempNamespaceState(&temp, &temp_toast);
	if (OidIsValid(temp))
		ResetTempTableNamespace();
	DropAllPreparedStatements();
	Async_UnlistenAll();
	LockReleaseAll(USER_LOCKMETHOD, true);
	ResetSequenceCaches();
}

static void
apply_error_context(void *arg)
{
	errcontext("statement replicated from another node");
}

void
mgrepl_ddl_apply(const mg_event *event)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl statement", ALLOCSET_DEFAULT_SIZES);
	MemoryContext outer_context = MemoryContextSwitchTo(context);
	ErrorContextCallback callback = {.previous = error_context_stack,.callback = apply_error_context};
	MgStatement *st = palloc0(sizeof(MgStatement));
	TimestampTz xact_start = GetCurrentTransactionStartTimestamp();
	TimestampTz statement_start = GetCurrentStatementStartTimestamp();
	Oid			role = GetUserId();
	Oid			session_user = GetSessionUserId();

	error_context_stack = &callback;
	mgrepl_statement_decode(event, st);
	PG_TRY();
	{
		run_as_on_origin(st);
	}
	PG_FINALLY();
	{
		/* None of this can fail. */
		mgrepl_ddl_travelling = NULL;
		mgrepl_statement_type_seed = InvalidOid;
		mgrepl_grantors_end();
		mgrepl_versions_note_other_strings(false);
		mgrepl_ddl_end_run();
		mgrepl_process_set_timestamps(xact_start, statement_start);
		mgrepl_session_reset_path(NULL);
	}
	PG_END_TRY();
	MG_ASSERT(GetUserId() == role && GetSessionUserId() == session_user);
	forget_session_state();
	error_context_stack = callback.previous;
	MemoryContextSwitchTo(outer_context);
	MemoryContextDelete(context);
}
