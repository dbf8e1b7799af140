/*
 * pg/admin/admission.h - the list of nodes that are let in, which the cluster keeps itself.
 *
 * An operator's file (mgrepl.peers_file) has to be changed on every node.  What is said
 * here is said once: mgrepl.invite(), which gives a token for a new node, and
 * mgrepl.expel().  src/sql/admission.sql has them, and says how a token works.
 *
 * The list is an ordinary replicated table, mgrepl_admission.nodes, made when it is
 * needed first.  So its changes have their place in the order, and whoever was down,
 * joins, or runs an earlier version gets them as any row.  Each node writes it to a file,
 * since the provider needs it before there is a database, and waits for no lock.  The
 * file lies in the data directory, where every copy of the data takes it along; there is
 * no secret in it.
 *
 * Rejected: a table of the extension.  These are each node's own: a member that has not
 * updated its extension yet would get rows of a table that it has not.  Also a message
 * of its own kind (pg/commit/mark.h): a copy by statements would lack what it has said.
 */
#ifndef MGREPL_ADMISSION_H
#define MGREPL_ADMISSION_H

#include "postgres.h"

#include "host/net/credentials.h"

#define ADMISSION_SCHEMA	"mgrepl_admission"
#define ADMISSION_TABLE		"nodes"

/* In the form of host/net/credentials.h, relative to the data directory.  Not there: nobody was ever invited or expelled. */
#define MGREPL_ADMISSION_FILE	"pg_stat/mgrepl.peers"
#define MGREPL_ADMISSION_BYTES_MAX	(64 * 1024)	/* the rest of it is not read */

/* The content of the file, palloc'd; "": there is none. */
extern char *mgrepl_admission_read(void);

/* Does the file say that this node is expelled? */
extern bool mgrepl_admission_is_expelled(const char *name);

/*
 * `told` is that content on another node.  Adds its keys that are later than what this node's
 * file says of the same name, as far as there is room.  Takes no key away.
 */
extern void mgrepl_admission_add_later(mg_credentials *to, const char *told);

/*
 * Gives a data node of the file another key, which counts as later than the table's.  This needs a
 * transaction, but no majority, and a rollback does not undo it.
 */
extern void mgrepl_admission_replace_key(const char *name, char *key);

/*
 * Notifier: writes the file anew if the table has changed, and has the provider read it.
 * In no transaction.  Returns after how many milliseconds to look again.
 */
extern long mgrepl_admission_watch(void);

#endif							/* MGREPL_ADMISSION_H */
