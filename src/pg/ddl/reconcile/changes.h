/*
 * pg/ddl/reconcile/changes.h - records the objects that DDL creates, alters and drops.
 *
 * A process has one record.  On the origin it covers a replicated statement and the statements
 * nested in it.  On an applier it covers the statements since the last comparison.  Entries of
 * subtransactions that were rolled back remain, so a reader must check them against the catalogs.
 * The record needs about 100 bytes for each object, and is freed when the next one begins.
 */
#ifndef MGREPL_DDL_RECONCILE_CHANGES_H
#define MGREPL_DDL_RECONCILE_CHANGES_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "nodes/pg_list.h"

#include "pg/catalog/object_name.h"

typedef struct MgChange
{
	ObjectAddress object;		/* hash key */
	int			aspects;		/* MG_ASPECT_* that may have changed */
	bool		is_new;			/* created or replaced */
	bool		is_rewritten;	/* a table */

	/* Set if the object was dropped, and if that is to be compared */
	MgObjectName *dropped;
	Oid			dropped_from;	/* the relation that it was a part of */

	/* Set for an index by mgrepl_entries_end() */
	bool		is_built;		/* "contents" is the hash of its entries ... */
	bool		is_probed;		/* ... and of results of its operator classes */

	/* Set by mgrepl_changes_hash_contents() */
	bool		is_hashed;
	bool		has_contents;
	uint64		contents;
} MgChange;

/* Starts an empty record. */
extern void mgrepl_changes_begin(void);

/* Stops recording.  The record can still be read.  Cannot fail. */
extern void mgrepl_changes_end(void);

/* Called from object_access_hook. */
extern void mgrepl_changes_note(Oid class, Oid object, int subid, bool is_new);
extern void mgrepl_changes_note_drop(Oid class, Oid object, int subid);

/* Called after a statement, for the changes that PostgreSQL does not report to that hook. */
extern void mgrepl_changes_note_statement(Node *stmt);

/* Completes the hashes of what the latest statement has computed (computed.h, entries.h). */
extern void mgrepl_changes_hash_contents(void);

/* Returns the record as a list of MgChange, in the order of their first change. */
extern List *mgrepl_changes(void);

/* Returns NULL if the object is not in the record. */
extern MgChange *mgrepl_change_of(const ObjectAddress *object);

/* Returns NULL unless the record is still open, and the relation was created in it. */
extern MgChange *mgrepl_changes_new_relation(Oid relid);

/* Returns true if a recorded GRANT or REVOKE names this role. */
extern bool mgrepl_changes_name_role(const char *role);

#endif							/* MGREPL_DDL_RECONCILE_CHANGES_H */
