/*
 * pg/writeset/statement.h - the statement event: the text, and what travels with it.
 *
 * Event body: u8 version, text session user, text current user, u64 start of
 * the transaction and u64 of the statement (PostgreSQL's microseconds), u16
 * number of settings, each text name and text value, u32 length, SQL.
 * Format 1, of release 1.0, has neither the session user nor the two times.
 */
#ifndef MGREPL_STATEMENT_H
#define MGREPL_STATEMENT_H

#include "postgres.h"
#include "datatype/timestamp.h"
#include "nodes/pg_list.h"

#include "core/buf.h"
#include "core/writeset.h"

#define SETTINGS_MAX 256
#define PATH_AFTER_RESET	"mgrepl.search_path_after_reset"

typedef struct MgStatement
{
	bool		from_1_0;		/* format 1: no rows or other events accompany it */
	char		session_user[NAMEDATALEN];
	char		role[NAMEDATALEN];
	TimestampTz xact_start;
	TimestampTz statement_start;
	Oid			type_seed;		/* invalid before release 1.4 */
	int			n_settings;
	int			n_checked;		/* the origin has checked no privilege for the settings after these */
	char	   *names[SETTINGS_MAX];
	char	   *values[SETTINGS_MAX];
	char	   *sql;
} MgStatement;

/*
 * Determines the OIDs of the current statement's new types (pg/ddl/reconcile/type_oids.h), or is
 * invalid.  It is encoded as a setting, which release 1.3 ignores.
 */
extern Oid	mgrepl_statement_type_seed;

/*
 * Encodes the body of a STATEMENT event: the SQL text with the present environment.  Returns the
 * entries that it has left blank (pg/writeset/custom_settings.h).
 */
extern List *mgrepl_ddl_encode(mg_buf *body, const char *sql);

/* Would that function leave an entry blank? */
extern bool mgrepl_statement_withholds_settings(void);

/* The role and PostgreSQL's settings of that environment, as a text that is only to be compared. */
extern char *mgrepl_statement_environment(void);

/* Reads such a body, into the current memory context.  ERROR if it is none. */
extern void mgrepl_statement_decode(const mg_event *event, MgStatement *st);

#endif							/* MGREPL_STATEMENT_H */
