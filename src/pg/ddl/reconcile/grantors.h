/*
 * pg/ddl/reconcile/grantors.h - makes an applier choose the same grantors as the origin.
 *
 * If a user inherits a grant option or an admin option from several roles, their OIDs decide which
 * one PostgreSQL records as the grantor, and whose grants it revokes.  Each node assigns its own
 * OIDs.  So the origin sends the order of these roles, and an applier searches them in that order.
 * See docs/decisions/0114-privileges-follow-the-origin.md.
 */
#ifndef MGREPL_DDL_RECONCILE_GRANTORS_H
#define MGREPL_DDL_RECONCILE_GRANTORS_H

#include "postgres.h"

#include "nodes/nodes.h"

#include "core/buf.h"

/* Origin, directly before the statement is captured: sends the order if it can matter. */
extern void mgrepl_grantors_capture(Node *stmt);

/*
 * Origin, after mgrepl_changes_note_statement(): raises an error if a REVOKE or DROP OWNED has left
 * a privilege or membership that the user could have granted on a node with another order.
 */
extern void mgrepl_grantors_check_revoked(Node *stmt);

/* Applier: takes MG_MESSAGE_GRANTORS, after the kind of the message. */
extern void mgrepl_grantors_note(mg_reader *r);

/*
 * Applier: these surround a statement, and adopt the order that has preceded it, if any.  The
 * second must also be called after an error, and cannot fail.
 */
extern void mgrepl_grantors_begin(void);
extern void mgrepl_grantors_end(void);

#endif							/* MGREPL_DDL_RECONCILE_GRANTORS_H */
