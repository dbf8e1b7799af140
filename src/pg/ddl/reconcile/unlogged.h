/*
 * pg/ddl/reconcile/unlogged.h - the rows of an unlogged table keep to its constraints on every
 * node.
 */
#ifndef MGREPL_DDL_RECONCILE_UNLOGGED_H
#define MGREPL_DDL_RECONCILE_UNLOGGED_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "core/buf.h"

/*
 * Empties those of these tables (OIDs) that are unlogged, with the unlogged ones that refer to
 * them.  False: there is none.  If one has rows, a trial fails instead.  Outside a trial, and until
 * an upgrade is complete, the rows are saved in a file.
 */
extern bool mgrepl_ddl_empty_unlogged(List *tables);

/* It is an unlogged table, and not empty here. */
extern bool mgrepl_ddl_has_own_rows(Oid relid);

/*
 * A function in a procedural language has chosen the error's SQLSTATE, or the file that it is
 * about: that does not say whether the trouble passes.
 */
extern bool mgrepl_ddl_is_raised_by_function(const ErrorData *error);

/*
 * Applier, behind the statement: empties unlogged tables whose rows break a constraint among
 * `taken` (ObjectAddress).
 */
extern void mgrepl_ddl_check_own_rows(Node *stmt, const List *taken);

/* Before the statement: the unlogged table that it makes a logged one, or InvalidOid. */
extern Oid	mgrepl_ddl_becomes_logged(Node *stmt);

/* Also before it, in an applier: saves this node's rows, which the origin's will replace. */
extern void mgrepl_ddl_save_replaced_rows(Oid relid);

/*
 * Behind it, in an applier, until an upgrade is complete: empties the unlogged tables that refer to
 * the replaced rows.
 */
extern void mgrepl_ddl_empty_referring(Oid relid);

/* Behind it, at the origin: ERROR 23503 if a row breaks a valid foreign key. */
extern void mgrepl_ddl_require_referenced_rows(Oid relid);

/*
 * MG_MESSAGE_CONVERSION marks the converter's SET LOGGED, which no operator has chosen.  A member
 * that has rows in the table refuses it in its trial.  For a partitioned table, the message itself
 * is the conversion.
 */
extern void mgrepl_ddl_capture_conversion(Oid relid);
extern void mgrepl_ddl_apply_conversion(mg_reader *message);

#endif							/* MGREPL_DDL_RECONCILE_UNLOGGED_H */
