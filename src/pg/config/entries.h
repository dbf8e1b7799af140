/*
 * pg/config/entries.h - the cluster's settings, as mgrepl.set() and mgrepl.reset() record them.
 *
 * sst/settings.h describes an entry and where it is stored.
 */
#ifndef MGREPL_CONFIG_ENTRIES_H
#define MGREPL_CONFIG_ENTRIES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * A configuration (files.h) whose values are entries.  They are unsealed, unless their key is lost.
 * Needs a transaction.
 */
extern List *mgrepl_config_entries(void);

/* The same for other records that are stored in this way.  The names lack the prefix. */
extern List *mgrepl_config_entries_under(const char *prefix);

/* The record of founding.h.  Both functions need a transaction.  NULL: the cluster has none. */
#define MG_FOUNDING_SETTING "mgrepl.prepared_transactions"
extern const char *mgrepl_config_founding(void);
extern void mgrepl_config_store_founding(const char *value);

/*
 * For the notifier, in a transaction.  Members of release 1.7 need the entries of secret settings
 * in clear.  After the upgrade, this starts a worker that seals them, and does not wait for it.
 */
extern void mgrepl_config_watch_secrets(void);
extern PGDLLEXPORT void mgrepl_config_seal_entries(void);	/* its MgVisitor */

/* The current transaction may have changed an entry, so its end wakes the notifier. */
extern void mgrepl_config_note_change(void);
extern void mgrepl_config_xact_end(void);

#endif							/* MGREPL_CONFIG_ENTRIES_H */
