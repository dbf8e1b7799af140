/*
 * host/journal.h - what a node was told, in a file: the core is a function of its inputs,
 * so the same happens again when it is told the same.  `mgsim --replay FILE` does that.
 *
 * Holds the lives of one node, one behind the other: configuration and position, then
 * each input and a checksum of the effects that it gave.  An input is written before the
 * node gets it, so one that ends the process is the last one.  For whoever looks for a
 * fault: every input costs a system call, and users' rows are in the file.
 *
 * Never longer than its limit.  Whoever writes goes on without it when it is full, or the
 * disk is: a life can be replayed from its beginning only, so the beginning is what stays.
 * The file is read by the build that has written it, or one whose core differs little.
 */
#ifndef MG_HOST_JOURNAL_H
#define MG_HOST_JOURNAL_H

#include "core/node.h"

#define MG_JOURNAL_BYTES_MAX	(UINT64_C(1024) * 1024 * 1024)

/* Of the effects from `n` on, whose bytes begin at `bytes`. */
extern uint32_t mg_journal_checksum(const mg_effects *fx, size_t n, size_t bytes);

/* ---- writing ---- */
typedef struct mg_journal mg_journal;

/* A new life behind those that the file holds.  NULL: errno says why; EFBIG: it is full, EWOULDBLOCK: another process writes it. */
extern mg_journal *mg_journal_begin(const char *path, uint64_t bytes_max, const mg_node_config *config,
									const mg_gtid *position, int64_t now_us) MG_MUST_USE;

/* False: it ends here, and errno says why, as above.  Only mg_journal_end may follow. */
extern bool mg_journal_input(mg_journal *j, const mg_input *in) MG_MUST_USE;
extern void mg_journal_effects(mg_journal *j, uint32_t checksum);
extern void mg_journal_end(mg_journal *j);		/* NULL is allowed */

/* ---- the format, which test/unit/journal_reader.h reads ---- */
#define MG_JOURNAL_MAGIC		0x4e4a474du		/* "MGJN" */
#define MG_JOURNAL_VERSION		6
#define MG_JOURNAL_ITEM_HEAD_BYTES		5
#define MG_JOURNAL_ITEM_BYTES_MAX		(1024u * 1024u * 1024u)

typedef enum mg_journal_item
{
	MG_JOURNAL_END = 0,			/* also in the middle of an item: its writer has ended there */
	MG_JOURNAL_NODE,			/* config, position, now_us: a new life */
	MG_JOURNAL_INPUT,			/* in; what it points at is valid until the next item */
	MG_JOURNAL_EFFECTS,			/* checksum: of what the input before it gave */
	MG_JOURNAL_DAMAGED			/* it is no journal, or that of another build */
} mg_journal_item;

#endif							/* MG_HOST_JOURNAL_H */
