/*
 * pg/hooks/hooks.h - installs all of PostgreSQL's hooks that mgrepl uses.
 */
#ifndef MGREPL_HOOKS_HOOKS_H
#define MGREPL_HOOKS_HOOKS_H

#include "postgres.h"

#include "libpq/auth.h"

/*
 * Installs emit_log_hook.  Call before any parameter is defined, because the error for an invalid
 * value quotes it.  The hook only masks secrets until mgrepl_hooks_install() has been called.
 */
extern void mgrepl_hooks_install_log(void);

/*
 * Installs all other hooks.  Not called in single-user mode or during pg_upgrade.
 * "prepare_database" is the last step of ClientAuthentication_hook.  It is a parameter because
 * it belongs to a background worker, which this directory must not depend on.
 */
extern void mgrepl_hooks_install(ClientAuthentication_hook_type prepare_database);

/* Called instead of both in a session that loads the library itself; see not_preloaded.h. */
extern void mgrepl_hooks_install_not_preloaded(void);

/* In a server that pg_upgrade has started: lets it restore the keys of sharded tables. */
extern void mgrepl_hooks_install_for_upgrade(void);

#endif							/* MGREPL_HOOKS_HOOKS_H */
