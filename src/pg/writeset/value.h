/*
 * pg/writeset/value.h - values that travel: a column's value as bytes that mean the
 * same on every node, and that need no decision where they arrive.
 *
 * A codec belongs to a type and is the same on both ends:
 *
 *	 domain                   its base type: no constraint is checked again
 *	 enum                     its label
 *	 array, composite, range, multirange   their parts, each with its own codec
 *	 regclass and its kin     the origin's number and the object's qualified name
 *	 other built-in types     the bytes as they are
 *	 types of extensions      the bytes if typoutput and typinput are immutable, or lose something;
 *	                          else what these make of it
 *
 * The last kind looks at settings; the caller neutralizes these
 * (mgrepl_value_set_neutral) if the codec says that it needs that.  Nothing
 * else here depends on the session.
 *
 * A field is a value in its place: u8 status, and for a value u32 length and
 * the bytes.  What this file adds to the values is little-endian.
 *
 * Errors: decoding checks every length and raises ERRCODE_DATA_CORRUPTED;
 * typinput raises its own.  Memory: the codec lives in the
 * context that was current when it was built; values in the current one.
 */
#ifndef MGREPL_VALUE_H
#define MGREPL_VALUE_H

#include "postgres.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

#include "core/buf.h"

/* The status of a field. */
#define MG_FIELD_NULL		0
#define MG_FIELD_UNSENT		1	/* not changed: the row has it already */
#define MG_FIELD_VALUE		2
#define MG_FIELD_COMPRESSED	3	/* a value as the origin stores it; only in a new row */

/* What must be neutral around a codec's work. */
#define MG_NEEDS_ENCODING	0x01	/* client_encoding */
#define MG_NEEDS_SETTINGS	0x02	/* settings that input and output functions obey */

typedef struct MgCodec MgCodec;

/* regclass and its kin: an OID of this node, written as a name. */
extern bool mgrepl_type_is_reg(Oid typid);

/* For a column of this type. */
extern MgCodec *mgrepl_codec_build(Oid typid);

/* MG_NEEDS_* of the codec. */
extern int	mgrepl_codec_needs(const MgCodec *codec);

/* Do two datums that travel as the same bytes always have the same bytes here?  If not, compare what travels. */
extern bool mgrepl_codec_is_exact(const MgCodec *codec);

/* Can a value name an object (regclass and its kin, rights), itself or in a part?  Its type may have changed since it was asked last. */
extern bool mgrepl_codec_names_objects(MgCodec *codec);

/* ... by a type such as regclass, which keys can be made of?  An aclitem has no order. */
extern bool mgrepl_codec_has_reg(MgCodec *codec);

/* Is it a value of several attributes, or has one inside?  Two can become equal when one of these is dropped: no unique index is asked. */
extern bool mgrepl_codec_has_rows(MgCodec *codec);

/* Adds the functions in SQL or another language that compare the bounds of ranges in it. */
extern List *mgrepl_codec_add_comparing(List *functions, MgCodec *codec, bool in_gist);	/* GiST also asks for the difference of two bounds */

/*
 * Do two datums of this node say the same, if all objects that are gone count as one?
 * Each node had its own number for such an object, and that is all that is left of it.
 */
extern bool mgrepl_value_is_same(MgCodec *codec, Datum a, Datum b);

/*
 * Releases up to 1.7 send a statement that runs in the middle of another one before the rows of that
 * one.  It may drop what they name, so a message first lists those objects.  An applier finds them
 * then, and keeps them by the origin's numbers until _forget_named, which precedes each writeset.
 */
extern void mgrepl_value_find_named(mg_reader *message);
extern void mgrepl_value_forget_named(void);

/* Appends a value, detoasted; never null. */
extern void mgrepl_value_put(MgCodec *codec, StringInfo out, Datum value);

/* The value of exactly these bytes. */
extern Datum mgrepl_value_get(MgCodec *codec, const uint8 *bytes, uint32 len);

/* Appends a field: status, length, value. */
extern void mgrepl_field_put(MgCodec *codec, StringInfo out, Datum value, bool isnull);

/*
 * Returns true if a value is stored compressed, and other nodes can store those bytes.  Every
 * server has pglz.  The second function appends such a value as a field.  It needs a completed
 * upgrade from release 1.7, and MG_WS_COMPRESSED in the writeset.
 */
extern bool mgrepl_field_can_be_compressed(const MgCodec *codec, Datum value, bool all_have_lz4);
extern void mgrepl_field_put_compressed(StringInfo out, Datum value);

/* Returns the value of a compressed field, still compressed.  "codec" is NULL if it is unknown. */
extern struct varlena *mgrepl_field_get_compressed(const MgCodec *codec, const uint8 *bytes,
												   uint32 len);

/* Reads a field as far as its bytes; returns its status.  Marks the reader bad if it does not fit. */
extern int	mgrepl_field_next(mg_reader *reader, const uint8 **bytes, uint32 *len);

/*
 * Makes the settings neutral if a codec needs that.  Call it in a block with MG_RUN_UNDO_SETS
 * (pg/util/run_as.h).  A client's session also needs MG_RUN_SERVER_ENCODING.
 */
extern void mgrepl_value_set_neutral(int needs);

/* ERRCODE_DATA_CORRUPTED: bytes from another node that cannot be what they should be. */
extern _Noreturn void mgrepl_value_damaged(const char *what);

/* Does the type's own hash say the same on every node?  Not if a value, or a part of one, is an OID (enums, regclass and its kin). */
extern bool mgrepl_type_is_portable(Oid typid);

/* Written in a language: what it names without a schema depends on search_path.  False for no function. */
extern bool mgrepl_differ_is_of_user(Oid function);
extern List *mgrepl_differ_add_of_user(List *functions, Oid function);	/* if it is one */

#endif							/* MGREPL_VALUE_H */
