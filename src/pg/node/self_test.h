/*
 * pg/node/self_test.h - runs the self-test, which verifies each patch by its behavior.
 *
 * The probes (pg/self_test) run in a visitor, because they change their process for good.  They
 * need no login, use only temporary objects, and commit nothing.
 */
#ifndef MGREPL_NODE_SELF_TEST_H
#define MGREPL_NODE_SELF_TEST_H

#include "postgres.h"

#include "pg/patch/patches.h"
#include "sst/donor.h"

typedef enum MgProbeResult
{
	MG_PROBE_PASSED,
	MG_PROBE_SKIPPED,			/* this server cannot use the patch, or has not used it */
	MG_PROBE_POSTPONED,			/* skipped for a reason that can pass */
	MG_PROBE_FAILED
} MgProbeResult;

/* The visitor gets a uint64 that identifies the server, and sends an array of these. */
typedef struct MgProbeReport
{
	MgProbeResult result;
	char		detail[200];	/* ASCII; empty if the probe has passed */
} MgProbeReport;

/* From _PG_init: notes which executable, libraries and settings this server has. */
extern void mgrepl_self_test_note_server(void);

/*
 * For the check at start, in a transaction.  Runs the self-test, unless the same server has passed
 * it before and "force" is false.  Returns false with the reason if a probe fails.  Raises an error
 * if the test could not run.
 */
extern bool mgrepl_self_test_passes(bool force, mg_trouble *trouble);

#endif							/* MGREPL_NODE_SELF_TEST_H */
