/*
 * pg/capture/foreign_key.h - how a foreign key converts a value before it compares it.
 */
#ifndef MGREPL_CAPTURE_FOREIGN_KEY_H
#define MGREPL_CAPTURE_FOREIGN_KEY_H

#include "postgres.h"

#include "parser/parse_coerce.h"
#include "utils/rel.h"

typedef struct MgKeyCast
{
	CoercionPathType path;
	Oid			function;		/* by a function: that one; by way of text: the input function */
	Oid			output;			/* by way of text */
	Oid			ioparam;
} MgKeyCast;

/* What makes a value of its k-th column one that the constraint's operator takes. */
extern MgKeyCast mgrepl_foreign_key_cast(Relation rel, const ForeignKeyCacheInfo *key, int k);

/*
 * Can settings affect how a referencing column of this type is compared by this operator?  The time
 * zone affects the operator for date and timestamptz, and the cast from time to timetz.
 */
extern bool mgrepl_foreign_key_uses_settings(Oid column_type, Oid equal);

#endif							/* MGREPL_CAPTURE_FOREIGN_KEY_H */
