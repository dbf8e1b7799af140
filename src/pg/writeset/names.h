/*
 * pg/writeset/names.h - names of objects in writesets mean the same at their place in the
 * order.
 *
 * A value of regclass and its kin travels by the name of what it means, a large
 * object with its owner's.  A statement of another node may change that name, or give
 * it to something else, before the transaction that has written it commits.  Keys see
 * to what is ordered behind its last_seen, strictly; for what was committed here before,
 * a transaction remembers since when it holds names, and is not sent if definitions have
 * changed since: 40001.  PostgreSQL has no lock for that: it renames a role or a type
 * under everybody's eyes.
 *
 * Tables are renamed often, and locks do keep them: only who names one with ALTER TABLE,
 * not all who change definitions, is in the way.
 */
#ifndef MGREPL_NAMES_H
#define MGREPL_NAMES_H

#include "postgres.h"

#include "nodes/nodes.h"

#include "core/writeset.h"

/* Before names are read that the writeset will hold, and that only statements about all definitions change. */
extern void mgrepl_names_hold(void);

/* The same for names of roles, which hardly any statement changes. */
extern void mgrepl_names_hold_role(void);

/* The same for the name of a database.  It is locked, so DROP and RENAME on this node wait. */
extern void mgrepl_names_hold_database(Oid database);

/* Behind mgrepl_names_hold: the name of this table, too. */
extern void mgrepl_names_hold_table(Oid relid);

/* Likewise for a schema, and for the function or type of this name in it, unless that is NULL. */
extern void mgrepl_names_hold_object(Oid namespace, const char *name);

/* No schema of search_path may appear or disappear. */
extern void mgrepl_names_hold_path(void);

/* Is this transaction's writeset to be strict because of that? */
extern bool mgrepl_names_held(void);

/* When its last_seen is taken: ERROR 40001 if a name may have changed. */
extern void mgrepl_names_check(void);

/* A writeset has its seqno, and is not committed here yet.  NULL: this transaction's, with DDL. */
extern void mgrepl_names_change_by(uint64 seqno, const mg_writeset *ws);

/*
 * pg_dump reads rows in its snapshot, but finds tables, and writes values and definitions,
 * under the names of the moment.  So nothing is renamed until this transaction ends.  A
 * statement of this node waits for that; one of another node rolls the transaction back.
 */
extern void mgrepl_names_keep_all(void);

/* The other side, for any statement: before it reserves anything, and when it is run. */
extern void mgrepl_names_wait_to_change(const Node *stmt);
extern void mgrepl_names_lock_to_change(const Node *stmt);

#endif							/* MGREPL_NAMES_H */
