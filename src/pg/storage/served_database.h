/*
 * pg/storage/served_database.h - lets one node serve a database that is not replicated.
 *
 * A database is *contested* if mgrepl.databases matches its name, but it is not replicated.  Each
 * node then has its own contents, which nothing can merge.  The first node that writes to it claims
 * it, and the others refuse its tables from then on.  See docs/decisions/0143.
 *
 * The claim is the database's setting mgrepl.served_by, with the value NODE or NODE/TIMELINE.  A
 * superuser can change it.  The timeline identifies the node's data directory, because a state
 * transfer gives the node its donor's contents.
 *
 * These functions need a transaction.  They refuse nothing before an upgraded cluster has switched,
 * or with mgrepl.replicate = off.
 */
#ifndef MGREPL_STORAGE_SERVED_DATABASE_H
#define MGREPL_STORAGE_SERVED_DATABASE_H

#include "postgres.h"

/* Defines the setting.  For _PG_init(). */
extern void mgrepl_served_define(void);

/* Is the current database contested? */
extern bool mgrepl_served_is_contested(void);

/*
 * Both raise error 55000 if the current database is contested and another node serves it.  The
 * first allows mgrepl.dirty_reads.  The second claims a database that no node serves yet, which
 * needs the primary component, and lasts even if the caller's transaction is rolled back.
 */
extern void mgrepl_served_require_read(void);
extern void mgrepl_served_require_write(void);

/* Raises that error if another node serves the database with this name, which need not exist. */
extern void mgrepl_served_require_here(const char *name);

/* After CREATE DATABASE with mgrepl.replicate = off.  Such a database is not contested here. */
extern void mgrepl_served_note_local(const char *name);

/* Has a node claimed this database? */
extern bool mgrepl_served_is_claimed(Oid database);

/* An MgVisitor (pg/util/visit.h) */
extern PGDLLEXPORT void mgrepl_served_claim_main(void);

#endif							/* MGREPL_STORAGE_SERVED_DATABASE_H */
