/*
 * pg/capture/install.h - the capture triggers of tables.
 */
#ifndef MGREPL_CAPTURE_INSTALL_H
#define MGREPL_CAPTURE_INSTALL_H

#include "postgres.h"

#include "fmgr.h"
#include "nodes/parsenodes.h"
#include "utils/relcache.h"
#include "utils/reltrigger.h"

#include "pg/catalog/object_name.h"

/*
 * Gives the table its capture trigger if it should have one (an ordinary table, permanent, not in a
 * system schema, not the extension's own) and has none; switches on one that ALTER TABLE ...
 * TRIGGER ALL has reached.  Returns true if it made one.  Caller holds a lock that allows it.
 */
extern bool mgrepl_capture_install(Oid relid);

/*
 * A statement has just altered this trigger.  If it captures rows, it fires again at once: the
 * statement may go on to call functions that write.
 */
extern void mgrepl_capture_keep_firing(Oid trigger);

/*
 * Outside the main database the extension is optional, so capture triggers name this built-in
 * function (decision 0042).
 */
#define MG_CAPTURE_STAND_IN		F_SUPPRESS_REDUNDANT_UPDATES_TRIGGER

/* What that trigger calls; InvalidOid in the main database without the extension. */
extern Oid	mgrepl_capture_function(void);

/* Is this the capture trigger of its table? */
extern bool mgrepl_capture_is_trigger(const Trigger *trigger);

/* Returns that trigger from the table's cache entry, or NULL.  The second function only tests. */
extern Trigger *mgrepl_capture_trigger_of(Relation rel);
extern bool mgrepl_capture_is_installed(Relation rel);

/*
 * CREATE RULE ... ON SELECT makes a view of an empty table, but of none that has triggers: takes it
 * away.
 */
extern void mgrepl_capture_free_for_view(const RuleStmt *stmt);

/* Every table of this database; used by CREATE EXTENSION.  Returns how many. */
extern int	mgrepl_capture_install_all(void);

/* How many tables lack theirs; keeps no locks. */
extern int	mgrepl_capture_missing(void);

/*
 * After a statement that may have made a table, on whichever node: its rows are captured from the
 * first.
 */
extern void mgrepl_ddl_install_triggers(Node *parsetree);

#endif							/* MGREPL_CAPTURE_INSTALL_H */
