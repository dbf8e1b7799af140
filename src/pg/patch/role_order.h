/*
 * pg/patch/role_order.h - changes the order in which PostgreSQL visits the roles of a member.
 *
 * PostgreSQL searches for a grantor breadth-first, and takes the first role that fits.  It gets the
 * direct memberships of each role from a list in the catalog cache, which is ordered by OID.  This
 * module sorts those lists.  It writes no catalog and affects no other process.  The order decides
 * only which of several roles is found first, and never whether one is found.
 *
 * Probe: role_order.
 * Test: test/t/ddl/711_order_of_oids.pl.
 */
#ifndef MGREPL_PATCH_ROLE_ORDER_H
#define MGREPL_PATCH_ROLE_ORDER_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Makes the roles with these OIDs come first, in the order of the list.  The order survives cache
 * invalidations.  The caller must call mgrepl_role_order_end() before the current memory context
 * is reset, even after an error.  Calls cannot be nested.
 */
extern void mgrepl_role_order_begin(const List *roles);

/* Restores the order of OIDs, if it was changed.  Cannot fail. */
extern void mgrepl_role_order_end(void);

#endif							/* MGREPL_PATCH_ROLE_ORDER_H */
