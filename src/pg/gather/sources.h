/*
 * pg/gather/sources.h - the views that another node may read here, and their rows on this node.
 *
 * The functions need a transaction, and check the privileges of the current user.
 */
#ifndef MGREPL_GATHER_SOURCES_H
#define MGREPL_GATHER_SOURCES_H

#include "postgres.h"

#include "lib/stringinfo.h"

/* The most that one node returns for a view */
#define MG_SOURCE_BYTES_MAX	(32 * 1024 * 1024)

/*
 * A source is identified by its number within a server, and by its name between nodes.  The first
 * function takes the row type of a view.  Both raise an error for a view that is not listed.
 */
extern int	mgrepl_source_of_type(Oid type);
extern int	mgrepl_source_named(const char *name);
extern const char *mgrepl_source_name(int source);

/*
 * Appends the rows of the view in the current database, in the format of libpq/pqformat.h:
 *
 *	 value	 u8 not null, then its text as a string
 *	 result  a value for the start of counting, u16 columns, a string with the name of each column,
 *			 and the values of all rows
 *
 * Raises an error if that takes more than MG_SOURCE_BYTES_MAX.
 */
extern void mgrepl_source_read(int source, StringInfo to);

#endif							/* MGREPL_GATHER_SOURCES_H */
