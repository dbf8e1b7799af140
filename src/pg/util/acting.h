/*
 * pg/util/acting.h - a process acts with the rights of another role, and names keep their meaning.
 *
 * What search_path means depends on the current user: "$user" is that role's schema, and
 * schemas that the role may not use are left out.  So code that changes the user, and then
 * looks up a name that was said or written before, needs one of these paths.
 */
#ifndef MGREPL_ACTING_H
#define MGREPL_ACTING_H

#include "postgres.h"

#include "utils/relcache.h"

/* The schemas in which the current user finds names, as a value for search_path.  The temporary one is left out. */
extern char *mgrepl_acting_path(void);

/* Can a role that lacks the privileges of `owner` create objects in this schema? */
extern bool mgrepl_acting_schema_is_open(Oid schema, Oid owner);

/*
 * The path for an applier that runs the table's functions as its owner: those schemas, and then what the
 * setting means to the owner, as in the check of a foreign key.  A path chooses the code that runs.  So
 * ERROR 42501 if the current user has not the owner's rights, and uses a schema in which such roles may create.
 * If no path reaches `functions` (pg/util/pathless.h), such a schema is left out instead.
 */
extern char *mgrepl_acting_path_for_owner(Relation table, const List *functions);

/*
 * For a user without the owner's rights that path leaves out each name that is no schema now.  Is there
 * such a name, and could `functions` need it once a schema gets it?
 */
extern bool mgrepl_acting_path_has_gap(Relation table, const List *functions);

/*
 * Before version 17 a process keeps its list of schemas when its role joins or leaves a group, or
 * gets or loses the database.  The same search_path would mean other schemas on other nodes.
 * Behind this call each process makes the list anew after such a change.
 */
extern void mgrepl_acting_install(void);

#endif							/* MGREPL_ACTING_H */
