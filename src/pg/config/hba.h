/*
 * pg/config/hba.h - keeps the records of mgrepl.hba_rules at the end of this node's pg_hba.conf.
 *
 * PostgreSQL uses the first record that matches.  So these rules cannot affect a connection for
 * which the node has a line of its own, such as a state transfer or a local superuser's session.
 */
#ifndef MGREPL_CONFIG_HBA_H
#define MGREPL_CONFIG_HBA_H

#include "postgres.h"

#define MGREPL_HBA_SETTING "mgrepl.hba_rules"

/* Call this before the prefix of mgrepl's settings is reserved. */
extern void mgrepl_hba_define(void);

/* Raises an error unless this server accepts each rule of that value.  Needs a transaction. */
extern void mgrepl_hba_validate(const char *rules);

/*
 * Makes the file agree with this process's value of the setting, and returns true after a change.
 * An error leaves the file as it was.  Needs a transaction.  Only the notifier may call it.
 */
extern bool mgrepl_hba_install(void);

/*
 * Replaces the lines that contain `mark` with `lines`, at the top of the file.  Returns true after
 * a change.  An error leaves the file as it was.  Needs a transaction.
 */
extern bool mgrepl_hba_put_first(const char *mark, const char *lines);

/*
 * After mgrepl_hba_install(): describes a rule that has no effect on this node, and sets *entirely.
 * Otherwise it describes the "reject" rules that the node's own lines weaken, or returns NULL.
 */
extern const char *mgrepl_hba_find_hidden(bool *entirely);

/* Returns why the server would not start with its pg_hba.conf, or NULL.  Needs a transaction. */
extern const char *mgrepl_hba_start_problem(void);

#endif							/* MGREPL_CONFIG_HBA_H */
