/*
 * pg/node/upgrade.h - tells whether the upgrade to this release is complete.
 *
 * An upgrade begins when a member starts on the data of an earlier release.  It lasts across
 * restarts, until the core reports MG_UPGRADE_COMPLETE (core/release.h): all members run this
 * release, refuse the previous one, and have updated their extension.  All nodes then switch within
 * a heartbeat, and a member that is down afterward disables nothing.  A node that was no member at
 * that time learns of it before it serves.  A new cluster has no upgrade.
 *
 * Until the switch, a member keeps the built-in defaults of the previous release
 * (pg/util/defaults.h).  Work that must follow the switch belongs in bgworkers/upgrade_steps.c.
 */
#ifndef MGREPL_UPGRADE_H
#define MGREPL_UPGRADE_H

#include "postgres.h"

/*
 * Returns true if the cluster has switched, and this node's extension is updated.  Any process may
 * call these at any time; they only read shared memory.
 */
extern bool mgrepl_upgrade_is_complete(void);

/* Returns true if the cluster has switched, even if this node returned with an older extension. */
extern bool mgrepl_upgrade_has_switched(void);

/* Returns true if the main database has this release's version of the extension. */
extern bool mgrepl_upgrade_extension_is_updated(void);

/*
 * Gives this process the defaults that the cluster has now.  The second function does so at most
 * once in a statement, and is for hooks.  Neither allocates nor fails.
 */
extern void mgrepl_upgrade_follow(void);
extern void mgrepl_upgrade_begin_statement(void);

/*
 * Reads the extension's version in the main database.  If it is updated, a member's data gets
 * MG_DATA_FORMAT_UPGRADED.  Both count when the transaction commits.
 */
extern void mgrepl_upgrade_check_extension(void);
extern void mgrepl_upgrade_xact_end(bool is_commit);

/*
 * Records that the upgrade is incomplete.  A joiner calls this before it loads a dump, which does
 * not tell whether the donor's upgrade is complete.  Raises an error if it cannot.
 */
extern void mgrepl_upgrade_begin(void);

/*
 * For the provider.  Call mgrepl_upgrade_load() in a transaction, before
 * mgrepl_upgrade_check_extension().  mgrepl_upgrade_forget() is for data that starts a new cluster.
 */
extern void mgrepl_upgrade_load(bool is_member);
extern void mgrepl_upgrade_forget(void);
extern void mgrepl_upgrade_switch(void);

/* For the notifier: are the steps after the switch still due?  The answer survives a crash. */
extern bool mgrepl_upgrade_steps_are_due(void);
extern void mgrepl_upgrade_note_steps_done(void);

#endif							/* MGREPL_UPGRADE_H */
