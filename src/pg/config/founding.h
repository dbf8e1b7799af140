/*
 * pg/config/founding.h - the value of mgrepl.prepared_transactions that a cluster began with.
 *
 * mgrepl raises max_prepared_transactions, so a cluster needs its own setting to forbid PREPARE
 * TRANSACTION as its first server did.  The built-in default is "on", so only "off" needs a record,
 * which lies beside the cluster's entries.  A node writes the recorded value to
 * postgresql.auto.conf whenever none of its files has the setting, such as after mgrepl.reset().
 */
#ifndef MGREPL_CONFIG_FOUNDING_H
#define MGREPL_CONFIG_FOUNDING_H

#include "postgres.h"

/*
 * For mgrepl.bootstrap(), before the cluster begins.  Decides the value, commits the record in
 * another process, and applies it to this server.  Data that has been in a cluster keeps its value.
 */
extern void mgrepl_founding_record(void);

/* The MgVisitor (pg/util/visit.h) of that function */
extern PGDLLEXPORT void mgrepl_founding_store(void);

#endif							/* MGREPL_CONFIG_FOUNDING_H */
