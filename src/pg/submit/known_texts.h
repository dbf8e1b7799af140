/*
 * pg/submit/known_texts.h - the statements of this session that have qualified as writes by key.
 *
 * The wait for current data precedes parse analysis, so only the text can tell that a statement may
 * do without it.  A text is known only for the same user, search path and last DDL.  An analysis on
 * stale catalogs thus repeats one that has succeeded.  The conditions differ inside a transaction
 * block, so a text is known either there or outside.
 */
#ifndef MGREPL_SUBMIT_KNOWN_TEXTS_H
#define MGREPL_SUBMIT_KNOWN_TEXTS_H

#include "postgres.h"

/* The pointer stays valid, but a later text may take its place. */
typedef struct MgKnownText MgKnownText;

/* Returns the seqno of the last DDL that this node has begun to commit. */
extern uint64 mgrepl_last_ddl(void);

extern bool mgrepl_known_texts_exist(void);

/* Returns the entry for the client's current text, and creates it if necessary. */
extern MgKnownText *mgrepl_known_text_enter(uint64 last_ddl);

/* Returns NULL if that text is unknown or has missed too often, or the DDL is not committed yet. */
extern MgKnownText *mgrepl_known_text_find(uint64 last_ddl);

/* A miss is an execution that has needed the wait after all. */
extern void mgrepl_known_text_note_success(MgKnownText *text);
extern void mgrepl_known_text_note_miss(MgKnownText *text);

#endif							/* MGREPL_SUBMIT_KNOWN_TEXTS_H */
