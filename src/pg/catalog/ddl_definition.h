/*
 * pg/catalog/ddl_definition.h - hashes the definition of a new object whose name PostgreSQL can
 * generate: a constraint, index, sequence or statistics object.
 *
 * An applier finds the origin's name for its own object by this hash (pg/ddl/reconcile/names.c).
 * The definition of a statistics object is empty.
 */
#ifndef MGREPL_CATALOG_DDL_DEFINITION_H
#define MGREPL_CATALOG_DDL_DEFINITION_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "lib/stringinfo.h"

/* A definition in words, without the object's own name. */
typedef struct MgWording
{
	StringInfoData text;
	int			name_at;		/* where the name belongs; -1: nowhere */
} MgWording;

/* Returns false for other kinds of relations, which the functions below do not accept. */
extern bool mgrepl_digest_has_wording(const ObjectAddress *object);

extern void mgrepl_digest_word(MgWording *wording, const ObjectAddress *object);

/* A hash of the definition, as if the object had this name, which is quoted as in SQL. */
extern uint64 mgrepl_digest_named(const MgWording *wording, const char *name);

/* The same with the name that it has. */
extern uint64 mgrepl_digest_of(const ObjectAddress *object);

#endif							/* MGREPL_CATALOG_DDL_DEFINITION_H */
