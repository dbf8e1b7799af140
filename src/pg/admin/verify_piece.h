/*
 * pg/admin/verify_piece.h - hashes one piece of a table, for background verification.
 *
 * A piece is the next rows after a given key, in the order of a unique index.  A table without a
 * suitable index is one piece.  Rows are read without the planner and the executor, so no
 * expression, policy or rule is evaluated.
 *
 * The caller is the verifier or its visitor, in a transaction that it aborts afterwards.  Hashing
 * does not wait for a lock on the table, and stops as soon as another process waits for its own.
 */
#ifndef MGREPL_ADMIN_VERIFY_PIECE_H
#define MGREPL_ADMIN_VERIFY_PIECE_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/snapshot.h"

#include "core/buf.h"
#include "pg/commit/verify_shared.h"

#define MG_VERIFY_LOCK_TIMEOUT		"10ms"	/* a snapshot is held meanwhile */
#define MG_VERIFY_KEY_BYTES			1024	/* a piece does not end at a longer key */
#define MG_VERIFY_PIECE_MS			2000	/* time limit for a piece by key */
#define MG_VERIFY_WHOLE_MS			10000	/* time limit for a table without a key ... */
#define MG_VERIFY_WHOLE_BYTES		(128 * 1024 * 1024)	/* ... and its maximum size */

typedef struct MgVerifyKey
{
	uint16		len;			/* 0: the start or the end of the table */
	uint8		bytes[MG_VERIFY_KEY_BYTES];
} MgVerifyKey;

typedef struct MgVerifyPiece
{
	MgVerifyName name;
	uint32		rows;
	uint64		shape;			/* of the table when "after" was read */
	MgVerifyKey after;
} MgVerifyPiece;

typedef enum MgVerifyStatus
{
	MG_VERIFY_BUSY = 0,			/* a lock, concurrent DDL or an error; try again */
	MG_VERIFY_SLOW,				/* try again with fewer rows */
	MG_VERIFY_SKIPPED,			/* the table cannot be compared in this pass */
	MG_VERIFY_HASHED
} MgVerifyStatus;

typedef enum MgVerifyHash
{
	MG_HASH_SHAPE,				/* columns and key; if it differs, rows are not comparable */
	MG_HASH_DEFINITION,			/* owner, indexes, constraints and triggers */
	MG_HASH_PLATFORM,			/* if it differs, a difference in rows proves nothing */
	MG_HASH_EXACT,				/* see verify_value.h */
	MG_HASH_LOOSE,
	MG_HASH_COUNT
} MgVerifyHash;

#define MG_VERIFY_ADVISORY	0x01	/* this table's rows can differ legitimately */
#define MG_VERIFY_VETO		0x02	/* no node may leave now */
#define MG_VERIFY_STAYS		0x04	/* this node would not rebuild itself, so it does not leave */
#define MG_VERIFY_WRITTEN	0x08	/* this node has a record of local writes to the table */
#define MG_VERIFY_UNREADABLE	0x10	/* damage kept this node from reading the piece */
#define MG_VERIFY_HAS_DAMAGE	0x20	/* this node has a finding of damage, in any file */
#define MG_VERIFY_CHECKING	0x40	/* this node's urgent file check has not ended */
#define MG_VERIFY_DEPENDENT	0x80	/* this node can share a fault (pg/storage/history.h) */

typedef struct MgVerifyHashes
{
	uint8		status;			/* MgVerifyStatus */
	uint8		flags;
	uint64		hashes[MG_HASH_COUNT];
	uint64		rows;
	uint32		pages;			/* of the whole table */
	uint64		elapsed_us;
	MgVerifyKey last;			/* where the next piece starts */
} MgVerifyHashes;

/* The privileges of a database are compared as the only piece of a table with this name. */
#define MG_VERIFY_PRIVILEGES_SCHEMA	"pg_catalog"
#define MG_VERIFY_PRIVILEGES_TABLE	"privileges"

extern bool mgrepl_verify_is_privileges(const MgVerifyName *name);

/* The tables to verify, as a list of MgVerifyName.  A NULL snapshot means the current catalogs. */
extern List *mgrepl_verify_tables(Snapshot snapshot);

/*
 * Identifies the storage of the piece's table, without a lock.  TRUNCATE and table rewrites do
 * not respect snapshots, so call this before the snapshot is taken.
 */
extern Oid	mgrepl_verify_storage(const MgVerifyPiece *piece);

/*
 * Fills *result, which the caller has zeroed.  The serialized snapshot must be newer than the
 * transaction's first one.  Can raise an error.
 */
extern void mgrepl_verify_hash_piece(const MgVerifyPiece *piece, Oid storage, char *serialized,
									 MgVerifyHashes *result);

/* Records damage if an error of the verifier or its visitor shows it, and counts that error. */
extern void mgrepl_verify_examine_error(const ErrorData *error);

/* Names the table in a message of any database.  The result is valid until the next call. */
extern const char *mgrepl_verify_describe(const MgVerifyName *name);

/* The last part of a message.  It is empty for the main database, as in earlier releases. */
extern void mgrepl_verify_put_database(mg_buf *buf, const MgVerifyName *name);
extern void mgrepl_verify_read_database(mg_reader *reader, MgVerifyName *name);

/* Message contents.  Reading marks the reader bad if the bytes are invalid. */
extern void mgrepl_verify_put_piece(mg_buf *buf, const MgVerifyPiece *piece);
extern void mgrepl_verify_read_piece(mg_reader *reader, MgVerifyPiece *piece);
extern void mgrepl_verify_put_hashes(mg_buf *buf, const MgVerifyHashes *hashes);
extern void mgrepl_verify_read_hashes(mg_reader *reader, MgVerifyHashes *hashes);

#endif							/* MGREPL_ADMIN_VERIFY_PIECE_H */
