/*
 * pg/hooks/transfer_role.h - keeps the logins of state transfers from writing.
 *
 * To be dumped, all data must be readable.  But the privileges for that also open schemas,
 * databases and rows in which PUBLIC can write.  These functions raise an error instead.
 */
#ifndef MGREPL_TRANSFER_ROLE_H
#define MGREPL_TRANSFER_ROLE_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "nodes/nodes.h"

extern void mgrepl_transfer_role_check_write(void);
extern void mgrepl_transfer_role_check_utility(Node *statement);
extern void mgrepl_transfer_role_check_access(ObjectAccessType access, Oid object);

#endif							/* MGREPL_TRANSFER_ROLE_H */
