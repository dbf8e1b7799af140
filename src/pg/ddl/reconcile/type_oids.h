/*
 * pg/ddl/reconcile/type_oids.h - a new type, table, view or sequence gets the same OID on all
 * nodes (decision 0046).
 *
 * The origin chooses a seed for each replicated statement, and every node derives the OIDs from
 * it.  A statement that release 1.3 logged has no seed, so each node uses its own counter.
 */
#ifndef MGREPL_DDL_RECONCILE_TYPE_OIDS_H
#define MGREPL_DDL_RECONCILE_TYPE_OIDS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "core/buf.h"
#include "pg/patch/new_type.h"

/* Far from a server's own counter, but below 2^31: some drivers read an OID as a signed number. */
#define MG_TYPE_OIDS_FIRST	0x40000000U
#define MG_TYPE_OIDS_COUNT	0x40000000U

/* The state of one statement, which a nested one saves and restores. */
typedef struct MgTypeOids
{
	Oid			seed;
	List	   *groups;
	List	   *relations;
} MgTypeOids;

extern MgTypeOids mgrepl_type_oids_save(void);
extern void mgrepl_type_oids_restore(MgTypeOids saved); /* cannot fail */

/* Origin: before a statement is captured or run, and after both. */
extern void mgrepl_type_oids_begin(void);
extern void mgrepl_type_oids_capture(void);

/* Applier: before each attempt at a statement, with mgrepl_statement_type_seed set. */
extern void mgrepl_type_oids_begin_attempt(void);

/*
 * Applier: takes MG_MESSAGE_TYPE_OIDS, after the kind of the message.  A difference raises an error
 * in a trial, and is otherwise counted and logged.
 */
extern void mgrepl_type_oids_compare(mg_reader *r);

/* The same for MG_MESSAGE_RELATION_OIDS */
extern void mgrepl_relation_oids_compare(mg_reader *r);

/* Calls "run", which passes any utility statement to PostgreSQL. */
extern void mgrepl_type_oids_call(Node *stmt, void (*run) (void *), void *arg);

/* Set in a session that loads a dump.  Returns false to leave the choice to PostgreSQL. */
extern bool (*mgrepl_type_oids_source) (const RangeVar *name, MgNewOids *oids);

#endif							/* MGREPL_DDL_RECONCILE_TYPE_OIDS_H */
