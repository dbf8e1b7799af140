/*
 * pg/capture/wide_values.h - hashes all 64 bits of a bigint, a time or a similar value.
 *
 * PostgreSQL's hash functions fold such a value into 32 bits, so that a bigint agrees with an equal
 * integer.  Among the keys of a large transaction, unrelated rows would then share a key and block
 * each other.  Only values beyond the range of an integer get another hash here (decision 0168).
 */
#ifndef MGREPL_CAPTURE_WIDE_VALUES_H
#define MGREPL_CAPTURE_WIDE_VALUES_H

#include "postgres.h"

typedef enum MgWidth
{
	MG_WIDTH_OTHER = 0,
	MG_WIDTH_NARROW,			/* smallint or integer, which a bigint can equal */
	MG_WIDTH_WIDE				/* an int64 that is equal only to the same int64 */
} MgWidth;

extern MgWidth mgrepl_width_of_type(Oid type);

/* For two types of one hash operator family: do their equal values still have equal hashes? */
extern bool mgrepl_widths_agree(MgWidth a, MgWidth b);

/* For a type with MG_WIDTH_WIDE.  Returns false if the type's own hash function applies. */
extern bool mgrepl_wide_value_hash(Datum value, uint64 *hash);

#endif							/* MGREPL_CAPTURE_WIDE_VALUES_H */
