/*
 * pg/patch/wide_snapshot.h - an exported snapshot that sessions of other databases can import.
 *
 * PostgreSQL refuses such an import because a session's xmin protects rows only in its own
 * database.  The exporter of a wide snapshot protects them in all databases, as a walsender does.
 * See decision 0043.
 *
 * Probe: wide_snapshot.
 * Test: test/t/databases/244_databases_copied.pl.
 */
#ifndef MGREPL_WIDE_SNAPSHOT_H
#define MGREPL_WIDE_SNAPSHOT_H

#include "postgres.h"

/* All snapshots that this session takes from now on are wide. */
extern void mgrepl_wide_snapshot_enable(void);

/*
 * Does what SET TRANSACTION SNAPSHOT does, if a session of the same user has exported a wide
 * snapshot with this name.  Otherwise does nothing and returns false.
 */
extern bool mgrepl_wide_snapshot_import(const char *name);

#endif							/* MGREPL_WIDE_SNAPSHOT_H */
