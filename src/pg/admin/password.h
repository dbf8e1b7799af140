/*
 * pg/admin/password.h - how a new password of the transfer role reaches each node's password file.
 *
 * The transaction that sets the password also stores one copy for each data node, encrypted with
 * that node's key, in the admission table.  The copies become comment lines of the admission file.
 * Members also send that file to a returning node, which may need the password to catch up.
 */
#ifndef MGREPL_PASSWORD_H
#define MGREPL_PASSWORD_H

#include "postgres.h"

#include "lib/stringinfo.h"

#define MGREPL_PASSWORD_ROW		" password" /* not a valid node name */
#define MGREPL_PASSWORD_LINE	"#password "

/* Append the lines for that row, unless the role's password has been changed by other means. */
extern void mgrepl_password_put_lines(StringInfo lines, const char *salt, const char *copies);

/* Write the password file if `list` has a copy for this node.  False: the failure is logged. */
extern bool mgrepl_password_install(const char *list);

#endif							/* MGREPL_PASSWORD_H */
