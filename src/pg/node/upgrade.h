/*
 * pg/node/upgrade.h - tells sessions when they may omit the keys and locks of release 1.6.
 *
 * Where release 1.7 narrows or renames a certification key or a lock, a transaction always takes
 * the new one.  Until the upgrade is complete, it also takes the one of 1.6.  Any two concurrent
 * transactions then have a name in common, so each node can switch at its own time, even in the
 * middle of a statement.
 *
 * The core learns a member's release from its frames, so it knows nothing about one that is down.
 * An upgrade therefore lasts across restarts.  It begins when a member starts with an extension
 * older than 1.7, joins by dump, or receives a frame of 1.6.  It is complete when the extension is
 * updated and mg_node_is_past_1_6() holds.  Afterward, a member that is down disables nothing.
 *
 * By then, all members refuse release 1.6 for good, and cannot run it themselves (core/release.h).
 */
#ifndef MGREPL_UPGRADE_H
#define MGREPL_UPGRADE_H

#include "postgres.h"

/*
 * Returns true if all members run release 1.7 or later, and no transaction of 1.6 can conflict with
 * this one.  Any process may call it at any time; it only reads shared memory.  Do not cache the
 * result beyond a statement.
 */
extern bool mgrepl_upgrade_is_complete(void);

/* Returns true if the main database has version 1.7 or later of the extension. */
extern bool mgrepl_upgrade_extension_is_updated(void);

/*
 * Reads the extension's version in the main database.  If it is updated, a member's data gets
 * MG_DATA_FORMAT_UPGRADED.  Both count when the transaction commits.
 */
extern void mgrepl_upgrade_check_extension(void);
extern void mgrepl_upgrade_xact_end(bool is_commit);

/*
 * Records that the upgrade is incomplete.  A joiner calls this before it loads a dump, which does
 * not tell whether the donor's upgrade is complete.  A file error is only logged.
 */
extern void mgrepl_upgrade_begin(void);

/*
 * For the provider.  These log a file error and continue.  Call mgrepl_upgrade_load() after
 * mgrepl_upgrade_check_extension() has committed, and mgrepl_upgrade_advance() regularly with the
 * results of core/release.h.
 */
extern void mgrepl_upgrade_load(bool is_member);
extern void mgrepl_upgrade_advance(bool hears_1_6, bool is_past_1_6);

#endif							/* MGREPL_UPGRADE_H */
