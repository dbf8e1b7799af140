/*
 * pg/config/validate.h - decides whether this server accepts a setting, and would start.
 *
 * The origin of a cluster setting asks first, and each node asks again before it changes its file.
 */
#ifndef MGREPL_CONFIG_VALIDATE_H
#define MGREPL_CONFIG_VALIDATE_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/guc_tables.h"

/*
 * Raises an error if the setting is unknown or per-node, the value is invalid, or the server would
 * not start with it.  A NULL value stands for the removal from postgresql.auto.conf, which is also
 * possible for an unknown setting.  Needs no transaction, and can run a program for 30 seconds.
 */
extern void mgrepl_config_validate(const char *name, const char *value);

/* Returns true if the checks of this setting accept the value.  Changes nothing. */
extern bool mgrepl_config_accepts(const char *name, const char *value);

/* Returns true if a valid value of this setting can keep the server from starting. */
extern bool mgrepl_config_affects_start(const struct config_generic *setting);

/*
 * Returns why the server would not start with that postgresql.auto.conf, or NULL.  "changed" is the
 * setting in which it differs from the present file, or NULL.  It runs the same program.
 */
extern const char *mgrepl_config_start_problem(const List *auto_conf, const char *changed);

/* The same without a test of the machine's addresses, paths and huge pages. */
extern const char *mgrepl_config_trial(const List *auto_conf);

/*
 * Returns why the server would not start with TLS and these files, or NULL.  Raises an error if it
 * would not start without TLS either.  It runs the same program.
 */
extern const char *mgrepl_config_tls_problem(const char *cert, const char *key);

#endif							/* MGREPL_CONFIG_VALIDATE_H */
