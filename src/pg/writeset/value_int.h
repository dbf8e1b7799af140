/*
 * pg/writeset/value_int.h - what the files of the value encoding share:
 *
 *	 value.c        which form a type has; plain values, and values of values
 *	 value_names.c  values that name objects: regclass and its kin
 *	 value_stored.c values that are sent compressed
 *	 value_bytes.c  the smallest parts of all three
 *
 * Nobody else's business; pg/writeset/value.h is the contract.
 */
#ifndef MGREPL_VALUE_INT_H
#define MGREPL_VALUE_INT_H

#include "postgres.h"

#include "fmgr.h"
#include "lib/stringinfo.h"
#include "utils/typcache.h"

#include "core/buf.h"
#include "pg/writeset/value.h"

typedef enum MgForm
{
	MG_FORM_IMAGE = 0,			/* the datum's bytes, without the head of a varlena */
	MG_FORM_FLOAT,				/* the same, with one NaN */
	MG_FORM_NAME,				/* type name: up to its 0 */
	MG_FORM_ENUM,
	MG_FORM_ARRAY,
	MG_FORM_COMPOSITE,
	MG_FORM_RANGE,
	MG_FORM_MULTIRANGE,
	MG_FORM_REG,
	MG_FORM_ACLITEM,			/* two roles, as REG, and rights */
	MG_FORM_TEXT				/* typoutput, typinput; IMAGE behind a 0 where that loses something, or with as_image */
} MgForm;

struct MgCodec
{
	MgForm		form;
	int			needs;			/* MG_NEEDS_* */
	Oid			type;			/* never a domain */
	int16		len;
	bool		byval;
	bool		as_image;		/* of MG_FORM_TEXT */
	char		align;
	MemoryContext context;
	FmgrInfo	out;			/* typoutput; fn_oid is invalid until it is first needed */
	FmgrInfo	in;				/* typinput */
	Oid			ioparam;
	MgCodec    *part;			/* of an array its elements, of a range its bounds, of a multirange its ranges */
	Oid			part_type;		/* as declared: of an array perhaps a domain */
	TypeCacheEntry *cache;		/* of a range, or a multirange's range */

	/* of a composite type */
	uint64		row_type;		/* PostgreSQL's number of the row type that `parts` is for; 0 none */
	MemoryContext parts_context;
	MgCodec   **parts;
};

/* Inside of mgrepl_value_is_same: names count, and numbers do not. */
extern bool names_only;

/* ---- value.c ---- */
extern Datum mgrepl_value_get_part(MgCodec *codec, mg_reader *reader, bool *isnull);

/* ---- value_bytes.c ---- */
extern void mgrepl_value_put_u8(StringInfo out, uint8 v);
extern void mgrepl_value_put_u32(StringInfo out, uint32 v);
extern void mgrepl_value_put_text(StringInfo out, const char *text);
extern void mgrepl_value_require_done(const mg_reader *reader, const char *what);

/* ---- value_names.c ---- */
extern void mgrepl_value_put_reg(const MgCodec *codec, StringInfo out, Datum value);
extern Datum mgrepl_value_get_reg(const MgCodec *codec, const uint8 *bytes, uint32 len);

#endif							/* MGREPL_VALUE_INT_H */
