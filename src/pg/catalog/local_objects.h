/*
 * pg/catalog/local_objects.h - the record of what was changed on this node only.
 *
 * The record is the relation mgrepl.local_record.  It is written in the transaction that makes the
 * change, and is neither captured nor dumped.  Each database with version 1.3 or later of the
 * extension has one.  Without it nothing is recorded, and all questions are answered with false.
 *
 * Any process may call these functions inside a transaction.  They see the latest committed state
 * and the transaction's own changes, and never wait for another writer of the record.  Each change
 * of an answer sends a relcache invalidation for the table.
 */
#ifndef MGREPL_CATALOG_LOCAL_OBJECTS_H
#define MGREPL_CATALOG_LOCAL_OBJECTS_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "datatype/timestamp.h"
#include "nodes/pg_list.h"
#include "storage/itemptr.h"
#include "utils/relcache.h"
#include "utils/snapshot.h"

/* Does this node have local rows or a local schema change on the table? */
extern bool mgrepl_local_affects(Oid relid);

/*
 * Could such a change make other nodes fail to apply the table's rows?  The changes of a rolling
 * upgrade cannot: they alter neither the replicated form of a row nor which rows are valid.
 */
extern bool mgrepl_local_is_incompatible(Oid relid);

/*
 * Removes the record of local writes to the table, except those that the active snapshot does not
 * see.  Needs a transaction that may write.
 */
extern void mgrepl_local_forget_rows(Oid relid);

/* Does what this session does now stay on this node, so that it must be recorded? */
extern bool mgrepl_local_is_session(void);

/* The current transaction writes rows of the table on this node only. */
extern void mgrepl_local_note_rows(Oid relid);

/* Was the index created on this node only? */
extern bool mgrepl_local_is_index(Oid index);

/*
 * May an applier drop or invalidate this index to get a writeset through?  A recorded index is
 * expendable.  Any other one makes a trial fail.  After ordering, when the alternative is to leave
 * the cluster, it is expendable too: it may be a local index from before there was a record.
 */
extern bool mgrepl_local_is_expendable(Oid index);

/* The table's index with this name is now the same on all nodes, or gone from all. */
extern void mgrepl_local_forget_index(Oid relid, const char *name);

/*
 * A pending column was added by a rolling upgrade and does not exist on all nodes yet.  It is not
 * part of the table's replicated form, and holds its default value in every row.
 */
extern bool mgrepl_local_is_pending(Oid relid, AttrNumber attnum);
extern Datum mgrepl_local_pending_value(Relation rel, AttrNumber attnum, bool *isnull);

/* ---- the entries, for pg/ddl ---- */

#define MG_LOCAL_NAME_MAX	500		/* bytes of a name that are kept */

typedef enum MgLocalChange
{
	MG_LOCAL_CREATED = 'c',
	MG_LOCAL_ALTERED = 'a',
	MG_LOCAL_DROPPED = 'd',
	MG_LOCAL_WRITTEN = 'w'		/* rows */
} MgLocalChange;

/*
 * An index is identified by its table and its unqualified name, and has no OID here, because
 * REINDEX CONCURRENTLY and ALTER COLUMN TYPE give it a new one.  A dropped object has none either.
 */
typedef struct MgLocalEntry
{
	Oid			relid;			/* the table that the object belongs to, or 0 */
	ObjectAddress object;
	MgLocalChange change;
	bool		rolling;		/* by mgrepl.osu_method = RSU */
	TimestampTz since;
	char	   *type;			/* as pg_identify_object() reports it; "index" for all indexes */
	char	   *name;			/* its identity at the time of the change */
	ItemPointerData tid;
	TransactionId xmin;			/* tells the entry from a later one with the same tid */
} MgLocalEntry;

/* The OID of mgrepl.local_record, or InvalidOid. */
extern Oid	mgrepl_local_record(void);

/* Call it for a local change.  Without a record it returns false, and warns once in a session. */
extern bool mgrepl_local_can_record(void);

/* Lists of MgLocalEntry in the current memory context.  The snapshot may be NULL. */
extern List *mgrepl_local_entries(Snapshot snapshot);
extern List *mgrepl_local_entries_of_table(Oid relid);
extern List *mgrepl_local_entries_of_object(Oid objid);

extern bool mgrepl_local_entry_is_index(const MgLocalEntry *entry);
extern bool mgrepl_local_entry_is_pending(const MgLocalEntry *entry);

/* The object as it exists now.  Its objectId is invalid if it is gone. */
extern ObjectAddress mgrepl_local_entry_object(const MgLocalEntry *entry);

/*
 * The definition of an entry's index, pending column or storage parameters, in a form that is equal
 * on nodes that have made the same change.  NULL for other entries, for an invalid index, and while
 * another transaction locks the table exclusively.
 */
extern char *mgrepl_local_entry_definition(const MgLocalEntry *entry);

/* Selects the settings for writing or parsing a definition, in a block of pg/util/run_as.h. */
extern void mgrepl_local_definition_settings(void);

/* Both take effect at once.  An entry that another transaction is removing is left to that one. */
extern void mgrepl_local_add(const MgLocalEntry *entry);
extern void mgrepl_local_remove(const MgLocalEntry *entry);

#endif							/* MGREPL_CATALOG_LOCAL_OBJECTS_H */
