/*
 * core/lock/notice_filter.h - tells a batch's session which rows it may add without verification.
 *
 * The filter summarizes the notices that the node has received (batches.h).  The node's owner is
 * the only writer.  Sessions read concurrently, also from other processes.  A session must test and
 * record its row under a mutex, which the owner takes after it has applied a NOTICE and before it
 * answers.  The session then either verifies the row, or the answer reports it.
 *
 * The filter can name a row that has no notice, which costs only a verification.
 */
#ifndef MG_CORE_LOCK_NOTICE_FILTER_H
#define MG_CORE_LOCK_NOTICE_FILTER_H

#include "core/lock/op.h"

typedef struct mg_notice_filter mg_notice_filter;

/* With this many cells, 4,096 notices make less than one row in a hundred need a verification. */
#define MG_NOTICE_FILTER_CELLS	32768

/* The caller provides the memory.  "n_cells" is a power of two. */
extern size_t mg_notice_filter_size(uint32_t n_cells);
extern mg_notice_filter *mg_notice_filter_init(void *memory, uint32_t n_cells);

/* Voids all notices, and begins a new generation. */
extern void mg_notice_filter_reset(mg_notice_filter *filter);

/* Applies a NOTICE or a NOTICE_END. */
extern void mg_notice_filter_apply(mg_notice_filter *filter, const mg_lock_op *op);

/*
 * Returns false if there may be a notice of this row, or of a batch in its table.  In any case,
 * raises *after to a seqno that covers the notices of both that have ended.  It is fastest if
 * *after is high already.
 */
extern bool mg_notice_filter_allows(const mg_notice_filter *filter, uint64_t table, uint64_t key,
									mg_seqno *after);

/*
 * A batch lock permits new rows only in the generation in which it was requested.  Read this after
 * the function above, or after a verification.
 */
extern uint32_t mg_notice_filter_generation(const mg_notice_filter *filter);

#endif							/* MG_CORE_LOCK_NOTICE_FILTER_H */
