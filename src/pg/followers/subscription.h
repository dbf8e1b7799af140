/*
 * pg/followers/subscription.h - CREATE, ALTER and DROP SUBSCRIPTION in a replicated database.
 *
 * The statements remain local.  They also maintain the replicated rows of pg/followers/sub_rows.h,
 * and are refused if they would make a worker skip or repeat changes.
 */
#ifndef MGREPL_FOLLOWERS_SUBSCRIPTION_H
#define MGREPL_FOLLOWERS_SUBSCRIPTION_H

#include "postgres.h"

#include "pg/ddl/call.h"

/* If this is such a statement, executes it through "run" and returns true. */
extern bool mgrepl_subscription_run(const DdlCall *call, void (*run) (const DdlCall *));

#endif							/* MGREPL_FOLLOWERS_SUBSCRIPTION_H */
