/*
 * pg/config/alter_system.h - keeps a member's own configuration able to start it as a member.
 *
 * This module checks ALTER SYSTEM, and implements mgrepl.check_configuration() for edited files.
 */
#ifndef MGREPL_CONFIG_ALTER_SYSTEM_H
#define MGREPL_CONFIG_ALTER_SYSTEM_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/*
 * Call this before the statement runs.  On a member, it raises an error if the statement would
 * drop mgrepl from shared_preload_libraries or keep the server from starting.  If the server
 * would not start anyway, it only warns, so that several faults can be fixed one by one.
 */
extern void mgrepl_alter_system_check(const AlterSystemStmt *stmt);

#endif							/* MGREPL_CONFIG_ALTER_SYSTEM_H */
