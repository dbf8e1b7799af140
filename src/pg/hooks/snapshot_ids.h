/*
 * pg/hooks/snapshot_ids.h - exported snapshots, which are valid on one node only.
 *
 * PostgreSQL names a snapshot after counters of its server, so two nodes can use the same name at
 * once.  In a transparent session, pg_export_snapshot() therefore appends the member ID.  Only that
 * member removes it again, and no other node has a file of the longer name.
 */
#ifndef MGREPL_HOOKS_SNAPSHOT_IDS_H
#define MGREPL_HOOKS_SNAPSHOT_IDS_H

#include "postgres.h"

#include "pg/ddl/call.h"

/* From _PG_init. */
extern void mgrepl_snapshot_ids_install(void);

/* Is it SET TRANSACTION SNAPSHOT? */
extern bool mgrepl_snapshot_ids_is_import(const Node *parsetree);

/* Runs that statement.  If this node does not have the snapshot, the error gets a hint. */
extern void mgrepl_snapshot_ids_import(const DdlCall *call);

#endif							/* MGREPL_HOOKS_SNAPSHOT_IDS_H */
