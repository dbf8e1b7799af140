/*
 * pg/admin/sqlfuncs.h - the checks that the cluster commands make before they ask the provider.
 *
 * Each check raises the error that its command would raise now, and changes nothing.  "address" is
 * the command's argument: a list of addresses, or NULL for the default.  It must not be a token.
 */
#ifndef MGREPL_ADMIN_SQLFUNCS_H
#define MGREPL_ADMIN_SQLFUNCS_H

#include "postgres.h"

/* For all commands: is no other one in progress? */
extern void mgrepl_command_check_idle(void);

extern void mgrepl_command_check_join(char *address);
extern void mgrepl_command_check_rebuild(char *address);

/* Would mgrepl.rebuild() first have to take this node out of the cluster? */
extern bool mgrepl_command_rebuilds_member(void);

#endif							/* MGREPL_ADMIN_SQLFUNCS_H */
