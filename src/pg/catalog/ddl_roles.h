/*
 * pg/catalog/ddl_roles.h - the roles that a statement names, and the effect of GRANT and REVOKE.
 */
#ifndef MGREPL_CATALOG_DDL_ROLES_H
#define MGREPL_CATALOG_DDL_ROLES_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/*
 * Appends the OIDs of the existing roles that the statement's syntax names.  Returns false for a
 * kind of statement whose roles it cannot list, in which any word could be one.  The roles in
 * constants, as of type regrole[] or aclitem, are never listed.
 */
extern bool mgrepl_ddl_list_roles(Node *stmt, List **roles);

/* Returns the existing objects (ObjectAddress) that GRANT or REVOKE lists.  Keeps no locks. */
extern List *mgrepl_ddl_granted_objects(const GrantStmt *stmt);

/*
 * Returns true if the user has no grant option on any listed object.  PostgreSQL then rewrites the
 * objects' catalog rows, but changes no privilege.  Returns false if in doubt.
 */
extern bool mgrepl_ddl_lacks_grant_options(const GrantStmt *stmt);

#endif							/* MGREPL_CATALOG_DDL_ROLES_H */
