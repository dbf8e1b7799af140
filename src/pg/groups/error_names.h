/*
 * pg/groups/error_names.h - makes a group's errors name the objects that the user has created.
 */
#ifndef MGREPL_GROUPS_ERROR_NAMES_H
#define MGREPL_GROUPS_ERROR_NAMES_H

#include "postgres.h"

/*
 * For emit_log_hook.  In a session of a query node, replaces a shard's schema and the generated
 * name of its constraint by those of the sharded table.  Only the group's catalogs relate them.
 */
extern void mgrepl_error_names_on_message(ErrorData *error);

#endif							/* MGREPL_GROUPS_ERROR_NAMES_H */
