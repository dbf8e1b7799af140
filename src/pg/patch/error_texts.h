/*
 * pg/patch/error_texts.h - recognizes PostgreSQL's errors and queries by their text.
 *
 * Use the SQLSTATE where it suffices.  Any code that depends on the message, detail, context,
 * function name or file name of an error, or on the text of an internal query, belongs in this
 * module.  internals.c searches the server executable for the texts at start-up, and
 * test/t/ddl/176_error_texts.pl provokes each error.
 *
 * The predicates do not allocate memory or raise errors, so error context callbacks can use them.
 *
 * Probe: error_texts.
 */
#ifndef MGREPL_PATCH_ERROR_TEXTS_H
#define MGREPL_PATCH_ERROR_TEXTS_H

#include "postgres.h"

/* ---- errors; these work in any language ---- */

/* A lock wait ended by lock_timeout or a deadlock.  NOWAIT and RAISE have the same SQLSTATEs. */
extern bool mgrepl_error_is_lock_wait(const ErrorData *error);

/* An object that was specified by OID does not exist. */
extern bool mgrepl_error_is_missing_oid(const ErrorData *error);

/* A child table or partition defines a CHECK constraint differently from its parent. */
extern bool mgrepl_error_is_check_mismatch(const ErrorData *error);

/* The detail names a temporary schema, as in a list of dependent objects. */
extern bool mgrepl_error_names_temp_schema(const ErrorData *error);

/* ALTER TABLE ... CLUSTER ON did not find its index, or cannot use it. */
extern bool mgrepl_error_is_cluster_on(const ErrorData *error);

/* A warning about the password of a login, from PostgreSQL 19 on.  Test 229 provokes it. */
extern bool mgrepl_error_is_login_warning(const ErrorData *error);

/* The log message for a cancel request that matches no session.  Test 294 provokes it. */
extern bool mgrepl_error_is_unmatched_cancel(const ErrorData *error);

/* A system call failed. */
extern bool mgrepl_error_is_system_call(const ErrorData *error);

/* The server could not assign a transaction ID or a MultiXactId. */
extern bool mgrepl_error_is_wraparound(const ErrorData *error);

/* A shared library could not be loaded. */
extern bool mgrepl_error_is_library_load(const ErrorData *error);

/* Raised by pg_read_file() or a related function. */
extern bool mgrepl_error_is_from_file_function(const ErrorData *error);

/* Raised by a procedural language itself, not by a statement that it executed. */
extern bool mgrepl_error_is_from_language(const ErrorData *error);

/*
 * Raised by PL/pgSQL itself, as by RAISE, with which any role can choose any SQLSTATE.  An error
 * that a function catches and raises again unchanged does not count.
 */
extern bool mgrepl_error_is_from_raise(const ErrorData *error);

/* Returns a palloc'd copy of the first name in the message, or NULL. */
extern char *mgrepl_error_first_name(const ErrorData *error);

/* ---- errors that show damaged data files; these work in any language ---- */

/*
 * How strongly an error shows that this server's files are damaged, in ascending order.  Only
 * errors that PostgreSQL's storage code has raised count: RAISE, remote servers and mgrepl itself
 * use the same SQLSTATEs.
 */
typedef enum MgDamageEvidence
{
	MG_EVIDENCE_NONE = 0,
	MG_EVIDENCE_VALUE,			/* a bad compressed value or XID, which can also be an input */
	MG_EVIDENCE_STRUCTURE,		/* a missing file, block or TOAST chunk, or a malformed index page.
								 * A user's function can cause some of these on intact files. */
	MG_EVIDENCE_PAGE			/* an invalid page or an I/O error, which SQL cannot cause */
} MgDamageEvidence;

extern MgDamageEvidence mgrepl_error_damage_evidence(const ErrorData *error);

/* Does this errno of a failed read or open blame the medium or the file system's structures? */
extern bool mgrepl_errno_is_damage(int error_number);

/* A base backup could not read a file, or found a wrong checksum. */
extern bool mgrepl_error_is_backup_read(const ErrorData *error);

/* ---- errors; these require messages in English, which appliers have ---- */

/*
 * The machine lacks a library or one of its functions, a dictionary file, a locale, a time zone or
 * a build option.  A misspelled name gives the same error, so ask only about work that has
 * succeeded on another node.
 */
extern bool mgrepl_error_blames_machine(const ErrorData *error);

/* If permission for a tablespace was denied, returns its name within the message; else NULL. */
extern const char *mgrepl_error_denied_tablespace(const ErrorData *error);

/* The evidence is MG_EVIDENCE_PAGE, or MG_EVIDENCE_STRUCTURE outside any user's function. */
extern bool mgrepl_error_shows_damage(const ErrorData *error);

/* The planner failed to inline an SQL function. */
extern bool mgrepl_error_is_from_inlining(const ErrorData *error);

/* Do these concatenated error contexts report that about the named function?  Allocates memory. */
extern bool mgrepl_error_context_inlines(const char *contexts, const char *function);

/* ---- foreign key queries of ri_triggers.c ---- */

/* The query that finds and locks the row which a key refers to, or a row which refers to a key. */
extern bool mgrepl_query_is_fk_row_check(const char *sql);

/* The query that checks all rows when a foreign key is validated or a partition is detached. */
extern bool mgrepl_query_is_fk_table_check(const char *sql);

/* ---- for the start-up check ---- */

typedef struct MgServerText
{
	const char *text;
	size_t		len;			/* bytes to search for */
} MgServerText;

extern const MgServerText mgrepl_server_texts[];
extern const size_t mgrepl_n_server_texts;

#endif							/* MGREPL_PATCH_ERROR_TEXTS_H */
