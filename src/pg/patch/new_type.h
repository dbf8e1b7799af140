/*
 * pg/patch/new_type.h - makes a statement create its types and its relation with given OIDs
 * (decision 0046).
 *
 * PostgreSQL takes OIDs from pg_upgrade's variables while IsBinaryUpgrade is set.  This module sets
 * the flag, in this process only, from the start of a statement until it has created its first
 * type or relation.
 *
 * Assumption: PostgreSQL reads all of the variables before it reports that object to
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

typedef struct MgNewOids
{
	Oid			types[MG_NEW_TYPES];
	Oid			relation;		/* if invalid, this server chooses */
} MgNewOids;

/* From _PG_init only. */
extern void mgrepl_new_type_install(void);

/*
 * Returns the name of the type or relation that the statement creates, as it is written.  Returns
 * NULL if there is none, or if it is declared temporary.
 */
extern RangeVar *mgrepl_new_type_name(Node *stmt);

/* Calls "run", which executes such a statement.  No object of that kind may have its OID. */
extern void mgrepl_new_type_create(Node *stmt, const MgNewOids *oids,
								   void (*run) (void *), void *arg);

/* From object_access_hook, for each new object of this catalog. */
extern void mgrepl_new_type_created(Oid catalog);

/* Around every utility statement, also after an error: the OIDs are not for a nested one. */
extern bool mgrepl_new_type_suspend(void);
extern void mgrepl_new_type_resume(bool suspended);

/* At the end of a transaction, before its locks are released.  Cannot fail. */
extern void mgrepl_new_type_end_transaction(bool committed);

/* Advances the server's OID counter past this value, unless it is there already. */
extern void mgrepl_new_type_skip_oids(Oid last);

#endif							/* MGREPL_PATCH_NEW_TYPE_H */
