/*
 * pg/config/follow.h - applies the cluster's settings to this node's postgresql.auto.conf.
 *
 * Each entry is applied once, so a later ALTER SYSTEM SET overrides it on this node.  A value is
 * written again if its line disappears.  A change that this server rejects is logged, and is tried
 * again after each reload.  A copy of a node's data also takes that node's essential settings
 * (sst/setting_table.h), unless it sets them itself.
 *
 * After each reload, the node also saves its own settings for backups (MG_CONFIGURATION_FILE).
 */
#ifndef MGREPL_CONFIG_FOLLOW_H
#define MGREPL_CONFIG_FOLLOW_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "sst/settings.h"

/* From _PG_init, once the settings are defined.  Acts if the data directory is another node's. */
extern void mgrepl_config_inherit_at_start(void);

/* From _PG_init.  Further databases need this value of max_worker_processes. */
extern void mgrepl_config_need_workers(int n);

/* Returns true if the node that has or had this data directory has been a member. */
extern bool mgrepl_config_has_followed(void);

/* Returns the entry for that setting that this node has last applied, or NULL. */
extern const char *mgrepl_config_applied_entry(const char *name);

/* Records that postgresql.auto.conf accounts for these entries, or raises an error. */
extern void mgrepl_config_mark_applied(const List *entries);

/* Applies the donor's entries and essential settings.  In the joiner, outside a transaction. */
extern bool mgrepl_config_take_from_donor(PGconn *donor, mg_trouble *trouble);

/*
 * A copy of a donor's files may need the donor's max_prepared_transactions.  This raises the
 * setting if it can, and returns its value at the next start.
 */
extern int	mgrepl_config_raise_prepared_max(int needed);

/*
 * In the notifier, outside a transaction.  Call it after each wake-up, and at this interval for
 * changes that wake nobody, such as COMMIT PREPARED.
 */
#define MG_CONFIG_LOOK_MS	10000L
extern void mgrepl_config_watch(void);

/* In the notifier.  A configuration (files.h) with the facts behind the view mgrepl.settings. */
extern List *mgrepl_config_facts(void);

#endif							/* MGREPL_CONFIG_FOLLOW_H */
