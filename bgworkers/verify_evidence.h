/*
 * bgworkers/verify_evidence.h - what a member concludes from verification: whether the evidence
 * justifies replacing a node's data, and whether its own data can be trusted again.
 * See docs/decisions/0088-repair-needs-evidence.md.  Only the verifier calls these functions.
 */
#ifndef MGREPL_VERIFY_EVIDENCE_H
#define MGREPL_VERIFY_EVIDENCE_H

#include "postgres.h"

#include "pg/commit/verify_shared.h"

/* This node follows a pass, and starts its file check.  "is_whole": it has seen the BEGIN. */
extern void mgrepl_evidence_begin_pass(bool requested, bool is_whole);

/* The result for a table.  "was_skipped": the table is of a kind that is never compared. */
extern void mgrepl_evidence_add_table(const MgVerifyFinding *finding, bool was_skipped);

/* The pass is complete.  Clears what it has disproved, and sets the condition "copies_differ". */
extern void mgrepl_evidence_end_pass(uint32 nodes, bool has_leaver);

/* The pause before a pass that could make this node's data independent, or PG_INT64_MAX */
extern int64 mgrepl_evidence_pass_delay_us(void);

/*
 * Call this regularly while the node is damaged.  Tests the finding again, and clears it or
 * requests a pass that can.  Returns true if the finding justifies a rebuild now.
 */
extern bool mgrepl_evidence_retest_damage(void);

#endif							/* MGREPL_VERIFY_EVIDENCE_H */
