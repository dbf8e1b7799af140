/*
 * pg/patch/new_type.h - makes a statement create its types with given OIDs (decision 0046).
 *
 * PostgreSQL takes OIDs from pg_upgrade's variables while IsBinaryUpgrade is set.  This module sets
 * the flag, in this process only, from the start of a statement until its first new pg_type row.
 *
 * Assumption: PostgreSQL reads all of the variables before it reports that row to
 * object_access_hook, and creates enum labels, indexes and TOAST tables only afterwards.
 *
 * Probe: new_type.
 * Tests: test/t/ddl/270_type_oids.pl.
 */
#ifndef MGREPL_PATCH_NEW_TYPE_H
#define MGREPL_PATCH_NEW_TYPE_H

#include "postgres.h"

#include "nodes/primnodes.h"

/* The types that one statement can create, in the order in which PostgreSQL assigns OIDs */
typedef enum MgNewType
{
	MG_NEW_ARRAY,
	MG_NEW_MULTIRANGE,
	MG_NEW_MULTIRANGE_ARRAY,
	MG_NEW_TYPE,
	MG_NEW_TYPES
} MgNewType;

/* From _PG_init only. */
extern void mgrepl_new_type_install(void);

/*
 * Returns the name of the type or row type that the statement creates, as it is written.  Returns
 * NULL if there is none, or if it is declared temporary.
 */
extern RangeVar *mgrepl_new_type_name(Node *stmt);

/* Calls "run", which executes such a statement.  No type may have one of the OIDs. */
extern void mgrepl_new_type_create(Node *stmt, const Oid oids[MG_NEW_TYPES],
								   void (*run) (void *), void *arg);

/* After CREATE SEQUENCE: a table gets a higher OID than its sequences, as on one server. */
extern void mgrepl_new_type_after_sequence(void);

/* From object_access_hook, for each new type. */
extern void mgrepl_new_type_created(void);

/* Around every utility statement, also after an error: the OIDs are not for a nested one. */
extern bool mgrepl_new_type_suspend(void);
extern void mgrepl_new_type_resume(bool suspended);

/* At the end of a transaction.  Cannot fail. */
extern void mgrepl_new_type_end_transaction(bool committed);

/* Advances the server's OID counter past this value, unless it is there already. */
extern void mgrepl_new_type_skip_oids(Oid last);

#endif							/* MGREPL_PATCH_NEW_TYPE_H */
