/*
 * pg/writeset/write_counts.c - see write_counts.h.
 *
 * The first change of a table's counts in each subtransaction saves them in an undo list.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg/patch/row_counts.h"
#include "pg/util/compat.h"
#include "pg/writeset/write_counts.h"

typedef struct TableCounts
{
	Oid			relid;			/* hash key */
	SubTransactionId subxact;	/* the last one that has saved these counts */
	MgWriteCounts seen;
} TableCounts;

typedef struct Undo
{
	struct Undo *earlier;
	SubTransactionId subxact;
	TableCounts *table;
	TableCounts before;
} Undo;

static struct
{
	HTAB	   *tables;			/* of TableCounts; empty between transactions */
	Undo	   *undo;			/* the newest; in TopTransactionContext */
}			counts;

static TableCounts *
find_table(Oid relid)
{
	if (counts.undo == NULL)
		return NULL;
	if (counts.undo->table->relid == relid)
		return counts.undo->table;
	return hash_search(counts.tables, &relid, HASH_FIND, NULL);
}

/* Saves the table's counts for the current subtransaction, and returns its entry. */
static TableCounts *
save_table(Oid relid)
{
	Undo	   *undo = MemoryContextAlloc(TopTransactionContext, sizeof(Undo));
	TableCounts *table;
	bool		found;

	if (counts.tables == NULL)
	{
		HASHCTL		control = {.keysize = sizeof(Oid),.entrysize = sizeof(TableCounts)};

		counts.tables = hash_create("mgrepl write counts", 16, &control, HASH_ELEM | HASH_BLOBS);
	}
	table = hash_search(counts.tables, &relid, HASH_ENTER, &found);
	if (!found)
		*table = (TableCounts) {.relid = relid,.subxact = InvalidSubTransactionId};
	*undo = (Undo) {counts.undo, GetCurrentSubTransactionId(), table, *table};
	counts.undo = undo;
	table->subxact = undo->subxact;
	return table;
}

/* Returns the table's counts, which the current subtransaction may change. */
static MgWriteCounts *
counts_to_change(Oid relid)
{
	TableCounts *table = find_table(relid);

	if (table == NULL || table->subxact != GetCurrentSubTransactionId())
		table = save_table(relid);
	return &table->seen;
}

void
mgrepl_write_counts_note(Oid relid, CmdType command)
{
	MgWriteCounts *seen = counts_to_change(relid);

	if (command == CMD_INSERT)
		seen->inserted++;
	else if (command == CMD_UPDATE)
		seen->updated++;
	else
		seen->deleted++;
}

void
mgrepl_write_counts_note_withdrawn(Oid relid)
{
	MgWriteCounts *seen;

	if (!mgrepl_write_counts_covers(relid))
		return;
	seen = counts_to_change(relid);
	seen->inserted++;
	seen->deleted++;
}

void
mgrepl_write_counts_note_truncation(Oid relid)
{
	if (find_table(relid) != NULL)
		*counts_to_change(relid) = (MgWriteCounts) {0};
}

/* Returns PostgreSQL's entry for the deepest subtransaction that has written the table, or NULL. */
static const PgStat_TableXactStatus *
find_written(Oid relid)
{
	for (int level = GetCurrentTransactionNestLevel(); level >= 1; level--)
		for (const PgStat_TableXactStatus *table = mgrepl_row_counts_first(level); table != NULL;
			 table = table->next)
			if (MgStatTableId(table->parent) == relid)
				return table;
	return NULL;
}

void
mgrepl_write_counts_settle(Oid relid)
{
	const PgStat_TableXactStatus *written = find_written(relid);
	MgWriteCounts *seen;

	if (written == NULL || !mgrepl_write_counts_covers(relid))
		return;
	seen = counts_to_change(relid);
	*seen = (MgWriteCounts) {0};

	/* The counts of a subtransaction that has truncated the table will replace the outer ones. */
	for (; written != NULL; written = written->truncdropped ? NULL : written->upper)
	{
		seen->inserted += written->tuples_inserted;
		seen->updated += written->tuples_updated;
		seen->deleted += written->tuples_deleted;
	}
}

MgWriteCounts
mgrepl_write_counts_seen(Oid relid)
{
	const TableCounts *table = find_table(relid);

	return table != NULL ? table->seen : (MgWriteCounts) {0};
}

bool
mgrepl_write_counts_covers(Oid relid)
{
	return relid >= FirstNormalObjectId && get_rel_relkind(relid) == RELKIND_RELATION &&
		get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT;
}

/* Subtransactions are numbered as they begin, so all higher numbers belong to its children. */
void
mgrepl_write_counts_roll_back(SubTransactionId subxact)
{
	while (counts.undo != NULL && counts.undo->subxact >= subxact)
	{
		Undo	   *undo = counts.undo;

		*undo->table = undo->before;
		if (undo->before.subxact == InvalidSubTransactionId)
			(void) hash_search(counts.tables, &undo->before.relid, HASH_REMOVE, NULL);
		counts.undo = undo->earlier;
		pfree(undo);
	}
}

void
mgrepl_write_counts_reset(void)
{
	mgrepl_write_counts_roll_back(TopSubTransactionId);
}
