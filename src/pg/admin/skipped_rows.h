/*
 * pg/admin/skipped_rows.h - the row events of a skipped writeset as SQL statements.
 *
 * A writeset has no column names or types, only their fingerprint.  Its rows can be decoded if the
 * table still begins with the same columns.  The caller has made the settings neutral
 * (mgrepl_value_set_neutral()), and the statements must run under the same settings.
 */
#ifndef MGREPL_ADMIN_SKIPPED_ROWS_H
#define MGREPL_ADMIN_SKIPPED_ROWS_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

#include "core/writeset.h"

/* What a RELATION event says. */
typedef struct MgSkippedTable
{
	uint32		number;
	uint8		flags;
	char		schema[NAMEDATALEN];
	char		name[NAMEDATALEN];
	uint64		fingerprint;
	int			n_identity;		/* 0: all columns identify a row */
	uint16		identity[INDEX_MAX_KEYS];
	List	   *events;			/* for the caller: of mg_event, rows or one TRUNCATE */
} MgSkippedTable;

/* Receives each statement or comment; the text is valid only during the call. */
typedef struct MgSqlSink
{
	void		(*put) (void *arg, const char *sql);
	void	   *arg;
} MgSqlSink;

/* ERROR if the event is malformed. */
extern MgSkippedTable *mgrepl_skipped_read_table(const mg_event *event);

/*
 * The statements for table->events.  ERROR if the table or a type is missing or has changed.  The
 * sink receives changes of rows inside mgrepl_as_owner().
 */
extern void mgrepl_skipped_put_rows(const MgSkippedTable *table, const MgSqlSink *sink);

/* The same events as comments with the stored values.  Needs no catalog. */
extern void mgrepl_skipped_put_raw_rows(const MgSkippedTable *table, const MgSqlSink *sink);

/* A comment of one line, whatever the text contains. */
extern void mgrepl_skipped_put_comment(const MgSqlSink *sink, const char *text);

/* Appends the bytes in hexadecimal digits. */
extern void mgrepl_skipped_append_hex(StringInfo out, const uint8 *bytes, uint32 len);

#endif							/* MGREPL_ADMIN_SKIPPED_ROWS_H */
