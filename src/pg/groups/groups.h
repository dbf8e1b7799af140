/*
 * pg/groups/groups.h - what hooks and worker registration may call in this folder.
 */
#ifndef MGREPL_GROUPS_H
#define MGREPL_GROUPS_H

#include "pg/groups/analyze.h"
#include "pg/groups/barrier.h"
#include "pg/groups/checkpoint.h"
#include "pg/groups/budget.h"
#include "pg/groups/error_names.h"
#include "pg/groups/guard.h"
#include "pg/groups/history.h"
#include "pg/groups/key_checks.h"
#include "pg/groups/map.h"
#include "pg/groups/members/reserve.h"
#include "pg/groups/query.h"
#include "pg/groups/secrets.h"
#include "pg/groups/worker.h"

#endif							/* MGREPL_GROUPS_H */
