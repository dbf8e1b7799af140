/*
 * pg/writeset/custom_settings.h - sends a custom setting only with a statement that reads it.
 *
 * Applications keep secrets in settings that no library defines, and writesets are stored on every
 * node.  A statement is encoded before it runs, so each such setting is encoded as a blank entry of
 * the same length.  If the statement then reads the setting, or loads a library that defines it,
 * the entry is filled in.  Appliers of all releases ignore a blank entry.
 *
 * current_setting(), SHOW and the calls of other libraries (pg/hooks/libraries.c) count as reads,
 * also in a parallel worker.  Only backends on the origin have scopes.
 */
#ifndef MGREPL_WRITESET_CUSTOM_SETTINGS_H
#define MGREPL_WRITESET_CUSTOM_SETTINGS_H

#include "postgres.h"

#include "fmgr.h"
#include "nodes/pg_list.h"

#include "core/buf.h"

/* Call from _PG_init. */
extern void mgrepl_custom_settings_install(void);

extern Size mgrepl_custom_settings_shmem_size(void);
extern void mgrepl_custom_settings_shmem_init(void);

/*
 * Call around a statement, or around the steps of one.  Such scopes nest, and can span
 * transactions.  The second function must also follow an error, and never fails.
 */
extern void mgrepl_custom_settings_begin(void);
extern void mgrepl_custom_settings_end(void);

/* Makes the innermost scope count reads, from now on.  This can reset the session's caches. */
extern void mgrepl_custom_settings_watch(void);

/* Notes a read of this setting in all scopes that count them. */
extern void mgrepl_custom_settings_note_read(const char *name);

/* Replaces both forms of current_setting(), and notes the read. */
extern Datum mgrepl_custom_settings_read(PG_FUNCTION_ARGS);

/* Would this setting be encoded as a blank now? */
extern bool mgrepl_custom_settings_is_withheld(const char *name);

/* Appends a blank entry for a setting to an event's body.  Returns "blanks" with that entry. */
extern List *mgrepl_custom_settings_put_blank(List *blanks, mg_buf *body, const char *name,
											  const char *value);

/* Gives the innermost scope the blanks of a body that starts at this byte of the open writeset. */
extern void mgrepl_custom_settings_keep_blanks(const List *blanks, uint64 position);

/* Call when the writeset is cut back to this length.  Neither allocates nor fails. */
extern void mgrepl_custom_settings_cut_back(uint64 bytes);

/* Fills in those blanks of the innermost scope that are no longer withheld. */
extern void mgrepl_custom_settings_fill_blanks(void);

#endif							/* MGREPL_WRITESET_CUSTOM_SETTINGS_H */
