/*
 * pg/util/late_symbols.h - functions that PostgreSQL added in a minor release.
 *
 * An older server would fail to load the library with "undefined symbol".  Weak references let it
 * load, so that mgrepl_internals_check_release() can refuse it with a clear message.  A symbol is
 * weak only if all references are, so the Makefile includes this header in every source file.
 */
#ifndef MGREPL_LATE_SYMBOLS_H
#define MGREPL_LATE_SYMBOLS_H

#include "postgres.h"

#include "fmgr.h"

/* mgrepl calls these.  They determine MG_PG_OLDEST_MINOR. */
/* NOLINTBEGIN(readability-redundant-declaration) */
extern bool CheckRelationOidLockedByMe(Oid relid, int lockmode, bool orstronger)
			__attribute__((weak));
extern bool GetSessionUserIsSuperuser(void) __attribute__((weak));

/* Recent headers call these, where earlier ones have a macro. */
#ifdef DatumGetHeapTupleHeader
#define MgServerLacksHeaderCalls()	false
#else
struct TupleDescData;
extern struct HeapTupleHeaderData *DatumGetHeapTupleHeader(Datum t) __attribute__((weak));
extern void heap_datum_check(struct HeapTupleHeaderData *tup, struct TupleDescData *tupleDesc)
			__attribute__((weak));

#define MgServerLacksHeaderCalls()	(DatumGetHeapTupleHeader == NULL)
#endif
/* NOLINTEND(readability-redundant-declaration) */

#endif							/* MGREPL_LATE_SYMBOLS_H */
