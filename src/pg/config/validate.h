/*
 * pg/config/validate.h - decides whether this server accepts a cluster setting.
 *
 * The origin of a change asks first, and each node asks again before it changes its file.
 */
#ifndef MGREPL_CONFIG_VALIDATE_H
#define MGREPL_CONFIG_VALIDATE_H

#include "postgres.h"

/*
 * Raises an error if the setting is unknown or per-node, the value is invalid, or the server would
 * not start with it.  A NULL value stands for the removal from postgresql.auto.conf, which is also
 * possible for an unknown setting.  Needs no transaction, and can run a program for 30 seconds.
 */
extern void mgrepl_config_validate(const char *name, const char *value);

#endif							/* MGREPL_CONFIG_VALIDATE_H */
