/*
 * pg/ddl/extension.h - files that another node lacks: those of extensions, and without a question
 * beforehand, those of dictionaries and locales.
 */
#ifndef MGREPL_DDL_EXTENSION_H
#define MGREPL_DDL_EXTENSION_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "core/buf.h"

/*
 * CREATE and ALTER EXTENSION: ERROR if a member lacks what it needs.  Returns the
 * statement with the version that this node takes; any other statement as it is.
 */
extern char *mgrepl_ddl_require_files(Node *parsetree, char *sql);

/* Raise ERROR 0A000 for an extension that is known to bypass the capture triggers. */
extern void mgrepl_ddl_check_new_extension(Oid extension);	/* from object_access_hook */
extern void mgrepl_ddl_check_installed_extensions(void);	/* before a cluster is bootstrapped */

/*
 * Applier: the log of an earlier release can ask for a version of mgrepl whose scripts are no
 * longer installed.  Changes such a statement to the oldest supported version, and returns true.
 */
extern bool mgrepl_ddl_replace_outdated_version(Node *stmt);

/* Applier: the statement has failed because files are not here yet. */
extern bool mgrepl_ddl_lacks_files(const ErrorData *error, Node *stmt);

/*
 * Notifier: of the extensions that another node asks for, one that is not there; `missing` stays ""
 * if all are.
 */
extern void mgrepl_ddl_find_missing_files(mg_reader *asked, char missing[NAMEDATALEN]);

#endif							/* MGREPL_DDL_EXTENSION_H */
