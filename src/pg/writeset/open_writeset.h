/*
 * pg/writeset/open_writeset.h - the open writeset of this backend, as the files share it
 * that fill it (pg/capture*.c) and send it (pg/capture/emit.c).  Nobody else's business.
 *
 * Events are appended to one string of bytes as they arrive.  What is over
 * mgrepl.capture_mem moves to a temporary file, so that byte `spilled` is the
 * first of those in memory.  In front of each event stands a local head that
 * does not travel:
 *
 *	 0 u32 table: its number in this writeset, 0 for a statement
 *	 4 u8  MG_LOCAL_* flags
 *	 5 u32 block, u16 offset of the old row version     (a row's address,
 *	11 u32 block, u16 offset of the new row version      ctid; 0: none)
 *
 * Each announcement of a table is one entry of `tables`, number - 1; a table
 * whose description has changed meanwhile is announced again, under another
 * number.
 */
#ifndef MGREPL_OPEN_WRITESET_H
#define MGREPL_OPEN_WRITESET_H

#include "postgres.h"
#include "lib/stringinfo.h"
#include "storage/fd.h"
#include "storage/itemptr.h"
#include "utils/hsearch.h"

#include "core/buf.h"
#include "core/writeset.h"
#include "pg/writeset/table_info.h"

#define MG_LOCAL_OLD		5
#define MG_LOCAL_NEW		11
#define MG_LOCAL_BYTES		17
#define MG_RECORD_BYTES		(MG_LOCAL_BYTES + MG_EVENT_HEADER_BYTES)	/* before an event's body */

#define MG_LOCAL_OWN		0x01	/* the old version was made by this transaction */
#define MG_LOCAL_BARRIER	0x02	/* no row of an earlier event may be pending when this one is applied */

/* What a row event's body says of itself (docs/internals/writeset.md). */
#define MG_ROW_HAS_OLD		0x01
#define MG_ROW_HAS_NEW		0x02
#define MG_ROW_MOVED		0x04	/* of a DELETE: the row is in another partition now */
#define MG_ROW_WAS_LOCKED	0x04	/* of an UPDATE: the old version is locked FOR UPDATE, which a prepared transaction keeps */
#define MG_ROW_LOCKED_LAST	0x04	/* of a LOCK: it follows the row's last change */
#define MG_ROW_CONTINUES	0x08	/* a later event replaces the new version */
#define MG_ROW_FOLLOWS		0x40	/* it replaces such a version, whose number ends the body as a u32 */
#define MG_ROW_WAS_OWN		0x80	/* without a key: the same transaction wrote the old version */
#define MG_ROW_STRENGTH_SHIFT	4	/* two bits of mg_key_strength: of a LOCK, and of an UPDATE that has locked more than it shows */
#define MG_ROW_HEAD_BYTES	5		/* u32 table, u8 flags */

/* Flags of a RELATION event. */
#define MG_RELATION_BARRIER	0x01
#define MG_RELATION_LZ4		0x02	/* so the origin compresses what no column says otherwise about */
#define MG_RELATION_PATH	0x04	/* functions of users compare its values: the origin's search_path stands at the end */
#define MG_RELATION_LOCKS	0x08	/* the writeset only locks rows of the table */

/* How far the writeset has come. */
typedef struct MgPosition
{
	uint64		bytes;			/* of events with their local heads */
	uint64		added;			/* those of them that add data */
	bool		in_tablespace;	/* some of that is outside the database's tablespace */
	bool		lacks_row;		/* a row was left out, because its statement was bound to fail */
	uint32		n_events;
	uint32		n_statements;
	uint32		n_not_plain;	/* events whose type needs confirmation */
	uint32		n_keys;
	uint32		n_tables;
	uint32		n_notified;
	uint32		n_touched;
	uint32		n_settled;		/* what has become of so many of them is captured */
	uint32		n_barriers;
} MgPosition;

typedef struct MgSavepoint
{
	int			level;			/* transaction nesting level that began to write */
	MgPosition	start;
} MgSavepoint;

typedef struct MgAnnounced
{
	MgRelInfo  *current;		/* the table's entry, which a newer description overwrites */
	MgRelInfo	info;			/* the description of then; what it points to lives until the writeset ends */
	uint32		storage;		/* number of the first entry with the same table and file: addresses are comparable */
	bool		moved;			/* when the last TRUNCATE began, its rows were in another file already */
	bool		is_late;		/* its rows are captured by the trigger (late_rows.h) */
	bool		unchecked;		/* PostgreSQL does not hold its rows against constraints that are DEFERRABLE */
	uint64		emptied_at;		/* MgPosition.bytes when a TRUNCATE had thrown this file away: its rows do not go out; 0: it has not */
	uint32		emptied_from;	/* ... from this segment on: an earlier statement meets the rows before it */
} MgAnnounced;

/* Stands for the bytes of a notification. */
typedef struct MgDigest
{
	uint64		half[2];
} MgDigest;

/* A large object that the transaction has changed in some way (pg/nontable/large_object.c). */
typedef struct MgLargeObject
{
	Oid			oid;
	int			how;
	uint32		first;			/* pages that may have changed: from here ... */
	uint32		end;			/* ... to before this one */
	uint32		number;			/* in order of arrival */
} MgLargeObject;

typedef struct MgOpenWriteset
{
	bool		open;
	bool		closed;			/* by mgrepl_capture_close */
	bool		chained;		/* some row version of this transaction was replaced by it, or some table is emptied */
	bool		unchecked;		/* some table was */
	bool		by_content;		/* some event names an existing row by its content */
	bool		has_compressed;	/* some field was written as MG_FIELD_COMPRESSED */
	MgPosition	at;
	uint64		rows;			/* row versions looked at */

	StringInfoData buf;			/* events from byte `spilled` on */
	uint64		spilled;
	File		file;			/* 0: none */
	File		file_owner;		/* another handle, which removes the file; 0: none */

	mg_key	   *keys;
	uint32		cap_keys;
	struct MgLongKeys *long_keys;	/* owns "keys" if they exceed MG_LONG_BYTES; else NULL */
	uint32		n_sorted_keys;	/* the first ones, when the locks are captured; all, when it is closed */
	MgAnnounced *tables;
	uint32		cap_tables;
	MgSavepoint *savepoints;
	uint32		n_savepoints;
	uint32		cap_savepoints;

	MgDigest   *notified;		/* what has been notified, in order of arrival */
	uint32		cap_notified;
	HTAB	   *is_notified;	/* the same; NULL: nothing */

	MgLargeObject  *touched;
	uint32		cap_touched;
} MgOpenWriteset;

extern MgOpenWriteset mgrepl_open;

/* What mgrepl.max_ws_size stands for now; and ERROR 54000 with a hint if the writeset is over that. */
extern uint64 mgrepl_writeset_bytes_max(void);
extern void mgrepl_refuse_if_too_big(uint64 bytes);

/* Does a majority have disk space for so many more bytes of writesets?  _require raises 53100. */
extern bool mgrepl_space_suffices(uint64 bytes, bool in_tablespace);
extern void mgrepl_space_require(uint64 bytes, bool in_tablespace);

/* The same for the open writeset, as it grows and at COMMIT.  A claim ends with the transaction. */
extern void mgrepl_space_add(uint64 bytes, bool in_tablespace);
extern void mgrepl_space_claim(void);
extern void mgrepl_space_release(void);

/* ---- capture_event.c, for capture.c: behind mgrepl_capture_prepare ---- */
extern void mgrepl_open_make_room(void **array, uint32 n, uint32 *cap, Size size);
extern void mgrepl_open_begin_event(void);
extern void mgrepl_open_end_event(mg_event_type type, uint32 table, uint8 flags,
								  const ItemPointerData *old, const ItemPointerData *new);
extern void mgrepl_open_put_body(const mg_buf *body);

/* Replaces bytes in the body of one finished event.  "position" counts as MgPosition.bytes does. */
extern void mgrepl_open_overwrite(uint64 position, const char *bytes, uint32 len);

/* True if the present transaction has something to replicate. */
extern bool mgrepl_capture_pending(void);

/* True if it holds a statement: its commit changes catalogs. */
extern bool mgrepl_capture_has_statements(void);

/* A notification; one that the transaction has captured already is left out, as PostgreSQL does it. */
extern bool mgrepl_capture_notifies(void);

/* After mgrepl_capture_locks_begin or _close: had the writeset this key by then, or a stronger one? */
extern bool mgrepl_capture_has_key(mg_key key);

/*
 * The open writeset, as far as caches need to know it (set by capture_event.c): its
 * number, unique in this backend, and the memory that ends with it.
 */
extern uint64 mgrepl_writeset_number;
extern MemoryContext mgrepl_writeset_cxt;

#endif							/* MGREPL_OPEN_WRITESET_H */
